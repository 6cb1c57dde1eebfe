"""Wait until the recovered PersistentVolumes and their claims are bound."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.objects.recovery import RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.volumes import claim_to_bind
from orchestrator.core.timeouts import DEPENDENCY_POLL_S, DEPENDENCY_WAIT_S


async def wait_for_claims(live: LiveApi, recovery: RecoveryPlan, outcome: RecoveryOutcome) -> RecoveryOutcome:
    """Return the outcome, in which an object has failed if its claim did not become Bound."""
    written = (item for item in recovery.items_to_write if item.key not in outcome.failed)
    claims = {item.key: claim for item in written if (claim := claim_to_bind(item))}
    unbound, started_s = dict.fromkeys(claims, ""), live.clock.monotonic()
    while unbound:
        responses = await live.send_batched([get_object_request(claims[key], "v1") for key in unbound])
        phases = [r.body.get("status", {}).get("phase") if r.is_success else "unreadable" for r in responses]
        unbound = {key: phase for key, phase in zip(unbound, phases, strict=True) if phase != "Bound"}
        if not unbound or live.clock.monotonic() - started_s > DEPENDENCY_WAIT_S:
            break
        await live.clock.sleep(DEPENDENCY_POLL_S)
    failed = {
        key: f"written, but claim {claims[key].full_name} is {phase}, not Bound; its events say why"
        for key, phase in unbound.items()
    }
    bound = tuple(claim for key, claim in claims.items() if key not in unbound)
    return replace(outcome, failed={**outcome.failed, **failed}, bound_claims=bound)
