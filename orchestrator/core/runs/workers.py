"""What a run knows about its workers, and the progress of their restart."""

import math
from collections.abc import Sequence

from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.late import next_phase
from orchestrator.core.runs.markers import RecordsByHost

_RECENT_BATCHES = 20


def unknown_workers(plan: Plan) -> frozenset[str]:
    """Return the workers that did not respond when the plan was made. A plan has the host key of every other host."""
    if not plan.host_keys:
        return frozenset()
    return frozenset(host.name for host in plan.inventory.workers if host.name not in plan.host_keys)


def may_have_restarted_workers(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether the phase before the workers phase has started. The masters have no record of the restarts."""
    names = [phase.name for phase in plan.phases]
    return any(records.values()) and PhaseName.WORKERS in names[: next_phase(plan, records) + 2]


def seconds_left(hosts: int, batch_size: int, batches_s: Sequence[float]) -> float | None:
    """Estimate how long these hosts' restarts take, from the durations of the latest batches, if there are any."""
    recent_s = batches_s[-_RECENT_BATCHES:]
    if not (hosts and recent_s):
        return None
    return math.ceil(hosts / batch_size) * sum(recent_s) / len(recent_s)
