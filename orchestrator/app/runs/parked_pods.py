"""Ask which pods of a restore are still parked, for `status`. This changes nothing."""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core import timeouts
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.parked_pods import PARKED_SCRIPT, describe_wait, planned_pods
from orchestrator.core.runs.past import PastRun
from orchestrator.core.runs.result import StillParked
from orchestrator.engine.parked_pods import ParkedApi


async def find_parked_pods(cluster: Cluster, plan: Plan, *, is_open: bool) -> tuple[StillParked, ...]:
    """Return the parked pods of a run that has started etcd. Without an answer, those of an open run all count."""
    if not planned_pods(plan):
        return ()
    trusted = plan.model_copy(update={"files": {PARKED_SCRIPT: cluster.scripts[PARKED_SCRIPT]}})  # not a host's script
    pods = await optional(ParkedApi(trusted, cluster.remotes).still_parked(), timeouts.ADVICE_S)
    if pods is not None and not isinstance(pods, Unavailable):
        return tuple(StillParked(pod, describe_wait(pod.rivals)) for pod in pods)
    if not is_open:
        return ()
    return tuple(StillParked(pod, "it may be parked: no API server answers") for pod in planned_pods(plan))


async def find_parked_after_runs(cluster: Cluster, runs: Sequence[PastRun]) -> tuple[StillParked, ...]:
    """Return the pods that the restore in effect has left parked for a worker that was skipped."""
    for run in runs:
        if run.plan.kind.replaces_data and not run.undone_by:
            return await find_parked_pods(cluster, run.plan, is_open=False)
    return ()
