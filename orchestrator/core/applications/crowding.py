"""Kept pods and returning pods both bypass the scheduler. Find the kept ones that must make way."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import cache, cached_property
from typing import NamedTuple

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.kubernetes.demands import HOST_PORT, amounts, demands
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_mapping, as_selector
from orchestrator.kubernetes.parked_pods import has_ended
from orchestrator.kubernetes.selectors import selects


class _Resident(NamedTuple):
    """``rules`` are the terms of its required anti-affinity."""

    name: str
    node: str
    labels: Mapping[str, str]
    rules: Iterable[Outline]

    def repels(self, other: _Resident, topology_key: str) -> bool:
        for rule in self.rules:
            namespaces = rule.namespaces or [self.name.partition("/")[0]]
            is_in_scope = rule.HasField("namespaceSelector") or other.name.partition("/")[0] in namespaces
            is_selected = selects(as_selector(rule.labelSelector), other.labels)
            if rule.topologyKey == topology_key and is_in_scope and is_selected:
                return True
        return False


def without_crowding(
    forecast_input: ForecastInput,
    live: OutlineStore,
    kept: Mapping[str, str | None],
) -> dict[str, str | None]:
    """``kept`` has the predecessor of each pod. That returns if its successor makes way, and may displace another."""
    snapshot = forecast_input.snapshot
    staying = dict(kept)
    residents = list(_residents(live, staying))
    gone = set(forecast_input.gone_pods()).difference(staying.values())
    returning = list(_returning(forecast_input, sorted(gone)))
    keys = {rule.topologyKey for pod in (*residents, *returning) for rule in pod.rules}

    @cache
    def domains(node: str) -> set[tuple[str, str]]:
        marks = snapshot.get("Node", node, "NodeMarks")
        return {
            (key, value) for key, value in as_mapping(marks.metadata.labels if marks else ()).items() if key in keys
        }

    # A zone has thousands of pods, but few with a rule about it.
    everyone = defaultdict(list)
    with_rule = defaultdict(list)
    for pod in residents:
        for domain in domains(pod.node):
            everyone[domain].append(pod)
            if _has_rule(pod, domain):
                with_rule[domain].append(pod)
    rooms = _Rooms(forecast_input, live, staying, residents)
    # A Node can be too full without a returning pod: a Job's pod that has finished runs again in the copy.
    unchecked = dict.fromkeys(pod.node for pod in residents)
    while returning or unchecked:
        if not returning:
            node, _ = unchecked.popitem()
            while excess := rooms.excess_replica(node):
                returning += _returning(forecast_input, rooms.evict(excess))
            continue
        pod = returning.pop()
        unchecked[pod.node] = None
        for domain in domains(pod.node):
            for other in (everyone if _has_rule(pod, domain) else with_rule)[domain]:
                if other.name in staying and (pod.repels(other, domain[0]) or other.repels(pod, domain[0])):
                    returning += _returning(forecast_input, rooms.evict(other.name))
    return staying


class _Rooms:
    """What the copy binds to each Node. kubelet rejects the pods that exceed the Node's resources."""

    def __init__(
        self, forecast_input: ForecastInput, live: OutlineStore, staying: dict[str, str | None], kept: list[_Resident]
    ) -> None:
        self._snapshot = forecast_input.snapshot
        self._live = live
        self._staying = staying
        self._replaced = set(staying.values())
        self._kept = defaultdict(list)
        for pod in kept:
            self._kept[pod.node].append(pod.name)

    @cached_property
    def _stored(self) -> dict[str, dict[str, Mapping[str, int]]]:
        by_node: dict[str, dict[str, Mapping[str, int]]] = defaultdict(dict)
        for name in self._snapshot.names("Pod"):
            pod = self._snapshot.get("Pod", name, "PodDemands")
            if pod and pod.spec.nodeName in self._kept and not has_ended(pod):
                by_node[pod.spec.nodeName][name] = demands(pod)
        return by_node

    def evict(self, name: str) -> list[str]:
        """Return the predecessor, which returns."""
        predecessor = self._staying.pop(name)
        self._replaced.discard(predecessor)
        return [predecessor] if predecessor else []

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
        return min(takers, key=lambda name: "dns" in name, default=None)


def _has_rule(pod: _Resident, domain: tuple[str, str]) -> bool:
    return any(rule.topologyKey == domain[0] for rule in pod.rules)


def _returning(forecast_input: ForecastInput, names: Iterable[str]) -> Iterator[_Resident]:
    """Return those that will start on their old Node. The scheduler places the others."""
    snapshot = forecast_input.snapshot
    active = (name for name in names if (pod := snapshot.get("Pod", name)) and not has_ended(pod))
    return (pod for pod in _residents(snapshot, active) if pod.node and not forecast_input.may_be_gone(pod.node))


def _residents(store: OutlineStore, names: Iterable[str]) -> Iterator[_Resident]:
    for name in names:
        if pod := store.get("Pod", name, "PodScheduling"):
            rules = pod.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution
            yield _Resident(name, pod.spec.nodeName, as_mapping(pod.metadata.labels), rules)
