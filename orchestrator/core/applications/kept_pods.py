"""The pods that have only moved or restarted. Restarting them would revert nothing.

A pod stays only if all of that is known. Otherwise the snapshot's pod is restored, and `parking` keeps the two apart.
"""

from collections import defaultdict
from functools import cache, partial

from orchestrator.core.applications.configuration import DataSource, has_same_data, used_sources
from orchestrator.core.applications.crowding import without_crowding
from orchestrator.core.applications.dependencies import reverted_network_plugins
from orchestrator.core.applications.disk_locations import csi_disk
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.pod_ranges import has_any, pod_cidrs
from orchestrator.core.applications.scope import NewerObjects
from orchestrator.core.applications.successors import match_successors
from orchestrator.core.applications.volumes import CLAIM, VOLUME, volumes_by_pvc
from orchestrator.core.applications.writes import can_write
from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.text import join_names
from orchestrator.kubernetes.attachments import LONGHORN
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.moved_pods import has_same_spec
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import (
    Outline,
    as_document,
    as_mapping,
    is_terminating,
    patch_object,
    read_outline,
    true_conditions,
)
from orchestrator.kubernetes.parked_pods import has_identity
from orchestrator.kubernetes.scheduling import is_declared_barrier, tolerates


def may_keep_pods(forecast_input: ForecastInput) -> bool:
    """Return whether any pod could stay, whatever the live objects are."""
    is_excluded = forecast_input.evidence.may_be_restored or forecast_input.restores_volumes
    return forecast_input.scope.moved_pods and not (is_excluded or why_no_pods(forecast_input))


def why_no_pods(forecast_input: ForecastInput) -> str | None:
    if plugins := reverted_network_plugins(forecast_input):
        return f"the records of {join_names(plugins)} are reverted"
    if forecast_input.scope.newer_objects is not NewerObjects.AS_THEY_ARE:
        return "this plan is saved"
    return None


def pods_to_keep(forecast_input: ForecastInput) -> dict[str, str | None]:
    """Return the live pods that stay, each with the snapshot's pod whose place it takes, if there is one."""
    live = forecast_input.live
    if live is None or not may_keep_pods(forecast_input):
        return {}
    numbered = (name for name in forecast_input.snapshot.names("Pod") if name.rpartition("-")[2].isdecimal())
    replaced = [name for name in numbered if forecast_input.is_replaced("Pod", name)]
    created = forecast_input.created("Pod")
    if not (replaced or created):
        return {}
    chooser = _Chooser(forecast_input, live)
    kept: dict[str, str | None] = {}
    for name in sorted(replaced):
        with forecast_input.failures.examining(f"Pod {name}"):
            pod = live.get("Pod", name)
            if pod and has_identity(pod) and chooser.may_stay(name, pod) and chooser.is_like(name, name):
                kept[name] = name
    with forecast_input.failures.examining("the pods that have moved"):
        kept |= match_successors(forecast_input, live, created, chooser.may_stay, chooser.is_like)
    return without_crowding(forecast_input, live, kept) if kept else {}


def carry_pod(name: str) -> ProtectiveWrite:
    return ProtectiveWrite(kind=WriteKind.CARRY_POD, name=name, is_from_live=True)


def _reverted_marks(snapshot: OutlineStore, live: OutlineStore, node: str) -> tuple[list[Outline], set[str]] | None:
    """Return the taints that the Node regains, and the labels that differ."""
    stored = snapshot.get("Node", node, "NodeMarks")
    current = live.get("Node", node, "NodeMarks")
    if stored is None or current is None:
        return None
    lasting = {(taint.key, taint.value, taint.effect) for taint in current.spec.taints}
    barriers = filter(is_declared_barrier, stored.spec.taints)
    regained = [taint for taint in barriers if (taint.key, taint.value, taint.effect) not in lasting]
    changed = as_mapping(stored.metadata.labels).items() ^ as_mapping(current.metadata.labels).items()
    return regained, {label for label, _ in changed}


def _without_traces_of_move(kind: str, value: bytes) -> bytes:
    """Drop what a move renews: an in-tree PV's `managedFields`, and in Kubernetes 1.37 a PVC's condition `Unused`."""
    value = patch_object(kind, value, {"metadata": {"managedFields": None}})
    if kind != CLAIM:
        return value
    conditions = read_outline("ClaimConditions", value).status.conditions
    others = [as_document(condition) for condition in conditions if condition.type != "Unused"]
    return patch_object("ClaimConditions", value, {"status": {"conditions": others}})


class _Chooser:
    def __init__(self, forecast_input: ForecastInput, live: OutlineStore) -> None:
        self._input = forecast_input
        self._snapshot = forecast_input.snapshot
        self._live = live
        self._volume_by_pvc = volumes_by_pvc(self._snapshot)
        self._reverted_marks = cache(partial(_reverted_marks, self._snapshot, live))
        self._lost_ranges = cache(lambda node: pod_cidrs(live, node) - pod_cidrs(self._snapshot, node))
        self._has_same_data = cache(partial(has_same_data, self._snapshot, live))
        self._running: dict[str, set[tuple[str, str]]] = defaultdict(set)
        for node, pods in forecast_input.pods_by_node.items():
            for pod in pods:
                if pod.containers:
                    self._running[f"{pod.namespace}/{pod.name}"].add((pod.uid, node))

    def may_stay(self, name: str, pod: Outline) -> bool:
        if not (self._is_serving(name, pod) and self._uses_nothing_reverted(name)):
            return False
        return can_write([carry_pod(name)], self._snapshot, self._live)

    def is_like(self, name: str, predecessor: str) -> bool:
        return has_same_spec(self._snapshot.plain_value("Pod", predecessor), self._live.plain_value("Pod", name))

    def _is_serving(self, name: str, pod: Outline) -> bool:
        """Return whether the live pod is Ready on a Node that stays, and no host shows otherwise."""
        if is_terminating(pod) or "Ready" not in true_conditions(pod):
            return False
        node = pod.spec.nodeName
        if node not in self._snapshot.names("Node") or self._input.may_be_gone(node):
            return False
        if not self._may_stay_on(node, name) or self._loses_its_range(node, name):
            return False
        expected = {(pod.metadata.uid, node)} if node in self._input.pods_by_node else set()
        return self._running[name] == expected

    def _may_stay_on(self, node: str, name: str) -> bool:
        """Return False if the Node regains a taint that repels this pod, or loses a label that it may select."""
        marks = self._reverted_marks(node)
        if marks is None:
            return False
        taints, labels = marks
        for taint in taints:
            pod = self._live.get("Pod", name, "PodScheduling")
            if pod is None or not tolerates(pod, taint):
                return False
        value = self._live.plain_value("Pod", name)
        return not any(label.encode() in value for label in labels)

    def _loses_its_range(self, node: str, name: str) -> bool:
        lost = self._lost_ranges(node)
        pod = self._live.get("Pod", name, "PodAddresses") if lost else None
        return pod is not None and has_any(lost, [entry.ip for entry in pod.status.podIPs])

    def _uses_nothing_reverted(self, name: str) -> bool:
        pod = self._live.get("Pod", name, "PodBindings")
        if pod is None or pod.spec.resourceClaims:
            return False
        sources = [volume.inlined for volume in pod.spec.volumes]
        if any(source.HasField("ephemeral") or source.HasField("csi") for source in sources):
            return False  # what belongs to this pod alone is not in the snapshot
        namespace = name.partition("/")[0]
        pvcs = {source.persistentVolumeClaim.claimName for source in sources} - {""}
        used = {DataSource("Secret", f"{namespace}/{secret.name}") for secret in pod.spec.imagePullSecrets}
        used |= used_sources(self._live, name)
        if not self._is_unchanged("ServiceAccount", f"{namespace}/{pod.spec.serviceAccountName}"):
            return False
        if not all(self._has_same_volume(f"{namespace}/{pvc}") for pvc in pvcs):
            return False
        return all(map(self._has_same_data, used))

    def _has_same_volume(self, pvc: str) -> bool:
        volume = self._volume_by_pvc.get(pvc)
        if volume is None or not (self._is_unchanged(CLAIM, pvc) and self._is_unchanged(VOLUME, volume)):
            return False
        disk = csi_disk(self._snapshot, volume)
        return disk is None or disk.driver != LONGHORN  # its own objects record the Node

    def _is_unchanged(self, kind: str, name: str) -> bool:
        live = self._live.plain_value(kind, name)
        stored = self._snapshot.plain_value(kind, name)
        if live == stored:
            return True
        try:
            return _without_traces_of_move(kind, live) == _without_traces_of_move(kind, stored)
        except ObjectError:  # it or its key is missing
            return False
