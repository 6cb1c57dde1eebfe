"""Find the masters that a run has excluded, and that must never start on their old disks."""

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.core.times import parse_timestamp


@dataclass(frozen=True, slots=True)
class Exclusion:
    """A run has replaced the cluster's data without a master.

    Attributes:
        planned_s: When the run was planned, in seconds since 1970.
        stays_listed: Whether the master's member has stayed in etcd's list, as after an agent's restore.
        cluster_id: The id of the cluster that the run has created, if it has chosen one.
    """

    run: str
    planned_s: float
    stays_listed: bool
    cluster_id: str | None = None


def find_exclusions(runs: Sequence[PastRun]) -> dict[str, Exclusion]:
    """Return the exclusions that still hold, by host. ``runs`` are newest first."""
    left_out = {past.plan.run: {host.name for host in past.plan.inventory.left_out} for past in runs}
    exclusions: dict[str, Exclusion] = {}
    included: set[str] = set()
    for past in runs:
        plan = past.plan
        masters = {host.name for host in plan.inventory.masters}
        planned_s = parse_timestamp(plan.made_at_utc) or 0
        if past.undone_by:
            continue
        if plan.kind is PlanKind.JOIN and not past.stopped_in:
            included |= masters
        elif plan.restores_snapshot:
            is_aided = plan.strategy == "aided"
            cluster_id = None if is_aided else plan.predicted_ids.cluster
            for host in left_out[plan.run] - included:
                exclusions[host] = Exclusion(plan.run, planned_s, is_aided, cluster_id)
            break  # it has replaced every master's data, so earlier runs no longer matter
        elif plan.kind is PlanKind.ROLLBACK:
            # The old cluster is back. A master that the restore has never touched belongs to it.
            for host in left_out[plan.run] - left_out.get(plan.undoes, set()) - included:
                exclusions[host] = Exclusion(plan.run, planned_s, stays_listed=True)
    return exclusions
