"""Kept pods and returning pods both bypass the scheduler. Find the kept ones that must make way.

Two of the scheduler's placements are never mixed. A mix can break a required affinity, anti-affinity or spread, and
nothing would repair that. So instead of imitating the scheduler, give up moved pods:

    a rule selects                  and a pod returns           then these do not stay
    only its own workload's pods    of that workload            the workload's moved pods
    other pods too                  in the rule's namespaces    those, and the moved pods that the rule selects

A Node must also have room for all its pods.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.successors import controller_of, vacated_places, workload_of
from orchestrator.kubernetes.demands import HOST_PORT, amounts, demands
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import as_mapping, is_terminating
from orchestrator.kubernetes.parked_pods import has_ended
from orchestrator.kubernetes.pod_names import may_serve_dns
from orchestrator.kubernetes.scheduling import PodRule, required_rules
from orchestrator.kubernetes.selectors import selects

_Workload = tuple[str, str]


def without_crowding(
    forecast_input: ForecastInput,
    live: OutlineStore,
    kept: Mapping[str, str | None],
) -> dict[str, str | None]:
    """``kept`` has the predecessor of each pod. That returns if its successor makes way, and may displace another."""
    staying = dict(kept)
    mixing = _Mixing(forecast_input.snapshot, live, kept)
    rooms = _Rooms(forecast_input, live, staying)
    vacated = {*forecast_input.gone_pods(), *vacated_places(forecast_input, live)}
    old_nodes = _old_nodes(forecast_input, vacated)
    # A Node can be too full without a returning pod: a Job's pod that has finished runs again in the copy.
    unchecked = set(rooms.nodes)
    while True:
        before = set(staying)
        for name in mixing.conflicts(old_nodes.keys() - staying.values()) & before:
            rooms.evict(name)
        # Room comes second, because the pods that have just left make some.
        if len(staying) == len(before):
            for node in sorted(unchecked):
                while excess := rooms.excess_replica(node):
                    rooms.evict(excess)
            unchecked.clear()
        if len(staying) == len(before):
            return staying
        predecessors = (kept[name] for name in before - staying.keys())
        unchecked.update(old_nodes[name] for name in predecessors if name in old_nodes)


def _old_nodes(forecast_input: ForecastInput, names: Iterable[str]) -> dict[str, str]:
    """Return the pods that would start on their old Node, with that Node. The scheduler places the others."""
    nodes = {}
    for name in names:
        pod = forecast_input.snapshot.get("Pod", name)
        if pod is None or has_ended(pod) or is_terminating(pod):
            continue
        if pod.spec.nodeName and not forecast_input.may_be_gone(pod.spec.nodeName):
            nodes[name] = pod.spec.nodeName
    return nodes


class _Pod(NamedTuple):
    namespace: str
    workload: _Workload
    node: str
    labels: Mapping[str, str]
    rules: list[PodRule]


class _ForeignRule(NamedTuple):
    """A rule that also selects pods of other workloads. It applies in any namespace if ``namespaces`` is None."""

    workload: _Workload
    namespaces: frozenset[str] | None
    moved_pods: list[str]


class _Mixing:
    """``kept`` has the predecessor of each live pod that could stay. The pods are read only if one returns."""

    def __init__(self, snapshot: OutlineStore, live: OutlineStore, kept: Mapping[str, str | None]) -> None:
        self._snapshot = snapshot
        self._live = live
        self._predecessors = kept

    def conflicts(self, returning: Collection[str]) -> set[str]:
        """Return the moved pods that must not stay if these pods of the snapshot return."""
        if not returning or not self._moved:
            return set()
        returned = [self._stored[name] for name in returning if name in self._stored]
        workloads = {pod.workload for pod in returned}.intersection(self._rules)
        namespaces = {pod.namespace for pod in returned}
        names = set()
        for rule in self._foreign_rules:
            if rule.namespaces is None or rule.namespaces & namespaces:
                workloads.add(rule.workload)
                names.update(rule.moved_pods)
        names.update(name for name, pod in self._moved.items() if pod.workload in workloads)
        return names

    @cached_property
    def _stored(self) -> dict[str, _Pod]:
        return dict(self._read(self._snapshot, self._snapshot.names("Pod")))

    @cached_property
    def _moved(self) -> dict[str, _Pod]:
        """A pod that has restarted on its predecessor's Node is part of both placements.

        So is a DaemonSet's pod on a newer Node, which has no predecessor: it would only be recreated there.
        """
        successors = {name: old for name, old in self._predecessors.items() if old}
        moved = {}
        for name, pod in self._read(self._live, successors):
            predecessor = self._snapshot.get("Pod", successors[name])
            if predecessor is None or predecessor.spec.nodeName != pod.node:
                moved[name] = pod
        return moved

    @cached_property
    def _rules(self) -> dict[_Workload, list[PodRule]]:
        found: dict[_Workload, list[PodRule]] = defaultdict(list)
        for pod in (*self._stored.values(), *self._moved.values()):
            for rule in pod.rules:
                if rule not in found[pod.workload]:
                    found[pod.workload].append(rule)
        return dict(found)

    @cached_property
    def _foreign_rules(self) -> list[_ForeignRule]:
        found = []
        for workload, rules in self._rules.items():
            for rule in rules:
                if all(pod.workload == workload for pod in self._selected(rule)):
                    continue
                own_namespace = workload[1].partition("/")[0]
                namespaces = None if rule.namespaces is None else rule.namespaces | {own_namespace}
                moved = [name for name, pod in self._moved.items() if _is_selected(pod, rule)]
                found.append(_ForeignRule(workload, namespaces, moved))
        return found

    @cached_property
    def _by_namespace(self) -> dict[str, list[_Pod]]:
        """One pod stands for all of a workload that have the same labels."""
        distinct = {}
        for pod in (*self._stored.values(), *self._moved.values()):
            distinct[pod.workload, frozenset(pod.labels.items())] = pod
        found = defaultdict(list)
        for pod in distinct.values():
            found[pod.namespace].append(pod)
        return dict(found)

    def _selected(self, rule: PodRule) -> Iterator[_Pod]:
        for namespace in self._by_namespace if rule.namespaces is None else rule.namespaces:
            yield from (pod for pod in self._by_namespace.get(namespace, ()) if _is_selected(pod, rule))

    def _read(self, store: OutlineStore, names: Iterable[str]) -> Iterator[tuple[str, _Pod]]:
        workloads: dict[_Workload, _Workload] = {}  # so that a ReplicaSet is not decoded for each of its pods
        for name in names:
            pod = store.get("Pod", name, "PodScheduling")
            if pod is None or has_ended(pod):
                continue
            namespace = name.partition("/")[0]
            owner = controller_of(name, pod) or ("Pod", name)
            if owner not in workloads:
                workloads[owner] = workload_of(self._snapshot, name, pod)
            labels = as_mapping(pod.metadata.labels)
            yield name, _Pod(namespace, workloads[owner], pod.spec.nodeName, labels, required_rules(pod, namespace))


def _is_selected(pod: _Pod, rule: PodRule) -> bool:
    is_in_scope = rule.namespaces is None or pod.namespace in rule.namespaces
    return is_in_scope and rule.selector is not None and selects(rule.selector, pod.labels)


class _Rooms:
    """What the copy binds to each Node. kubelet rejects the pods that exceed the Node's resources."""

    def __init__(self, forecast_input: ForecastInput, live: OutlineStore, staying: dict[str, str | None]) -> None:
        self._snapshot = forecast_input.snapshot
        self._live = live
        self._staying = staying
        self._replaced = set(staying.values())
        self._kept = defaultdict(list)
        for name in staying:
            if pod := live.get("Pod", name):
                self._kept[pod.spec.nodeName].append(name)

    @property
    def nodes(self) -> Iterable[str]:
        return self._kept.keys()

    @cached_property
    def _stored(self) -> dict[str, dict[str, Mapping[str, int]]]:
        by_node: dict[str, dict[str, Mapping[str, int]]] = defaultdict(dict)
        for name in self._snapshot.names("Pod"):
            pod = self._snapshot.get("Pod", name, "PodDemands")
            if pod and pod.spec.nodeName in self._kept and not has_ended(pod):
                by_node[pod.spec.nodeName][name] = demands(pod)
        return by_node

    def evict(self, name: str) -> None:
        self._replaced.discard(self._staying.pop(name))

    def excess_replica(self, node: str) -> str | None:
        """Return a replica that has moved in, if the Node is too full. A StatefulSet's pod never makes way."""
        kept = [name for name in self._kept.get(node, ()) if name in self._staying]
        replicas = [name for name in kept if self._staying[name] not in (None, name)]
        replicas = [name for name in replicas if self._staying[name] not in self._stored[node]]
        capacity = self._live.get("Node", node, "NodeCapacity") if replicas else None
        if capacity is None:
            return None
        needs = {name: demands(self._live.get("Pod", name, "PodDemands")) for name in kept}
        stored = (need for name, need in self._stored[node].items() if name not in self._replaced)
        total = Counter[str]()
        for need in (*needs.values(), *stored):
            total.update(need)
        room = amounts(capacity.status.allocatable)
        lacking = {key for key, amount in total.items() if amount > (1000 if key.startswith(HOST_PORT) else room[key])}
        takers = [name for name in replicas if lacking.intersection(needs[name])]
        return min(takers, key=may_serve_dns, default=None)  # DNS gives way last
