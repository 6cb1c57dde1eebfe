"""After a recovery, wait until the PVCs are Bound, and find the manual steps for displaced PVCs."""

from collections.abc import Mapping
from dataclasses import replace
from itertools import groupby
from urllib.parse import quote

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.objects.displaced_pvcs import PvcSteps, pvc_steps
from orchestrator.core.objects.pvc_users import PvcUsers
from orchestrator.core.objects.recovery import RecoveryOutcome, RecoveryPlan
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.volumes import pvc_to_bind
from orchestrator.core.timeouts import DEPENDENCY_POLL_S, DEPENDENCY_WAIT_S
from orchestrator.errors import Change


async def wait_for_pvcs(live: LiveApi, recovery: RecoveryPlan, outcome: RecoveryOutcome) -> RecoveryOutcome:
    """Return the outcome, in which an object has failed if its PVC did not become Bound."""
    pvcs = {}
    for item in recovery.items_to_write:
        pvc = pvc_to_bind(item)
        if pvc and item.key not in outcome.failed:
            pvcs[item.key] = pvc
    unbound = dict.fromkeys(pvcs, "")
    started_s = live.clock.monotonic()
    while unbound:
        responses = await live.send_batched([get_object_request(pvcs[key], "v1") for key in unbound])
        phases = [r.body.get("status", {}).get("phase") if r.is_success else "unreadable" for r in responses]
        unbound = {key: phase for key, phase in zip(unbound, phases, strict=True) if phase != "Bound"}
        if not unbound or live.clock.monotonic() - started_s > DEPENDENCY_WAIT_S:
            break
        await live.clock.sleep(DEPENDENCY_POLL_S)
    failed = {
        key: f"written, but PVC {pvcs[key].full_name} is {phase}, not Bound; check its events"
        for key, phase in unbound.items()
    }
    bound = tuple(sorted({pvc for key, pvc in pvcs.items() if key not in unbound}))
    return replace(outcome, failed={**outcome.failed, **failed}, bound_claims=bound)


async def find_pvc_steps(
    live: LiveApi, recovery: RecoveryPlan, recover_options: Mapping[str, Change]
) -> tuple[PvcSteps, ...]:
    displaced = [item for item in recovery.items if item.volumes_to_retain is not None]
    displaced.sort(key=lambda item: item.key)
    found = []
    for namespace, pvcs in groupby(displaced, key=lambda item: item.key.namespace):
        users = await list_pvc_users(live, namespace)
        found.append(pvc_steps(list(pvcs), users, recover_options, is_undo=recovery.is_undo))
    return tuple(found)


async def list_pvc_users(live: LiveApi, namespace: str) -> PvcUsers:
    scope = f"namespaces/{quote(namespace, safe='')}"
    return PvcUsers(
        await live.list_all(f"/apis/apps/v1/{scope}/statefulsets"),
        await live.list_all(f"/apis/apps/v1/{scope}/deployments"),
        await live.list_all(f"/api/v1/{scope}/pods"),
    )
