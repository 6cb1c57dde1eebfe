"""See to the claims after a recovery: wait until they are bound, and work out the steps for the displaced ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from urllib.parse import quote

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.objects.displaced_claims import ClaimSteps, ClaimUsers, claim_steps
from orchestrator.core.objects.recovery import RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.volumes import claim_to_bind
from orchestrator.core.timeouts import DEPENDENCY_POLL_S, DEPENDENCY_WAIT_S
from orchestrator.errors import Change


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
    bound = tuple(sorted({claim for key, claim in claims.items() if key not in unbound}))
    return replace(outcome, failed={**outcome.failed, **failed}, bound_claims=bound)


async def find_claim_steps(
    live: LiveApi, recovery: RecoveryPlan, kubectl_options: Sequence[str], recover_options: Mapping[str, Change]
) -> tuple[ClaimSteps, ...]:
    displaced = sorted((item for item in recovery.items if item.volumes_to_retain is not None), key=lambda i: i.key)
    found = []
    for namespace, claims in groupby(displaced, key=lambda item: item.key.namespace):
        scope = f"namespaces/{quote(namespace, safe='')}"
        paths = (f"/apis/apps/v1/{scope}/statefulsets", f"/apis/apps/v1/{scope}/deployments", f"/api/v1/{scope}/pods")
        lists = [await live.list_all(path) for path in paths]
        steps = claim_steps(list(claims), ClaimUsers(*(got or () for got in lists)), kubectl_options, recover_options)
        if None in lists:
            unchecked = "stop the pods that use the claim: the namespace's workloads could not all be listed"
            steps = replace(steps, preconditions=(*steps.preconditions, unchecked))
        found.append(steps)
    return tuple(found)
