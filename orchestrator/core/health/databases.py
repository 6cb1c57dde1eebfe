"""Evaluate a database by its operator's or Patroni's status. Its pods are Ready even without a primary.

That status is restored with the rest. An operator does not rewrite a condition that stays the same, so a condition
also counts once its operator has been working for a while on the restored cluster.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.health.lists import Object, quote_message
from orchestrator.core.health.result import MissingWorkload
from orchestrator.core.health.statuses import LivePod, LiveWorkload, WorkloadName, find_condition, unix_time
from orchestrator.core.health.workloads import STEADY_S, Hosts, PodOutlook, Shortfall, find_shortfalls
from orchestrator.core.leaders import cloudnative_pg, patroni
from orchestrator.core.model.leaders import Leader, SystemName

OPERATOR_LEASES = {SystemName.CLOUDNATIVE_PG: "db9c8771.cnpg.io"}
_GROUPS = {
    SystemName.CLOUDNATIVE_PG: ("/apis/postgresql.cnpg.io/v1", "clusters"),
    SystemName.MARIADB: ("/apis/k8s.mariadb.com/v1alpha1", "mariadbs"),
}


@dataclass(frozen=True, slots=True)
class OwnerReport:
    written_s: float
    problem: str | None = None
    is_fenced: bool = False


@dataclass(frozen=True, slots=True)
class OperatorLease:
    acquired_s: float
    renewed_s: float


def report_location(leader: Leader) -> tuple[str, str, str]:
    """Return the API group's path, the resource and the name of the object with the report."""
    if leader.system in _GROUPS:
        return *_GROUPS[leader.system], leader.short_name
    return "/api/v1", patroni.RESOURCES[leader.kind], patroni.lock_name(leader.kind, leader.short_name)


def read_report(system: SystemName, value: Object) -> OwnerReport:
    annotations = value["metadata"].get("annotations", {})
    if system is SystemName.PATRONI:
        holder = annotations.get("leader")
        problem = None if holder else "no member holds the leader lock"
        return OwnerReport(unix_time(annotations.get("renewTime")), problem, holder == patroni.FENCE_HOLDER)
    status = value["status"]
    is_fenced = annotations.get(cloudnative_pg.FENCE_ANNOTATION) == cloudnative_pg.ALL_INSTANCES
    if ready := find_condition(value, "Ready", "True"):
        return OwnerReport(unix_time(ready.get("lastTransitionTime")), is_fenced=is_fenced)
    unready = find_condition(value, "Ready", "False")
    problem = quote_message(status.get("phase") or unready.get("message") or "not ready")
    return OwnerReport(unix_time(unready.get("lastTransitionTime")), problem, is_fenced)


def read_lease(value: Object) -> OperatorLease:
    return OperatorLease(unix_time(value["spec"].get("acquireTime")), unix_time(value["spec"].get("renewTime")))


def workloads_of(leader: Leader) -> list[WorkloadName]:
    parts = [workload.partition("/") for workload in leader.workloads]
    return [WorkloadName(kind, leader.namespace, name) for kind, _, name in parts]


def is_primary_ready(leader: Leader, pods: Sequence[LivePod], hosts: Hosts) -> bool:
    live = {key: LiveWorkload(key, 1, "", None) for key in workloads_of(leader)}
    primary = [pod for pod in pods if pod.name == leader.actual]
    return not find_shortfalls(dict.fromkeys(live, 1), live, primary, hosts, {})


def evaluate_report(
    leader: Leader, report: OwnerReport | None, leases: Sequence[OperatorLease], hosts: Hosts
) -> tuple[PodOutlook, str] | None:
    """Return why the database does not count as ready, or None if it does."""
    if report is None:
        return PodOutlook.UNREPORTED, f"the status that {leader.system} reports cannot be read"
    if report.is_fenced:
        return PodOutlook.LOST, "it is fenced, and does not accept writes"
    is_new = report.written_s >= hosts.restored_s
    # With an operator in each of several namespaces, nothing shows which one owns the database.
    worked_s = min((lease.renewed_s - max(lease.acquired_s, hosts.restored_s) for lease in leases), default=0)
    if not is_new and worked_s < STEADY_S:
        return PodOutlook.UNREPORTED, f"{leader.system} has not updated its status since the restore"
    if report.problem is None:
        return None
    return PodOutlook.STARTING if is_new else PodOutlook.BLOCKED, f"{leader.system} reports: {report.problem}"


def with_databases(
    shortfalls: Mapping[WorkloadName, Shortfall],
    expected: Mapping[WorkloadName, int],
    problems: Mapping[WorkloadName, tuple[PodOutlook, str]],
) -> dict[WorkloadName, Shortfall]:
    """Prefer a pod's own problem to its database's, unless the database is fenced."""
    merged = dict(shortfalls)
    for key, (outlook, reason) in problems.items():
        of_pods = shortfalls.get(key)
        if expected.get(key) and (of_pods is None or outlook is PodOutlook.LOST):
            ready = of_pods.workload.ready if of_pods else expected[key]
            missing = MissingWorkload(**key._asdict(), ready=ready, expected=expected[key], reason=reason)
            merged[key] = Shortfall(missing, frozenset((outlook,)))
    return merged
