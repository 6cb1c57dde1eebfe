"""Group the pods of the snapshot and of the hosts by the workload to which they belong."""

import re
from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, override

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.hosts.pods import HostPod
from orchestrator.kubernetes.outlines import Outline, qualified_kind, short_kind
from orchestrator.kubernetes.parked_pods import has_ended, runs_once

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"  # apimachinery, pkg/util/rand
_POD_NAMES = (
    ("StatefulSet", re.compile(r"(.+)-\d+")),
    ("DaemonSet", re.compile(rf"(.+)-{_RANDOM}{{5}}")),
    ("Job", re.compile(rf"(.+)-{_RANDOM}{{5}}")),
    ("Job", re.compile(rf"(.+)-\d+-{_RANDOM}{{5}}")),
    ("ReplicaSet", re.compile(rf"(.+)-{_RANDOM}{{5}}")),
    ("Deployment", re.compile(rf"(.+)-{_RANDOM}+-{_RANDOM}{{5}}")),
    ("Deployment", re.compile(rf"(.+)-{_RANDOM}{{6,}}")),  # a long name is cut before the last five characters
)
"""How the controllers name their pods."""


class Workload(NamedTuple):
    """The controller of some pods, or a pod that has none.

    A controller that was recreated under its name is the same workload: its pods have the same names and PVCs.

    Attributes:
        kind: `KIND.GROUP` for a custom resource.
        name: `NAMESPACE/NAME`.
    """

    kind: str
    name: str

    @property
    def is_stateful_set(self) -> bool:
        """Whether its pods have an identity. The StatefulSets of other API groups give that too."""
        return self.kind.partition(".")[0] == "StatefulSet"

    @override
    def __str__(self) -> str:
        return f"{short_kind(self.kind)} {self.name}"


@dataclass(slots=True)
class PodGroup:
    """The pods of one workload. Each active pod of the snapshot is kept, gone or unknown in the live cluster.

    A pod that cannot be read is unknown, and belongs to the workload that its name suggests.
    """

    kept: list[str] = field(default_factory=list)
    gone: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)
    newer: list[HostPod] = field(default_factory=list)

    @property
    def stored(self) -> list[str]:
        return [*self.gone, *self.kept, *self.unknown]


class PodGroups:
    """All pods by workload.

    Attributes:
        known_by_node: The UIDs that the snapshot binds to each Node.
        doubtful_by_node: The running pods that have the name of an unreadable pod. They are neither known nor newer.
        running: The Node of each pod that runs on a reachable host, by UID.
        unbound: The pods that have no Node in the snapshot.
        idle: The pods that do not run on their host, which has responded.
    """

    def __init__(self, forecast_input: ForecastInput) -> None:
        self.by_workload: dict[Workload, PodGroup] = defaultdict(PodGroup)
        self.known_by_node: dict[str, list[str]] = defaultdict(list)
        self.doubtful_by_node: dict[str, list[HostPod]] = defaultdict(list)
        self.unbound: set[str] = set()
        self.idle: set[str] = set()
        self._forecast_input = forecast_input
        self._parked_before = {pod.uid for pod in forecast_input.parked_before}
        self.running: dict[str, str] = {}
        for node, pods in forecast_input.pods_by_node.items():
            self.running.update((pod.uid, node) for pod in pods if pod.containers)
        self._on_hosts = {pod.uid for pods in forecast_input.pods_by_node.values() for pod in pods}
        self._workload_by_owner: dict[str, Workload] = {}
        for name, pod in forecast_input.snapshot.items("Pod"):
            with forecast_input.failures.examining(f"Pod {name}", partial(self._mark_unreadable, name)):
                self._add_stored(name, pod)
        unreadable = forecast_input.snapshot.unreadable.get("Pod", set())
        for name in sorted(unreadable):
            with forecast_input.failures.examining(f"Pod {name}"):
                self.by_workload[self._workload_by_name(name)].unknown.append(name)
        for node, pods in forecast_input.pods_by_node.items():
            known = set(self.known_by_node.get(node, ()))
            for host_pod in pods:
                if not host_pod.containers or host_pod.uid in known:
                    continue
                name = f"{host_pod.namespace}/{host_pod.name}"
                doubt = partial(self._add_doubtful, node, host_pod)
                if name in unreadable:
                    doubt()
                    continue
                with forecast_input.failures.examining(f"Pod {name}", doubt):
                    self.by_workload[self.workload_of_host_pod(host_pod)].newer.append(host_pod)

    def workload_of(self, name: str, pod: Outline) -> Workload:
        """Return the workload of a pod of the snapshot or of the live data."""
        return self._controller("Pod", name, pod)

    def workload_of_host_pod(self, pod: HostPod) -> Workload:
        return self.workload_of_name(f"{pod.namespace}/{pod.name}")

    def workload_of_name(self, name: str) -> Workload:
        """Prefer the snapshot's pod of that name: whoever owns it, the newer pod has taken its place."""
        if namesake := self._forecast_input.snapshot.get("Pod", name) or self._forecast_input.live_object("Pod", name):
            return self.workload_of(name, namesake)
        return self._workload_by_name(name)

    def _mark_unreadable(self, name: str) -> None:
        self._forecast_input.snapshot.unreadable.setdefault("Pod", set()).add(name)

    def _add_doubtful(self, node: str, pod: HostPod) -> None:
        self.doubtful_by_node[node].append(pod)

    def _add_stored(self, name: str, pod: Outline) -> None:
        uid = pod.metadata.uid
        node = pod.spec.nodeName
        if node:
            self.known_by_node[node].append(uid)
        else:
            self.unbound.add(name)
        workload = self.workload_of(name, pod)
        is_mirror_pod = workload.kind == "Node"
        if is_mirror_pod or pod.status.phase in ("Succeeded", "Failed"):
            return
        if node in self._forecast_input.pods_by_node and uid not in self.running:
            self.idle.add(name)
        group = self.by_workload[workload]
        match self._still_exists(name, uid, node):
            case True:
                group.kept.append(name)
            case False:
                group.gone.append(name)
            case None:
                group.unknown.append(name)

    def _still_exists(self, name: str, uid: str, node: str) -> bool | None:
        """Return whether a pod of the snapshot is still in the cluster, or None. The first row that fits decides.

        the pod                                                        exists
        runs on a host                                                 yes, if the snapshot binds it
        was parked by an earlier restore                               no
        cannot be looked up in any live objects                        no if its host has responded, or else unknown
        has no logs on its host, and the live objects may lag          no
        is deleted, replaced or evicted in the live objects            no
        is on a silent host, and an earlier restore may have made it   unknown
        is in the live objects                                         yes
        """
        live = self._forecast_input.live
        if uid in self.running:
            return bool(node)  # a pod that was scheduled after the snapshot is scheduled again
        if uid in self._parked_before:
            return False
        has_responded = node in self._forecast_input.pods_by_node
        if live is None:
            return False if has_responded else None
        if has_responded and uid not in self._on_hosts and not self._forecast_input.evidence.has_last_writes:
            return False
        if not live.shares(self._forecast_input.snapshot, "Pod", name):
            live_object = live.get("Pod", name)
            if live_object is None or live_object.metadata.uid != uid:
                return False
            if has_ended(live_object) and not runs_once(live_object):  # it was evicted
                return False
        is_unobserved = bool(node) and not has_responded
        # An earlier restore may have recreated only the object.
        if is_unobserved and self._forecast_input.evidence.may_be_restored:
            return None
        return True

    def _controller(self, kind: str, name: str, outline: Outline) -> Workload:
        for owner in outline.metadata.ownerReferences:
            if owner.controller:
                return self._workload_by_owner.get(owner.uid) or self._look_up(owner, name.partition("/")[0])
        return Workload(kind, name)

    def _look_up(self, owner: Outline, namespace: str) -> Workload:
        workload = Workload(qualified_kind(owner.kind, owner.apiVersion), f"{namespace}/{owner.name}")
        self._workload_by_owner[owner.uid] = workload  # also ends a cycle of owners
        if workload.kind == "ReplicaSet":
            self._workload_by_owner[owner.uid] = self._workload_of_replica_set(workload.name)
        return self._workload_by_owner[owner.uid]

    def _workload_of_replica_set(self, name: str) -> Workload:
        forecast_input = self._forecast_input
        replica_set = forecast_input.snapshot.get("ReplicaSet", name) or forecast_input.live_object("ReplicaSet", name)
        if replica_set:
            return self._controller("ReplicaSet", name, replica_set)
        deployment = name.rpartition("-")[0]
        if deployment in forecast_input.snapshot.names("Deployment"):
            return Workload("Deployment", deployment)
        return Workload("ReplicaSet", name)

    def _workload_by_name(self, name: str) -> Workload:
        stores = list(filter(None, (self._forecast_input.snapshot, self._forecast_input.live)))
        for kind, pattern in _POD_NAMES:
            match = pattern.fullmatch(name)
            if not match or not any(match[1] in store.names(kind) for store in stores):
                continue
            if kind == "ReplicaSet":
                return self._workload_of_replica_set(match[1])
            return Workload(kind, match[1])
        return Workload("Pod", name)
