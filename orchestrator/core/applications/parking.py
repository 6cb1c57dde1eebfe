"""Choose the pods to park. A parked pod is restored without a Node, and is bound after its replacements terminate.

A pod must not run twice if it has a StatefulSet's identity, a persistent volume or a `Recreate` Deployment. Its
replacements are the newer pods that have its name, one of its volumes or its Deployment. After a revision bump, kubelet
terminates a newer pod gracefully: it runs the hooks, stops the sidecars last, and unmounts the volumes. But it does not
wait for another host, or delay a pod until another of the same name has terminated. Parking enforces that order.

A pod is parked only on evidence that it was replaced, because kubelet would terminate a parked pod that still runs. If
a replaced pod cannot be parked, the run stops its replacement during the outage (see `core.plans.pods`).

Where the hosts and the live objects disagree about a pod, the hosts are right (see `earlier_restore`).
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from orchestrator.core.applications.earlier_restore import recreated_deployments, unbound_running_pods
from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.volumes import is_shared_volume, volumes_by_pvc
from orchestrator.core.applications.writes import can_write
from orchestrator.core.hosts.pods import HostPod, belongs_to_any
from orchestrator.core.model.applications import EffectReason, ProtectiveWrite, WriteKind
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.text import join_names
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, is_terminating
from orchestrator.kubernetes.parked_pods import (
    SCHEDULER,
    has_ended,
    has_identity,
    has_lasting_volume,
    is_parked,
    is_recreated,
    runs_once,
)
from orchestrator.kubernetes.volumes import read_volume

_DEFAULT_GRACE_S = 30
_UID = re.compile(r"[0-9a-z-]*")


@dataclass(frozen=True, slots=True)
class _NewerPod:
    """A pod that the snapshot does not bind to its Node.

    Attributes:
        uid: Empty if an earlier run only suspected that the Node has such a pod.
        node: Empty if it has none yet.
    """

    uid: str
    name: str
    node: str
    workload: Workload
    volumes: frozenset[str]
    grace_s: int = _DEFAULT_GRACE_S


@dataclass(slots=True)
class ParkingChoice:
    """The pods to park and to stop, and what neither can prevent."""

    pods: list[ParkedPod] = field(default_factory=list)
    stopping: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    unplaced: set[str] = field(default_factory=set)
    recreated: Collection[str] = ()
    unbound: Collection[str] = ()
    parked_before: tuple[ParkedPod, ...] = ()
    unscheduled: Collection[str] = ()
    grace_s: int = 0
    harms: list[Harm] = field(default_factory=list)

    @property
    def parking(self) -> Parking:
        return Parking(
            pods=tuple(sorted(self.pods, key=lambda pod: pod.name)),
            grace_s=self.grace_s,
            stopping={host: tuple(sorted(uids)) for host, uids in sorted(self.stopping.items())},
            recreated=tuple(sorted(self.recreated)),
            unplaced=tuple(sorted(self.unplaced)),
            unbound=tuple(self.unbound),
            parked_before=self.parked_before,
            unscheduled=tuple(sorted(self.unscheduled)),
        )


def choose_parking(forecast_input: ForecastInput, groups: PodGroups, removed: Collection[str]) -> ParkingChoice:
    """Decide about all pods but the ``removed`` ones, which the copy of the snapshot lacks."""
    chooser = _Chooser(forecast_input, groups)
    for workload, group in groups.by_workload.items():
        stop_newer = partial(chooser.stop_newer_pods, workload)
        with forecast_input.failures.examining(workload, stop_newer):
            for name in chooser.candidates(group):
                if name not in removed:
                    with forecast_input.failures.examining(f"Pod {name}", stop_newer):
                        chooser.consider(name, workload, group)
            chooser.consider_missing(workload, group)
            chooser.report_duplicates(workload, group)
    chooser.consider_unknown_pods()
    chooser.report_unscheduled_pods(removed)
    chooser.report_unprotected_workloads()
    return chooser.choice


def unseen_replacements(snapshot: OutlineStore, created: Collection[str], host_pods: Iterable[HostPod]) -> list[str]:
    """Return the possible replacement pods that no host reports. Only their objects show where they are."""
    running = {f"{pod.namespace}/{pod.name}" for pod in host_pods if pod.containers}
    unseen = [name for name in created if name not in running]
    if not unseen:
        return []
    exclusive = {name for name, deployment in snapshot.items("Deployment") if _is_exclusive(deployment)}

    def may_be_replacement(name: str) -> bool:
        return _has_ordinal(name) or belongs_to_any(name, exclusive)

    return list(filter(may_be_replacement, unseen))


def _has_ordinal(pod_name: str) -> bool:
    """Return whether the name ends like that of a StatefulSet's pod."""
    return pod_name.rpartition("-")[2].isdecimal()


def _is_exclusive(deployment: Outline) -> bool:
    return is_recreated(deployment) or has_lasting_volume(deployment.spec.template)


class _NewerPods:
    """The newer pods, by name, workload and volume. The hosts report most of them, and the live objects the rest."""

    def __init__(self, forecast_input: ForecastInput, groups: PodGroups) -> None:
        self.by_name: dict[str, set[_NewerPod]] = defaultdict(set)
        self.by_workload: dict[Workload, set[_NewerPod]] = defaultdict(set)
        self.by_volume: dict[str, set[_NewerPod]] = defaultdict(set)
        # A pod that only restored objects show may have terminated long ago.
        self.confirmed = {*_on_hosts(forecast_input, groups), *_inherited(forecast_input, groups)}
        for pod in (*self.confirmed, *_in_live_data(forecast_input, groups)):
            self.by_name[pod.name].add(pod)
            self.by_workload[pod.workload].add(pod)
            for volume in pod.volumes:
                self.by_volume[volume].add(pod)
        self.namespaces = {name.partition("/")[0] for name in self.by_name}


def _on_hosts(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[_NewerPod]:
    for workload, group in groups.by_workload.items():
        for pod in group.newer:
            yield _host_pod(pod, groups.running[pod.uid], workload)
    if forecast_input.evidence.shows_present:
        return
    # A pod between two crashes has no container, but it has its volumes, and starts again.
    for node, pods in forecast_input.pods_by_node.items():
        known = set(groups.known_by_node.get(node, ()))
        for pod in pods:
            if not pod.containers and pod.uid not in known:
                yield _host_pod(pod, node, groups.workload_of_host_pod(pod))


def _host_pod(pod: HostPod, node: str, workload: Workload) -> _NewerPod:
    return _NewerPod(pod.uid, f"{pod.namespace}/{pod.name}", node, workload, frozenset(pod.volumes), pod.grace_s)


def _inherited(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[_NewerPod]:
    """Yield the pods for which the open run still waits. Their hosts may be unreachable, or still have their mounts."""
    if not forecast_input.inherited.pods:
        return
    node_by_host = {host: node for node, host in forecast_input.hosts_by_node.items()}
    volume_by_pvc = volumes_by_pvc(forecast_input.snapshot)
    for parked in forecast_input.inherited.pods:
        if parked.uid in groups.running or _is_released(forecast_input, parked):
            continue
        stored = forecast_input.snapshot.get("Pod", parked.name)
        is_same_pod = stored is not None and stored.metadata.uid == parked.uid
        volumes = _volumes_of(parked.name, stored, volume_by_pvc) if stored else frozenset()
        workload = groups.workload_of_name(parked.name)
        for replacement in parked.rivals:
            node = node_by_host.get(replacement.host)
            if node is None or not _UID.fullmatch(replacement.uid):  # that plan was read from a host, and is untrusted
                continue
            if replacement.uid:  # another snapshot may have the replacement pod itself
                is_awaited = replacement.uid not in groups.known_by_node.get(node, ())
            else:
                is_awaited = is_same_pod and node not in forecast_input.pods_by_node
            if is_awaited:
                yield _NewerPod(replacement.uid, parked.name, node, workload, volumes, forecast_input.inherited.grace_s)


def _is_released(forecast_input: ForecastInput, parked: ParkedPod) -> bool:
    live = forecast_input.live_object("Pod", parked.name)
    if live is None or live.metadata.uid != parked.uid:
        return False
    return live.spec.schedulerName == SCHEDULER and not is_parked(live)


def _in_live_data(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[_NewerPod]:
    """Yield the newer pods that no host runs: they are on an unreachable host, or have not started yet."""
    live = forecast_input.live
    if live is None:
        return
    running = {f"{pod.namespace}/{pod.name}" for pod in forecast_input.running_pods()}
    if forecast_input.evidence.may_be_restored:  # the running pod of that name may be another pod
        running.clear()
    known = {(node, uid) for node, uids in groups.known_by_node.items() for uid in uids}
    volume_by_pvc = volumes_by_pvc(live)
    for name in live.names("Pod"):
        with forecast_input.failures.examining(f"Pod {name}"):
            if name in running or live.shares(forecast_input.snapshot, "Pod", name):
                continue
            if name not in groups.unbound and live.has_same_value(forecast_input.snapshot, "Pod", name):
                continue
            pod = live.get("Pod", name)
            if pod is None or has_ended(pod) or (pod.spec.nodeName, pod.metadata.uid) in known:
                continue
            if groups.running.get(pod.metadata.uid) == pod.spec.nodeName:
                continue
            volumes = _volumes_of(name, pod, volume_by_pvc)
            yield _NewerPod(pod.metadata.uid, name, pod.spec.nodeName, groups.workload_of(name, pod), volumes)


def _volumes_of(name: str, pod: Outline, volume_by_pvc: dict[str, str]) -> frozenset[str]:
    namespace = name.partition("/")[0]
    pvcs = [f"{namespace}/{volume.inlined.persistentVolumeClaim.claimName}" for volume in pod.spec.volumes]
    return frozenset(volume_by_pvc[pvc] for pvc in pvcs if pvc in volume_by_pvc)


class _Chooser:
    def __init__(self, forecast_input: ForecastInput, groups: PodGroups) -> None:
        self._forecast_input = forecast_input
        self._groups = groups
        self._snapshot = forecast_input.snapshot
        self._newer = _NewerPods(forecast_input, groups)
        self._volume_by_pvc = volumes_by_pvc(self._snapshot)
        self._on_hosts = {pod.uid for pods in forecast_input.pods_by_node.values() for pod in pods}
        self._omitted_nodes = forecast_input.omitted_nodes()
        self._unreachable_workers = sorted(set(forecast_input.workers).difference(forecast_input.pods_by_node))
        self._exposed: dict[Workload, set[str]] = defaultdict(set)  # the Nodes on which the run must stop its pods
        self._parked_before = {pod.uid for pod in forecast_input.parked_before}
        self.choice = ParkingChoice(
            recreated=recreated_deployments(self._snapshot),
            unbound=unbound_running_pods(forecast_input),
            parked_before=forecast_input.parked_before,
        )

    def candidates(self, group: PodGroup) -> Iterator[str]:
        """Yield the pods that may have been replaced. Most are not, and decoding them all again would take seconds."""
        yield from group.gone
        for name in group.unknown:
            if name in self._groups.unbound or name.partition("/")[0] in self._newer.namespaces:
                yield name
        for name in group.kept:
            # A pod without a Node may have got one since. The scheduler would choose again.
            if name in self._groups.unbound or self._is_only_an_object(name):
                yield name

    def _is_only_an_object(self, name: str) -> bool:
        """Return whether the hosts contradict the live objects, which still have this pod."""
        if name not in self._groups.idle and name not in self._newer.by_name:
            return False
        pod = self._snapshot.get("Pod", name)
        if pod is None or pod.metadata.uid in self._groups.running:
            return False
        if name in self._newer.by_name or pod.metadata.uid not in self._on_hosts:
            return True
        # Only its logs are left. Without an earlier restore, that means that it has crashed or finished.
        return self._forecast_input.evidence.may_be_restored and not runs_once(pod)

    def consider(self, name: str, workload: Workload, group: PodGroup) -> None:
        """Decide about one pod of the snapshot."""
        pod = self._snapshot.get("Pod", name)
        if pod is None or not (is_parked(pod) or self._must_not_run_twice(pod, workload)):
            return
        volumes = _volumes_of(name, pod, self._volume_by_pvc)
        replacements = self._reachable(workload, self._find_replacements(name, pod, workload, volumes))
        has_stopped = name in group.gone or name in self._groups.idle
        is_replaced = has_stopped or any(replacement.name == name for replacement in replacements)
        is_absent = is_replaced or is_parked(pod)
        suspects = self._suspected_workers(pod, replacements) if is_absent else []
        # Without a successor, an absent pod may have been stopped to leave its volume to another application.
        has_successor = any(newer.workload == workload for newer in replacements)
        if has_successor or not is_absent:
            other_names = [newer for newer in replacements if newer.name != name]
            harmless = {newer for newer in other_names if self._may_run_beside(newer, workload, volumes)}
            replacements = [newer for newer in replacements if newer not in harmless]
        if not (replacements or suspects or is_parked(pod)):
            return
        if is_absent and self._can_park(name, pod, workload):
            self._park(name, pod, replacements, suspects, volumes)
            return
        self._stop(replacements, suspects)
        self._exposed[workload].update(suspects)
        if is_parked(pod):
            what = "will stay Pending, because it is parked in the snapshot; delete it so that it is recreated"
            self.choice.harms.append(Harm(EffectReason.STAYS_PARKED, f"Pod {name}", what))

    def consider_missing(self, workload: Workload, group: PodGroup) -> None:
        """Stop the replacements of pods that the snapshot lacks, and that a controller will create immediately."""
        newer = self._newer.by_workload.get(workload)
        if not newer or workload.kind not in ("Deployment", "StatefulSet"):
            return
        controller = self._snapshot.get(*workload)
        if controller is None or len(group.stored) >= controller.spec.replicas:
            return
        if workload.kind == "StatefulSet":
            newer = {pod for pod in newer if pod.name not in group.stored}
        elif not _is_exclusive(controller):
            return
        self._stop(self._reachable(workload, newer), ())

    def stop_newer_pods(self, workload: Workload) -> None:
        """Keep a workload from running twice although its pods could not be examined."""
        self._stop(filter(self._is_currently_exclusive, self._newer.by_workload.get(workload, ())), ())

    def consider_unknown_pods(self) -> None:
        """Stop the pods that may have replaced a pod which cannot be read."""
        unreadable = self._snapshot.unreadable.get("Pod", set())
        for workload, group in self._groups.by_workload.items():
            if not unreadable.isdisjoint(group.unknown):
                self.stop_newer_pods(workload)
        for node, pods in self._groups.doubtful_by_node.items():
            for pod in pods:
                if pod.is_stateful:
                    self.choice.stopping[self._host(node)].add(pod.uid)
        if self._snapshot.is_all_unreadable("Pod"):
            self._stop((), self._forecast_input.workers)

    def report_duplicates(self, workload: Workload, group: PodGroup) -> None:
        """Report the pods that an earlier restore has started beside their replacements. It is too late to park."""
        for newer in group.newer:
            name = f"{newer.namespace}/{newer.name}"
            if not newer.is_stateful or name not in group.kept:
                continue
            pod = self._snapshot.get("Pod", name)
            if pod and pod.metadata.uid in self._groups.running:
                host = self._host(self._groups.running[newer.uid])
                what = f"already runs {name} twice; the replacement pod on {host} will be stopped"
                self.choice.harms.append(Harm(EffectReason.ALREADY_RUNS_TWICE, str(workload), what))
                self.choice.stopping[host].add(newer.uid)

    def report_unscheduled_pods(self, removed: Collection[str]) -> None:
        """Report the pods that may take a parked pod's resources, because the scheduler does not count that pod."""
        if not any(pod.node for pod in self.choice.pods):
            return
        active = {*group.stored for group in self._groups.by_workload.values()}
        parked = {pod.name for pod in self.choice.pods}
        self.choice.unscheduled = (self._groups.unbound & active).difference(parked, removed)

    def report_unprotected_workloads(self) -> None:
        """Report the workloads that may run twice because a worker is unreachable."""
        if not self._unreachable_workers:
            return
        for workload, group in self._groups.by_workload.items():
            with self._forecast_input.failures.examining(workload):
                nodes = self._exposed[workload].intersection(self._unreachable_workers)
                if any(self._may_have_unseen_replacement(name, workload) for name in group.unknown):
                    nodes.update(self._unreachable_workers)
                if nodes:
                    hosts = join_names(sorted(map(self._host, nodes)))
                    risk = f"a replacement pod may be on {hosts} (unreachable)"
                    what = f"may run twice; {risk}, and its pod is not parked"
                    self.choice.harms.append(Harm(EffectReason.REPLACEMENT_UNREACHABLE, str(workload), what))

    def _may_have_unseen_replacement(self, name: str, workload: Workload) -> bool:
        """Return whether this pod must not run twice, and may have been replaced on an unreachable worker."""
        pod = self._snapshot.get("Pod", name)
        if pod is None or name in self._newer.by_name or pod.spec.nodeName in self._omitted_nodes:
            return False
        return workload.kind not in ("Pod", "DaemonSet") and self._must_not_run_twice(pod, workload)

    def _is_currently_exclusive(self, pod: _NewerPod) -> bool:
        return bool(pod.volumes) or pod.workload.kind == "StatefulSet" or self._is_recreated(pod.workload)

    def _is_recreated(self, workload: Workload) -> bool:
        return workload.kind == "Deployment" and workload.name in self.choice.recreated

    def _must_not_run_twice(self, pod: Outline, workload: Workload) -> bool:
        if has_identity(pod) or has_lasting_volume(pod) or self._is_recreated(workload):
            return True
        # Only a host recognizes the other types of inline volume.
        return any(newer.volumes for newer in self._newer.by_workload.get(workload, ()))

    def _find_replacements(self, name: str, pod: Outline, workload: Workload, volumes: Iterable[str]) -> set[_NewerPod]:
        replacements = set(self._newer.by_name.get(name, ()))
        for volume in volumes:
            replacements.update(self._newer.by_volume.get(volume, ()))
        if not has_identity(pod):  # any newer pod of its controller may have taken its place
            replacements.update(self._newer.by_workload.get(workload, ()))
        return replacements

    def _may_run_beside(self, newer: _NewerPod, workload: Workload, volumes: frozenset[str]) -> bool:
        """Return whether the newer pod belongs to another application, which only shares a `ReadWriteMany` volume.

        Waiting for it could take a minute, and stopping it would keep every moved pod of its host down for the outage.
        A workload that the snapshot lacks may be the same application under a new name.
        """
        if newer.workload == workload or self._snapshot.get(*newer.workload) is None:
            return False
        return all(is_shared_volume(self._snapshot, volume) for volume in volumes & newer.volumes)

    def _reachable(self, workload: Workload, replacements: Iterable[_NewerPod]) -> list[_NewerPod]:
        """Return the replacements whose termination the run can observe, and record the others."""
        reachable = []
        for replacement in sorted(replacements, key=lambda pod: (pod.uid, pod.node, sorted(pod.volumes))):
            if not replacement.node:
                self.choice.unplaced.add(replacement.uid)
            elif replacement.node in self._omitted_nodes:
                what = f"may run twice; its replacement pod is on {replacement.node}, which is not in the inventory"
                harm = Harm(EffectReason.REPLACEMENT_UNLISTED, str(workload), what)
                if harm not in self.choice.harms:
                    self.choice.harms.append(harm)
            elif self._is_listed(replacement.node):
                reachable.append(replacement)
        return reachable

    def _is_listed(self, node: str) -> bool:
        return node in self._forecast_input.hosts_by_node or node in self._forecast_input.pods_by_node

    def _suspected_workers(self, pod: Outline, replacements: Collection[_NewerPod]) -> list[str]:
        """Return the unreachable workers, if nothing else shows where the pod's replacement is."""
        forecast_input = self._forecast_input
        if not self._newer.confirmed.isdisjoint(replacements):
            return []
        if forecast_input.evidence.continues_snapshot:
            return []
        if pod.metadata.uid in self._parked_before:  # a completed run leaves a pod parked only for a skipped worker
            skipped = filter(self._is_listed, forecast_input.lost_nodes)
            return sorted({*self._unreachable_workers, *skipped})
        may_be_crashing = pod.metadata.uid in self._on_hosts
        if may_be_crashing or runs_once(pod):
            return []
        return self._unreachable_workers

    def _can_park(self, name: str, pod: Outline, workload: Workload) -> bool:
        if not self._forecast_input.scope.parked_pods:
            return False
        if not can_write([ProtectiveWrite(kind=WriteKind.PARK_POD, name=name)], self._snapshot, None):
            return False
        # The pod GC deletes an unbound pod that is terminating, and a DaemonSet's controller may replace one.
        if is_terminating(pod) or workload.kind == "DaemonSet":
            return False
        # From the container that is left, kubelet reports that such a pod has finished. Parked, it would run again.
        return not (runs_once(pod) and pod.spec.nodeName and pod.metadata.uid in self._on_hosts)

    def _park(
        self, name: str, pod: Outline, replacements: list[_NewerPod], suspects: Iterable[str], volumes: frozenset[str]
    ) -> None:
        uid = pod.metadata.uid
        node = self._node_with_its_disks(name, pod, replacements, volumes) or self._next_node(pod, replacements)
        others = [replacement for replacement in replacements if (replacement.uid, replacement.node) != (uid, node)]
        awaited = [ReplacementPod(host=self._host(worker)) for worker in suspects]
        for replacement in others:
            has_other_mounts = bool(replacement.uid) and replacement.node != node
            mounts = self._mount_names(volumes & replacement.volumes) if has_other_mounts else ()
            awaited.append(ReplacementPod(host=self._host(replacement.node), uid=replacement.uid, mounts=mounts))
            self.choice.grace_s = max(self.choice.grace_s, replacement.grace_s)
        self.choice.pods.append(ParkedPod(name=name, uid=uid, node=node, rivals=tuple(dict.fromkeys(awaited))))

    def _node_with_its_disks(
        self, name: str, pod: Outline, replacements: list[_NewerPod], volumes: frozenset[str]
    ) -> str | None:
        """Return the replacement's Node, if the pod's own may be gone. The scheduler takes that Node for Ready."""
        if not (volumes and has_identity(pod)) or pod.spec.nodeName in self._forecast_input.pods_by_node:
            return None
        for replacement in replacements:
            is_successor = replacement.name == name and volumes <= replacement.volumes
            if is_successor and replacement.uid in self._groups.running:
                return replacement.node if replacement.node in self._snapshot.names("Node") else None
        return None

    def _next_node(self, pod: Outline, replacements: list[_NewerPod]) -> str:
        """Return the pod's old Node, or an empty string if its controller must recreate the pod."""
        running = [replacement.node for replacement in replacements if replacement.uid == pod.metadata.uid]
        if running:  # it was scheduled after the backup, and need not stop
            return running[0]
        node = str(pod.spec.nodeName or pod.status.nominatedNodeName)
        has_controller = any(owner.controller for owner in pod.metadata.ownerReferences)
        if has_controller and (not node or self._forecast_input.may_be_gone(node)):
            return ""
        if node or not replacements:
            return node
        return replacements[0].node

    def _mount_names(self, volumes: Iterable[str]) -> tuple[str, ...]:
        """Return the names of the staging mounts. Since Kubernetes 1.24, CSI's has the hash of the volume's handle."""
        names = []
        for name in sorted(volumes):
            names.append(name)
            with suppress(ObjectError):
                handle = read_volume(self._snapshot.plain_value("PersistentVolume", name)).handle
                names.append(hashlib.sha256(handle.encode()).hexdigest())
        return tuple(names)

    def _stop(self, replacements: Iterable[_NewerPod], nodes: Iterable[str]) -> None:
        for replacement in replacements:
            if self._is_listed(replacement.node):
                uids = self.choice.stopping[self._host(replacement.node)]
                if replacement.uid:
                    uids.add(replacement.uid)
                self._exposed[replacement.workload].add(replacement.node)
        for node in nodes:
            self.choice.stopping.setdefault(self._host(node), set())

    def _host(self, node: str) -> str:
        return self._forecast_input.hosts_by_node.get(node, node)
