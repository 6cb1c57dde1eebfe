"""Sort the pods of the snapshot and of the hosts by the workload to which they belong."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from orchestrator.core.applications.situation import Situation
from orchestrator.core.hosts.pods import HostPod
from orchestrator.kubernetes.outlines import Outline

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"  # apimachinery, pkg/util/rand
_POD_NAMES = (
    ("StatefulSet", re.compile(r"(.+)-\d+")),
    ("DaemonSet", re.compile(rf"(.+)-{_RANDOM}{{5}}")),
    ("Job", re.compile(rf"(.+)-{_RANDOM}{{5}}")),
    ("Job", re.compile(rf"(.+)-\d+-{_RANDOM}{{5}}")),
    ("Deployment", re.compile(rf"(.+)-{_RANDOM}+-{_RANDOM}{{5}}")),
    ("Deployment", re.compile(rf"(.+)-{_RANDOM}{{6,}}")),  # a long name is cut before the last five characters
)
"""How the controllers name their pods."""


class Workload(NamedTuple):
    """The controller of some pods, or a pod that has none. ``name`` is `NAMESPACE/NAME`."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


@dataclass(slots=True)
class PodGroup:
    """The pods of one workload. Those that have not ended in the snapshot are kept, gone or unknown today."""

    kept: list[str] = field(default_factory=list)
    gone: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)
    newer: list[HostPod] = field(default_factory=list)


class PodGroups:
    """All pods by workload, and the UIDs that the snapshot binds to each Node."""

    def __init__(self, situation: Situation) -> None:
        self.by_workload: dict[Workload, PodGroup] = defaultdict(PodGroup)
        self.known_by_node: dict[str, list[str]] = defaultdict(list)
        self._situation = situation
        self._running = {pod.uid for pod in situation.running_pods()}
        self._on_hosts = {pod.uid for pods in situation.pods_by_node.values() for pod in pods}
        self._workload_by_owner: dict[str, Workload] = {}
        for name, pod in situation.snapshot.items("Pod"):
            self._add_stored(name, pod)
        for node, pods in situation.pods_by_node.items():
            known = set(self.known_by_node.get(node, ()))
            for host_pod in pods:
                if host_pod.containers and host_pod.uid not in known:
                    self._add_newer(host_pod)

    def _add_stored(self, name: str, pod: Outline) -> None:
        uid = pod.metadata.uid
        node = pod.spec.nodeName
        if node:
            self.known_by_node[node].append(uid)
        workload = self._controller("Pod", name, pod)
        is_mirror_pod = workload.kind == "Node"
        if is_mirror_pod or pod.status.phase in ("Succeeded", "Failed"):
            return
        group = self.by_workload[workload]
        match self._still_exists(name, uid, node):
            case True:
                group.kept.append(name)
            case False:
                group.gone.append(name)
            case None:
                group.unknown.append(name)

    def _still_exists(self, name: str, uid: str, node: str) -> bool | None:
        live = self._situation.live
        if uid in self._running:
            return bool(node)  # a pod that was placed after the snapshot is placed again
        has_answered = node in self._situation.pods_by_node
        if live is None:
            return False if has_answered else None
        if has_answered and uid not in self._on_hosts and not self._situation.has_current_objects:
            return False
        if live.shares(self._situation.snapshot, "Pod", name):
            return True
        today = live.get("Pod", name)
        return today is not None and today.metadata.uid == uid

    def _controller(self, kind: str, name: str, outline: Outline) -> Workload:
        for owner in outline.metadata.ownerReferences:
            if owner.controller:
                return self._workload_by_owner.get(owner.uid) or self._look_up(owner, name.partition("/")[0])
        return Workload(kind, name)

    def _look_up(self, owner: Outline, namespace: str) -> Workload:
        workload = Workload(owner.kind, f"{namespace}/{owner.name}")
        self._workload_by_owner[owner.uid] = workload  # also ends a cycle of owners
        if owner.kind == "ReplicaSet" and (replica_set := self._situation.snapshot.get(*workload)):
            self._workload_by_owner[owner.uid] = self._controller(*workload, replica_set)
        return self._workload_by_owner[owner.uid]

    def _add_newer(self, pod: HostPod) -> None:
        snapshot = self._situation.snapshot
        name = f"{pod.namespace}/{pod.name}"
        if namesake := snapshot.get("Pod", name):
            self.by_workload[self._controller("Pod", name, namesake)].newer.append(pod)
        elif name not in snapshot.names("Pod"):
            self.by_workload[self._workload_by_name(name)].newer.append(pod)

    def _workload_by_name(self, name: str) -> Workload:
        for store in filter(None, (self._situation.snapshot, self._situation.live)):
            for kind, pattern in _POD_NAMES:
                match = pattern.fullmatch(name)
                if match and match[1] in store.names(kind):
                    return Workload(kind, match[1])
        return Workload("Pod", name)
