"""Nodes that have joined, left or changed since the snapshot, and those that the inventory omits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.text import join_names
from orchestrator.kubernetes.outlines import Outline, is_terminating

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
    yield from _left_node_harms(forecast_input, groups)
    yield from _restriction_harms(forecast_input)
    yield from _omitted_node_harms(forecast_input, groups)


def _newer_node_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    what = "joined after the snapshot, and will lose its labels, taints and pod CIDR"
    known = {*forecast_input.snapshot.names("Node"), *forecast_input.created("Node")}
    if not forecast_input.has_current_objects:
        for name in set(forecast_input.workers) - known:
            yield Harm(EffectKind.NODE_FORGOTTEN, f"Node {name}", what)
    if forecast_input.live is None:
        return
    staying = {}
    newer = {}
    for name in sorted(known):
        with forecast_input.failures.examining(f"Node {name}"):
            stored = forecast_input.snapshot.get("Node", name)
            node = forecast_input.live.get("Node", name)
            is_newer = stored is None or forecast_input.is_replaced("Node", name)
            if node and is_newer and not is_terminating(node):
                newer[name] = _ranges(node)
            elif stored:
                staying[name] = _ranges(stored)
    for name, ranges in newer.items():
        replacement = next((other for other, taken in staying.items() if taken & ranges), "")
        write = ProtectiveWrite(kind=WriteKind.KEEP_NODE, name=name, argument=replacement, is_from_live=True)
        yield Harm(EffectKind.NODE_FORGOTTEN, f"Node {name}", what, (write,))
        if replacement:
            conflict = (
                f"will get a new pod CIDR, because {replacement} has it in the snapshot; reboot {name} afterwards"
            )
            yield Harm(EffectKind.NODE_FORGOTTEN, f"Node {name}", conflict)


def _ranges(node: Outline) -> set[str]:
    return {node.spec.podCIDR, *node.spec.podCIDRs} - {""}


def _left_node_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    left = set(filter(forecast_input.has_left, forecast_input.snapshot.names("Node")))
    if not left:
        return
    stranded = defaultdict(list)
    for workload, group in groups.by_workload.items():
        if workload.kind == "DaemonSet":  # its pod is needed nowhere else
            continue
        for name in group.stored:
            with forecast_input.failures.examining(f"Pod {name}"):
                if (node := _node_of(forecast_input, name)) in left:
                    stranded[node].append(name)
    for node, names in stranded.items():
        pods = join_names(sorted(names))
        what = f"has left the cluster, but will be restored with {pods}; delete the Node to reschedule its pods"
        yield Harm(EffectKind.NODE_LEFT, f"Node {node}", what)


def _node_of(forecast_input: ForecastInput, name: str) -> str | None:
    pod = forecast_input.snapshot.get("Pod", name)
    return str(pod.spec.nodeName) if pod else None


def _restriction_harms(forecast_input: ForecastInput) -> Iterator[Harm]:
    for name, node in forecast_input.snapshot.items("Node"):
        with forecast_input.failures.examining(f"Node {name}"):
            live_object = forecast_input.live_object("Node", name)
            if live_object is None or live_object.metadata.uid != node.metadata.uid:
                continue
            if lost := _restrictions(live_object) - _restrictions(node):
                yield Harm(EffectKind.NODE_RESTRICTIONS, f"Node {name}", f"will lose {join_names(sorted(lost))}")
            if lifted := _restrictions(node) - _restrictions(live_object):
                yield Harm(EffectKind.NODE_RESTRICTIONS, f"Node {name}", f"will regain {join_names(sorted(lifted))}")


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
    if not omitted or forecast_input.has_current_objects:  # those show where each replacement pod is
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
                yield Harm(EffectKind.RUNS_TWICE, str(workload), what)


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
    subjects = set()
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            if omitted and workload.is_stateful_set:
                pods = (store.get("Pod", name) for name in group.stored for store in stores)
                if any(pod and pod.spec.nodeName in omitted for pod in pods):
                    subjects.add(str(workload))
    return sorted(subjects)
