"""What stays down after a run until the operator acts. Whatever mends itself, or only needs a look, is not here."""

from collections import defaultdict
from collections.abc import Collection, Iterable

from orchestrator.core.health.lists import Object, name_of
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.health.statuses import LivePod
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.leaders import Leader, LeaderAction
from orchestrator.core.model.plan import Plan

_RUN_RECORDS = (WriteKind.SKIP_RUNS, WriteKind.RECORD_RUN)


def unreleased_leaders(plan: Plan, health: ApplicationHealth | None) -> list[Leader]:
    released = health.released if health else ()
    return [leader for leader in plan.leaders if leader.subject not in released]


def fenced_databases(plan: Plan, health: ApplicationHealth | None) -> list[Leader]:
    return [leader for leader in unreleased_leaders(plan, health) if leader.action is LeaderAction.FENCED]


def unreleased_writes(plan: Plan, health: ApplicationHealth | None) -> list[ProtectiveWrite]:
    """Return the run's protective writes, without the suspensions that the operator has ended.

    Of several records of one CronJob's last run, only the latest counts.
    """
    health = health or ApplicationHealth()
    writes = (*plan.protective_writes, *health.later_protections)
    last_records = {write.name: write for write in writes if write.kind in _RUN_RECORDS}
    unreleased = []
    for write in writes:
        is_replaced = write.kind in _RUN_RECORDS and write is not last_records[write.name]
        is_released = write.kind is WriteKind.SUSPEND_JOB and f"Job {write.name}" in health.released
        if not (is_replaced or is_released):
            unreleased.append(write)
    return unreleased


def awaiting_jobs(plan: Plan, health: ApplicationHealth | None) -> list[str]:
    return list(dict.fromkeys(write.name for write in unreleased_writes(plan, health) if write.awaits_operator))


def suspended_job_name(job: Object) -> str | None:
    return name_of(job) if job["spec"].get("suspend") else None


def still_blind(suspects: Collection[str], pods: Iterable[LivePod], restored_s: float) -> list[str]:
    """Return the Nodes that were not rebooted since the restore. After a reboot, every container is newer."""
    starts: dict[str, list[float]] = defaultdict(list)
    for pod in pods:
        if pod.node in suspects:
            starts[pod.node] += [container.started_s for container in pod.containers if container.started_s]
    # A Node without a pod shows nothing, and holds nothing back. A blind one never starts the pods that it gets.
    return sorted(node for node, times in starts.items() if min(times, default=0) < restored_s)
