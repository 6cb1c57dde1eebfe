"""The input of a forecast, and the harmful effects that it finds."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.applications.scope import NO_EDITS, CopyScope, NewerObjects
from orchestrator.core.hosts.disks import DiskUse
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import EffectKind, EffectReason, ProtectiveWrite
from orchestrator.core.model.parking import ParkedPod, Parking
from orchestrator.core.model.placement import Placement
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline

RECREATED = "was recreated after the snapshot, and will be reverted to the older object"


@dataclass(frozen=True, slots=True)
class ForecastInput:
    """The snapshot, and what is known about the live cluster.

    Attributes:
        pods_by_node: The pods of each host that has responded.
        unstarted_pods: The UIDs of the pods on those hosts for which no container was ever created.
        snapshot_s: When the snapshot was taken, or 0 if that is unknown.
        workers: The Nodes of the inventory's workers.
        masters: The Nodes of its control plane hosts, even of the lost ones.
        hosts_by_node: The name of each Node's host in the inventory.
        scope: What the copy of the snapshot may have.
        listed_nodes: The Nodes of all the inventory's hosts. None stands for every Node.
        lost_nodes: The Nodes of the hosts that the operator has declared lost.
        restarted_nodes: The Nodes on which the run stops even the pods that are in the snapshot.
        restores_volumes: Whether the run has a pause or a hook for the volumes.
        placement: What ``snapshot`` already has from the live objects: see `placement`.
        stops_for_volumes: Whether the run stops every pod that has a volume.
        stopped_s: When the controllers stopped working at the latest, or None if they may still work.
        lacks_majority: Whether etcd is down, and no replay of a majority's WALs shows its last write.
        changed_resources: The resources and foreign key prefixes that may differ from the snapshot's.
        has_old_job_controllers: Whether a Kubernetes before 1.22 serves the restored data.
        inherited: The parking of the open run that this restore takes over.
        parked_before: The pods that are parked in the live data. Without live objects, the pods that may be parked.
    """

    snapshot: OutlineStore
    now_s: float
    evidence: LiveEvidence = field(default_factory=LiveEvidence)
    unread_changed_pods: int = 0
    pods_by_node: Mapping[str, Sequence[HostPod]] = field(default_factory=dict)
    unstarted_pods: Collection[str] = ()
    disks_by_node: Mapping[str, Sequence[DiskUse]] = field(default_factory=dict)
    snapshot_s: float = 0
    workers: Collection[str] = ()
    masters: Collection[str] = ()
    hosts_by_node: Mapping[str, str] = field(default_factory=dict)
    scope: CopyScope = NO_EDITS
    listed_nodes: Collection[str] | None = None
    lost_nodes: Collection[str] = ()
    restarted_nodes: Collection[str] = ()
    rebooted_nodes: Collection[str] = ()
    restores_volumes: bool = False
    placement: Placement | None = None
    stops_for_volumes: bool = False
    stopped_s: float | None = None
    lacks_majority: bool = False
    changed_resources: Collection[str] = ()
    has_old_job_controllers: bool = False
    inherited: Parking = field(default_factory=Parking)
    parked_before: tuple[ParkedPod, ...] = ()
    failures: ForecastFailures = field(default_factory=ForecastFailures)

    @property
    def live(self) -> OutlineStore | None:
        return self.evidence.objects

    @property
    def defers_newer_objects(self) -> bool:
        return self.scope.newer_objects is NewerObjects.LATE and self.evidence.is_from_member

    @property
    def silent_nodes(self) -> set[str]:
        """The Nodes whose hosts were not queried for their pods, or did not respond."""
        nodes = {*(self.live or self.snapshot).names("Node"), *self.workers}
        return nodes.difference(self.pods_by_node)

    def is_newer(self, live_object: Outline) -> bool:
        """Return False for an object that the restore of an older snapshot has recreated, after it had been deleted."""
        if not self.evidence.may_be_restored:
            return True
        return bool(live_object.metadata.creationTimestamp.seconds >= self.snapshot_s)

    def live_object(self, kind: str, name: str) -> Outline | None:
        """Return the live object of that name. Its UID may differ from the snapshot's."""
        return self.live.get(kind, name) if self.live else None

    def is_replaced(self, kind: str, name: str) -> bool:
        """Return whether an object of the snapshot was deleted, and recreated under the same name."""
        if self.live is None or self.live.has_same_value(self.snapshot, kind, name):
            return False
        stored = self.snapshot.get(kind, name)
        live_object = self.live.get(kind, name)
        return bool(stored and live_object and stored.metadata.uid != live_object.metadata.uid)

    def is_deleted(self, kind: str, name: str) -> bool:
        """Return whether the live data has nothing under the name of an object of the snapshot."""
        return self.live is not None and name not in self.live.names(kind)

    def created(self, kind: str) -> list[str]:
        """Return the names that only the live data has."""
        if self.live is None:
            return []
        known = self.snapshot.names(kind)
        return [name for name in self.live.names(kind) if name not in known]

    def deleted(self, kind: str) -> list[str]:
        return [name for name in self.snapshot.names(kind) if self.is_deleted(kind, name)]

    def gone_pods(self) -> list[str]:
        """Return the snapshot's pods that were deleted or replaced."""
        return [
            name for name in self.snapshot.names("Pod") if self.is_deleted("Pod", name) or self.is_replaced("Pod", name)
        ]

    def has_left(self, node: str) -> bool:
        """Return whether a Node of the snapshot is gone. If its host responds, only the object was deleted."""
        return node not in self.pods_by_node and self.is_deleted("Node", node) and self.evidence.continues_snapshot

    def may_be_gone(self, node: str) -> bool:
        """Return whether a pod that is bound to this Node might never start."""
        if node in self.pods_by_node:
            return False
        return node in self.lost_nodes or self.is_deleted("Node", node)

    def omitted_nodes(self) -> set[str]:
        """Return the Nodes that may run pods, but whose hosts the inventory does not have."""
        if self.listed_nodes is None:
            return set()
        return set((self.live or self.snapshot).names("Node")).difference(self.listed_nodes)

    def running_pods(self) -> Iterator[HostPod]:
        for pods in self.pods_by_node.values():
            yield from (pod for pod in pods if pod.containers)


@dataclass(frozen=True, slots=True)
class Harm:
    """An effect of the restore, and the writes that prevent it, if any can. If it ``remains``, they only reduce it.

    The ``fallback`` reduces it if the writes cannot be made. ``wait_s`` is the time until a CronJob's next run.
    """

    reason: EffectReason
    subject: str
    what: str
    writes: tuple[ProtectiveWrite, ...] = ()
    remains: bool = False
    fallback: tuple[ProtectiveWrite, ...] = ()
    pods: tuple[str, ...] = ()
    wait_s: int | None = None

    @property
    def kind(self) -> EffectKind:
        return self.reason.kind
