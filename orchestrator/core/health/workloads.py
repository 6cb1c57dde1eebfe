"""Decide which workloads are ready, and whether waiting can help the others.

A restored pod has the status from the snapshot until its kubelet reports. So a ready pod counts only if its host runs
exactly the containers that the status lists, if they have started since the restore, or if the restore has kept it.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field
from enum import IntEnum, auto

from orchestrator.core.health.result import ApplicationHealth, MissingWorkload
from orchestrator.core.health.statuses import WORKLOAD_KINDS, LiveContainer, LivePod, LiveWorkload, WorkloadName
from orchestrator.core.model.applications import ReadyWorkload
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import pluralize

STEADY_S = 15
"""How long a container must have run. Without a readiness probe, it is ready from each start until it crashes."""
_SHORT_RUN_S = 120
"""A container that has crashed within this time must also outlive that run."""
_REPEATED_RESTARTS = 2


class PodOutlook(IntEnum):
    """The state of a pod, the worst first."""

    LOST = auto()  # waiting does not help
    BLOCKED = auto()  # it needs something else, which another workload may provide
    STARTING = auto()
    UNREPORTED = auto()  # its database may be ready, but its operator has not reported that yet
    UNKNOWN = auto()
    READY = auto()


@dataclass(frozen=True, slots=True)
class Hosts:
    """What is known about the hosts apart from the pods' statuses. Times are those of a master's clock.

    Attributes:
        containers: The ids of the running containers, for each Node whose host has responded.
        dead_nodes: The Nodes whose kubelets do not renew their leases.
        restored_s: When the API servers became ready. Anything newer does not come from the snapshot.
        warnings: The latest warning about each pod that has not started, by its namespace and name.
        stuck_claims: The PVCs whose disks only the operator can repair.
        kept_pods: The pods, as NAMESPACE/NAME, whose statuses are from the live cluster, and whose kubelets run them.
        relist_s: For how long after ``restored_s`` a crash is put down to a kube-proxy that has not relisted yet.
    """

    containers: Mapping[str, Collection[str]]
    dead_nodes: Collection[str]
    restored_s: float
    now_s: float
    warnings: Mapping[tuple[str, str], str] = field(default_factory=dict)
    stuck_claims: frozenset[str] = frozenset()
    kept_pods: frozenset[str] = frozenset()
    relist_s: float = 0


@dataclass(frozen=True, slots=True)
class Shortfall:
    """A workload that is not ready, and the outlooks of the pods that it lacks."""

    workload: MissingWorkload
    outlooks: frozenset[PodOutlook]


@dataclass(frozen=True, slots=True, order=True)
class _Verdict:
    """A pod ``is_failing`` if it is broken itself, and ``is_stranded`` if no Node can run it."""

    outlook: PodOutlook
    reason: str
    pod: str = ""
    is_failing: bool = False
    is_stranded: bool = False


def ready_workloads(plan: Plan) -> Sequence[ReadyWorkload]:
    """Return the workloads that were ready in the data that the plan puts in place, as far as it knows them."""
    if plan.applications is None:
        return ()
    if plan.is_undo:
        return plan.applications.ready_before or ()
    return plan.applications.ready


def doubts_about(ready: Sequence[ReadyWorkload]) -> dict[WorkloadName, str]:
    return {WorkloadName(one.kind, one.namespace, one.name): one.doubt for one in ready if one.doubt}


def unlisted_workloads(ready: Sequence[ReadyWorkload]) -> dict[WorkloadName, LiveWorkload]:
    """Return the workloads of other controllers as the snapshot had them. Only their pods are queried."""
    counts = {WorkloadName(one.kind, one.namespace, one.name): one.replicas for one in ready}
    return {key: LiveWorkload(key, count, "", None) for key, count in counts.items() if key.kind not in WORKLOAD_KINDS}


def expected_pods(ready: Sequence[ReadyWorkload], live: Mapping[WorkloadName, LiveWorkload]) -> dict[WorkloadName, int]:
    """Return how many ready pods each workload needs. If none is known to have been ready, all are expected."""
    if not ready:
        return {key: workload.desired for key, workload in live.items() if workload.desired}
    expected = {}
    for workload in ready:
        key = WorkloadName(workload.kind, workload.namespace, workload.name)
        expected[key] = workload.replicas
        if key in live:  # an autoscaler or the end of a rollout may have left fewer
            expected[key] = min(workload.replicas, live[key].desired)
    return expected


def unconfirmed_nodes(expected: Collection[WorkloadName], pods: Iterable[LivePod], hosts: Hosts) -> set[str]:
    """Return the Nodes to query, because a pod's status lists a container that has not been seen there yet.

    A container that was seen is not checked again: if it exits, its kubelet reports that.
    """
    nodes = set()
    for pod in pods:
        if pod.workload not in expected or pod.is_terminating or pod.node in hosts.dead_nodes:
            continue
        seen = hosts.containers.get(pod.node, ())
        if any(container.id not in seen for container in pod.containers if container.started_s is not None):
            nodes.add(pod.node)
    return nodes


def find_shortfalls(
    expected: Mapping[WorkloadName, int],
    live: Mapping[WorkloadName, LiveWorkload],
    pods: Sequence[LivePod],
    hosts: Hosts,
    doubts: Mapping[WorkloadName, str],
) -> dict[WorkloadName, Shortfall]:
    # An application may crash until its database is ready, and a controller until its Node's kube-proxy leads to the
    # API servers again. Only a crash after both shows that it will not recover.
    ready_times = [pod.ready_s for pod in pods if pod.ready_s and not _may_crash_again(pod, hosts)]
    progress_s = max([hosts.restored_s + hosts.relist_s, *ready_times])
    verdicts = defaultdict(list)
    for pod in pods:
        outlook, reason = _evaluate_pod(pod, hosts, progress_s)
        verdict = _Verdict(outlook, f"pod {pod.name} {reason}", pod.name)
        if outlook is not PodOutlook.READY:
            verdict = replace(verdict, is_failing=_is_failing(pod, hosts), is_stranded=_is_stranded(pod, hosts))
        verdicts[pod.workload].append(verdict)
    shortfalls = {}
    for key, count in expected.items():
        if shortfall := _evaluate_workload(key, count, live.get(key), verdicts[key]):
            shortfalls[key] = shortfall
        elif count and key in doubts:  # a pod is often ready although its database refuses it
            reason = f"it {doubts[key]}, so check that it works"
            doubted = MissingWorkload(**key._asdict(), ready=count, expected=count, reason=reason)
            shortfalls[key] = Shortfall(doubted, frozenset((PodOutlook.UNKNOWN,)))
    return shortfalls


def summarize(total: int, shortfalls: Iterable[Shortfall], *, counts_failures: bool = True) -> ApplicationHealth:
    not_back = []
    unconfirmed = []
    for shortfall in shortfalls:
        if shortfall.outlooks <= {PodOutlook.UNKNOWN, PodOutlook.UNREPORTED}:
            unconfirmed.append(shortfall.workload)
        elif counts_failures:
            not_back.append(shortfall.workload)
        else:
            not_back.append(replace(shortfall.workload, is_failing=False))
    not_back.sort(key=lambda workload: workload.ready > 0)  # workloads without any ready pod come first
    back = total - len(not_back) - len(unconfirmed)
    return ApplicationHealth(back=back, not_back=tuple(not_back), unconfirmed=tuple(unconfirmed))


def _evaluate_workload(
    key: WorkloadName, expected: int, workload: LiveWorkload | None, pods: Sequence[_Verdict]
) -> Shortfall | None:
    if workload is None:
        ready = 0
        lacking = [_Verdict(PodOutlook.LOST, "it no longer exists")]
    else:
        best = sorted(pods, reverse=True)[:expected]  # further pods were not ready in the snapshot either
        lacking = sorted(pod for pod in best if pod.outlook is not PodOutlook.READY)
        ready = len(best) - len(lacking)
        if absent := expected - len(best):
            reason = workload.failure or f"its controller has not created {pluralize(absent, 'pod')}"
            lacking.append(_Verdict(PodOutlook.BLOCKED, reason, is_failing=workload.failure is not None))
    if not lacking:
        return None
    # A pod that exists says more than an absent one: a StatefulSet creates a pod only when the previous one is ready.
    cause = min(lacking, key=lambda pod: pod.outlook is PodOutlook.UNKNOWN)
    # An autoscaler may yet bring a Node for the further pods of a workload that serves.
    has_no_node = not ready and any(pod.is_stranded for pod in lacking)
    is_failing = has_no_node or any(pod.is_failing for pod in lacking)
    missing = MissingWorkload(
        **key._asdict(),
        ready=ready,
        expected=expected,
        reason=cause.reason,
        pod=cause.pod or None,
        is_failing=is_failing,
    )
    return Shortfall(missing, frozenset(pod.outlook for pod in lacking))


def _is_failing(pod: LivePod, hosts: Hosts) -> bool:
    if pod.node in hosts.dead_nodes or pod.is_terminating:  # its status is old, or no longer matters
        return False
    has_started = any(container.started_s for container in pod.containers)
    if not has_started and not hosts.stuck_claims.isdisjoint(pod.claims):
        return True
    return any(container.obstacle or _keeps_crashing(container, hosts) for container in pod.containers)


def _keeps_crashing(container: LiveContainer, hosts: Hosts) -> bool:
    if container.crash is None or container.started_s is not None:
        return False
    return container.restarts >= _REPEATED_RESTARTS and container.crash.started_s > hosts.restored_s


def _is_stranded(pod: LivePod, hosts: Hosts) -> bool:
    """Other controllers replace the pods of a dead Node by themselves."""
    if pod.node in hosts.dead_nodes:
        return pod.workload is not None and pod.workload.kind == "StatefulSet"
    return not pod.node and not pod.is_parked and pod.unscheduled is not None


def _evaluate_pod(pod: LivePod, hosts: Hosts, progress_s: float) -> tuple[PodOutlook, str]:
    if pod.is_parked:
        return PodOutlook.LOST, "is parked (kept Pending until its replacement pod has terminated)"
    if not pod.node:
        return PodOutlook.BLOCKED, f"is Pending: {pod.unscheduled or 'waiting for the scheduler'}"
    if pod.node in hosts.dead_nodes:
        return PodOutlook.LOST, f"is on {pod.node}, whose kubelet does not renew its lease"
    if pod.is_terminating:
        return PodOutlook.STARTING, "is terminating"
    for container in pod.containers:
        if fault := _container_fault(container, hosts, progress_s):
            return fault
    running = {one.id: one.started_s for one in pod.containers if one.started_s is not None}
    if not running:
        return _evaluate_unstarted_pod(pod, hosts)
    return _evaluate_running_pod(pod, running, hosts)


def unstarted_namespaces(expected: Collection[WorkloadName], pods: Iterable[LivePod]) -> list[str]:
    namespaces = set()
    for pod in pods:
        has_started = any(container.started_s for container in pod.containers)
        if has_started or not pod.node:
            continue
        if pod.workload and pod.workload in expected:
            namespaces.add(pod.workload.namespace)
    return sorted(namespaces)


def _evaluate_unstarted_pod(pod: LivePod, hosts: Hosts) -> tuple[PodOutlook, str]:
    # A warning does not end the wait: attaching a disk often fails at first, and can take minutes.
    reason = f"has not started on {pod.node}"
    if pod.workload and (warning := hosts.warnings.get((pod.workload.namespace, pod.name))):
        reason += f": {warning}"
    return PodOutlook.STARTING if hosts.stuck_claims.isdisjoint(pod.claims) else PodOutlook.BLOCKED, reason


def _evaluate_running_pod(pod: LivePod, started_by_id: Mapping[str, float], hosts: Hosts) -> tuple[PodOutlook, str]:
    on_host = hosts.containers.get(pod.node)
    if on_host is not None and not all(container in on_host for container in started_by_id):
        return PodOutlook.STARTING, f"has a stale status: its containers are not running on {pod.node}"
    if pod.ready_s is None:
        return PodOutlook.STARTING, "is running, but not ready"
    started_s = max(started_by_id.values())
    is_kept = pod.workload is not None and f"{pod.workload.namespace}/{pod.name}" in hosts.kept_pods
    if on_host is None and not is_kept and max(started_s, pod.ready_s) < hosts.restored_s:
        return PodOutlook.UNKNOWN, f"may have a stale status, and {pod.node} could not be queried"
    if hosts.now_s - started_s < STEADY_S:
        return PodOutlook.STARTING, "has only just started"
    return PodOutlook.READY, "is ready"


def _container_fault(container: LiveContainer, hosts: Hosts, progress_s: float) -> tuple[PodOutlook, str] | None:
    if container.obstacle:
        return PodOutlook.BLOCKED, f"cannot start: {container.obstacle}"
    crash = container.crash
    if crash is None or _has_recovered(container, hosts):
        return None
    reason = f"is crashing: container {container.name}, {crash.cause}, {pluralize(container.restarts, 'restart')}"
    is_repeated = container.restarts >= _REPEATED_RESTARTS and crash.started_s > progress_s
    if is_repeated and container.started_s is None:
        return PodOutlook.LOST, reason
    return PodOutlook.STARTING, reason


def _may_crash_again(pod: LivePod, hosts: Hosts) -> bool:
    return not all(_has_recovered(container, hosts) for container in pod.containers)


def _has_recovered(container: LiveContainer, hosts: Hosts) -> bool:
    if container.crash is None:
        return True
    if container.started_s is None:
        return False
    if container.crash.lasted_s > _SHORT_RUN_S or container.crash.started_s < hosts.restored_s < container.started_s:
        return True  # many controllers exit during a control plane outage
    return hosts.now_s - container.started_s >= container.crash.lasted_s + STEADY_S
