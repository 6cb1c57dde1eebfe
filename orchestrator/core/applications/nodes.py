"""Nodes that have joined, left or changed since the snapshot, and those that the inventory omits."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.placement import is_ready, newer_nodes, placement_of, rejoined_nodes
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.pod_ranges import uses_live_range
from orchestrator.core.model.applications import EffectReason, WriteKind
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outlines import Outline

UNLISTED_WORKER = "a newer worker that the inventory lacks stays outside the cluster until you restart its kubelet"
UNSEEN_WORKERS = f"unknown: whether workers have joined since the snapshot; {UNLISTED_WORKER}"
_AUTOMATIC_TAINTS = (
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/pid-pressure",
    "node.cloudprovider.kubernetes.io/shutdown",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "DeletionCandidateOfClusterAutoscaler",
)
"""Controllers keep these in sync with a Node's state."""


def node_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    yield from _newer_node_harms(forecast_input)
    yield from _cidr_harms(forecast_input)
    yield from _restriction_harms(forecast_input)
    yield from _omitted_node_harms(forecast_input, groups)


def _newer_node_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    """Report the newer Nodes that `placement` does not keep."""
    what = "joined after the snapshot, and will lose its labels, taints and pod CIDR"
    known = {*forecast_input.snapshot.names("Node"), *forecast_input.created("Node")}
    if not forecast_input.evidence.has_last_writes:
        for name in set(forecast_input.workers) - known:
            yield Harm(EffectReason.NODE_NEWER, f"Node {name}", what)
    omitted = forecast_input.omitted_nodes()
    for name in set(newer_nodes(forecast_input)).difference(placement_of(forecast_input).deferred_nodes):
        outside = "; it is not in the inventory, and stays outside the cluster until you restart its kubelet"
        if name in omitted:
            yield Harm(EffectReason.NODE_STAYS_OUTSIDE, f"Node {name}", what + outside)
        else:
            yield Harm(EffectReason.NODE_NEWER, f"Node {name}", what)
    for name in set(rejoined_nodes(forecast_input)).difference(placement_of(forecast_input).deferred_nodes):
        reverted = "registered again after the snapshot, and will revert to its old pod CIDR and provider id"
        yield Harm(EffectReason.NODE_REJOINED, f"Node {name}", reverted)


def _cidr_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    for name in set(forecast_input.snapshot.names("Node")).difference(rejoined_nodes(forecast_input)):
        if forecast_input.is_replaced("Node", name) and uses_live_range(forecast_input, name) is None:
            what = f"will revert to its old pod CIDR; if its pods use the new one, reboot {name} afterwards"
            yield Harm(EffectReason.OLD_POD_CIDR, f"Node {name}", what)
    for write in placement_of(forecast_input).writes:
        is_running = write.kind is WriteKind.VACATE_NODE and write.name in forecast_input.pods_by_node
        has_rival = write.kind in (WriteKind.CARRY_NODE, WriteKind.KEEP_NODE) and write.argument
        if is_running or has_rival:
            owner = write.argument if has_rival else "a newer Node"
            what = f"will get a new pod CIDR, because {owner} has it; reboot {write.name} afterwards"
            yield Harm(EffectReason.NEW_POD_CIDR, f"Node {write.name}", what)


def stranded_pod_harms(forecast_input: ForecastInput, groups: PodGroups, parked: Collection[str]) -> Iterator[Harm]:
    """Report the pods that stay bound to a Node that has left, or to a lost host that may not be running."""
    lost = {node for node in forecast_input.lost_nodes if not _is_ready(forecast_input, node)}
    nodes = {node for node in forecast_input.snapshot.names("Node") if forecast_input.has_left(node) or node in lost}
    if not nodes:
        return
    rescued = {*parked, *placement_of(forecast_input).written(WriteKind.REMOVE_POD)}
    stranded = defaultdict(list)
    for workload, group in groups.by_workload.items():
        if workload.kind == "DaemonSet":  # its pod is needed nowhere else
            continue
        for name in set(group.stored) - rescued:
            pod = forecast_input.snapshot.get("Pod", name)
            if pod and pod.spec.nodeName in nodes:
                stranded[pod.spec.nodeName].append(name)
    for node, names in stranded.items():
        advice = "if its machine is gone, delete the Node to reschedule its pods"
        what = f"will be restored with {join_names(sorted(names))}; {advice}"
        if forecast_input.has_left(node):
            yield Harm(EffectReason.NODE_LEFT, f"Node {node}", f"has left the cluster, but {what}")
        else:
            yield Harm(EffectReason.NODE_EXCLUDED, f"Node {node}", f"is not part of this run, but {what}")


def _is_ready(forecast_input: ForecastInput, name: str) -> bool:
    if forecast_input.live is None or not forecast_input.evidence.shows_present:
        return False
    return is_ready(forecast_input.live, name)


def _restriction_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    placement = placement_of(forecast_input)
    newer = set(placement.kept_nodes).difference(placement.rejoined_nodes)
    usual: set[str] = set()
    reverted: set[str] = set()
    for name, node in forecast_input.snapshot.items("Node"):
        with forecast_input.failures.examining(f"Node {name}"):
            usual |= set() if name in newer else _restrictions(node)
            live_object = forecast_input.live_object("Node", name)
            if live_object is None:
                continue
            if lost := _restrictions(live_object) - _restrictions(node):
                reverted |= lost - {"its cordon"}
                yield Harm(EffectReason.RESTRICTION_LOST, f"Node {name}", f"will lose {join_names(sorted(lost))}")
            if lifted := _restrictions(node) - _restrictions(live_object):
                yield Harm(
                    EffectReason.RESTRICTION_REGAINED, f"Node {name}", f"will regain {join_names(sorted(lifted))}"
                )
    for name in newer:
        current = forecast_input.live_object("Node", name)
        kept = forecast_input.snapshot.get("Node", name) or current
        if kept and current and (unusual := (_restrictions(kept) & _restrictions(current)) - (usual - reverted)):
            what = f"is newer than the snapshot, and will keep {join_names(sorted(unusual))}, unlike the older Nodes"
            yield Harm(EffectReason.RESTRICTION_KEPT, f"Node {name}", what)


def _restrictions(node: Outline) -> set[str]:
    restrictions = {"its cordon"} if node.spec.unschedulable else set()
    for taint in node.spec.taints:
        if taint.key not in _AUTOMATIC_TAINTS:
            label = f"{taint.key}={taint.value}" if taint.value else taint.key
            restrictions.add(f"its taint {label}:{taint.effect}")
    return restrictions


def _omitted_node_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    """Report the pods that may have a replacement on a host that the run does not query or wait for."""
    omitted = forecast_input.omitted_nodes()
    # Current objects show where each replacement pod is. After a restore, an omitted host may still run another one,
    # but that would be said of every StatefulSet in a second drill. `unwatched_stateful_sets` reports it as unknown.
    if not omitted or forecast_input.evidence.has_last_writes:
        return
    nodes = join_names(sorted(omitted))
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            if not workload.is_stateful_set:
                continue
            unlocated = set(group.stored) - {f"{pod.namespace}/{pod.name}" for pod in group.newer}
            names = [name for name in unlocated if _may_be_replaced(forecast_input, groups, name)]
            if names:
                pods = join_names(sorted(names))
                what = f"may run {pods} twice; a replacement may be on {nodes} (not in the inventory)"
                yield Harm(EffectReason.REPLACEMENT_UNLISTED, str(workload), what)


def vanished_pod_harms(forecast_input: ForecastInput, groups: PodGroups, parked: Collection[str]) -> Iterator[Harm]:
    """Without live objects, a pod that no host has may run on a worker that has joined since the snapshot."""
    if forecast_input.live is not None or forecast_input.omitted_nodes():  # `_omitted_node_harms` reports those
        return
    on_hosts = {f"{pod.namespace}/{pod.name}" for pod in forecast_input.running_pods()}
    logged = {pod.uid for pods in forecast_input.pods_by_node.values() for pod in pods}
    for workload, group in groups.by_workload.items():
        if not workload.is_stateful_set:
            continue
        vanished = []
        for name in sorted(set(group.gone).difference(on_hosts, parked)):
            pod = forecast_input.snapshot.get("Pod", name)
            if pod and pod.metadata.uid not in logged:  # a pod that has left its logs may only be crashing
                vanished.append(name)
        if vanished:
            place = "a worker that the inventory lacks, it will run twice or wait for its disk"
            what = f"no reached host has {join_names(vanished)}; if that runs on {place}"
            yield Harm(EffectReason.POD_VANISHED, str(workload), what)


def _may_be_replaced(forecast_input: ForecastInput, groups: PodGroups, name: str) -> bool:
    """Return whether no host shows the snapshot's pod, and no object shows where its replacement is."""
    pod = forecast_input.snapshot.get("Pod", name)
    if pod and pod.metadata.uid in groups.running:
        return False
    live_object = forecast_input.live_object("Pod", name)
    return not (live_object and live_object.spec.nodeName and forecast_input.is_replaced("Pod", name))


def unwatched_stateful_sets(forecast_input: ForecastInput, groups: PodGroups) -> list[str]:
    """Return the StatefulSets that have a pod on an omitted Node, in the snapshot or in the live data."""
    omitted = forecast_input.omitted_nodes()
    stores = list(filter(None, (forecast_input.snapshot, forecast_input.live)))
    kept = set(placement_of(forecast_input).kept_pods)  # the run follows these to any Node
    subjects = set()
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            if omitted and workload.is_stateful_set:
                restored = set(group.stored) - kept
                pods = (store.get("Pod", name) for name in restored for store in stores)
                if any(pod and pod.spec.nodeName in omitted for pod in pods):
                    subjects.add(str(workload))
    return sorted(subjects)
