"""Make the restored VolumeAttachments agree with the hosts.

Kubernetes does not query the storage for attachments. A stale record makes kubelet mount whichever disk has the
recorded slot, and a disk without a record is never detached. When the controller starts, it immediately detaches a disk
that no pod needs, unless the Node's `volumesInUse` lists it. So a VolumeAttachment is always written with its Node.

Source: kubernetes/kubernetes pkg/controller/volume/attachdetach (populateActualStateOfWorld, and the reconciler).
"""

from collections.abc import Iterator, Sequence
from copy import replace
from functools import cache, cached_property, partial
from hashlib import sha256

from orchestrator.core.applications.disk_locations import DiskLocator, csi_disk
from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.volumes import VOLUME, is_shared_volume, pvc_name
from orchestrator.core.applications.writes import lacks_key, new_values
from orchestrator.core.model.applications import Effect, EffectReason, MovedDisk, ProtectiveWrite, WriteKind
from orchestrator.core.model.parking import Parking
from orchestrator.core.text import format_utc, join_names
from orchestrator.frozen import canonical_text
from orchestrator.kubernetes.attachments import (
    ATTACHMENT,
    LONGHORN,
    NODE_ID,
    CsiDisk,
    has_attacher_finalizer,
    is_renewed_uid,
    new_attachment,
)
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import as_mapping, is_terminating
from orchestrator.kubernetes.parked_pods import has_identity

_MIGRATED_DISK_DRIVERS = (
    "ebs.csi.aws.com",
    "pd.csi.storage.gke.io",
    "disk.csi.azure.com",
    "cinder.csi.openstack.org",
    "csi.vsphere.vmware.com",
)
"""These attach. But a detached in-tree PV may not show it: the attacher removes its finalizer there."""


class AttachmentForecast:
    """``other_writes`` may add newer Nodes and PVs to the copy.

    Attributes:
        silent_nodes: The Nodes that have a VolumeAttachment in the copy, and whose hosts were not queried.
        lacking_keys: See `Applications.lacking_keys`.
    """

    def __init__(self, forecast_input: ForecastInput, other_writes: Sequence[ProtectiveWrite] = ()) -> None:
        self._input = forecast_input
        self._copy = forecast_input.snapshot
        if carried := [write for write in other_writes if write.is_from_live]:
            self._copy = self._copy.with_changes(new_values(carried, self._copy, forecast_input.live))
        self.writes: list[ProtectiveWrite] = []
        self.moved: list[MovedDisk] = []
        self.effects: list[Effect] = []
        self.silent_nodes: set[str] = set()
        self.lacking_keys: list[str] = []
        stores = list(filter(None, (forecast_input.snapshot, forecast_input.live)))
        self._attaches = cache(partial(attaches_by_record, stores=stores))

    def examine(self, groups: PodGroups, failures: ForecastFailures) -> None:
        with failures.examining("VolumeAttachments"):
            locator = DiskLocator(self._input, groups)
            failures.lines += [f"unknown: which disk is attached for {name}" for name in locator.unidentified]
            for disk in sorted(locator.evidence):
                with failures.examining(f"disk {disk.handle}"):
                    self._examine(disk, locator)

    def unknowns(self) -> Iterator[str]:
        if self.silent_nodes and not self._input.evidence.shows_present:
            yield f"unknown: whether the disks of {join_names(sorted(self.silent_nodes))} are still attached there"

    def add_to(self, parking: Parking) -> Parking:
        nodes = {*moved.unrecorded for moved in self.moved}
        live = self._input.live
        stores = filter(None, (self._copy, live))
        has_disks = any(store.names(ATTACHMENT) or store.names("CSIDriver") for store in stores)
        count = len(live.names(ATTACHMENT)) if live and has_disks else None
        return replace(parking, attachments=count, disk_nodes=tuple(sorted(nodes)))

    def _examine(self, disk: CsiDisk, locator: DiskLocator) -> None:
        recorded = {node for node, evidence in locator.evidence[disk].items() if evidence.stored}
        locations = locator.locate(disk)
        if len(locations) == len(recorded) and all(location.is_unchanged for location in locations):
            self.silent_nodes |= recorded & locator.silent_nodes
            return
        volume = self._find_volume(disk, locator)
        if volume is None and not recorded:
            self.effects += [self._orphan_effect(disk, location.node, locator) for location in locations[-1:]]
            return
        is_shared = is_shared_volume(self._copy, volume)
        if not is_shared:
            locations = locations[-1:]
        stale = recorded - {location.node for location in locations if location.is_unchanged}
        newer = [location.node for location in locations if not location.is_unchanged]
        if self._attaches(disk.driver) is False:
            stale = set()
            newer = []
        elif self._is_terminating(volume) and not self._input.is_replaced(VOLUME, volume or ""):
            # The attacher refuses such a PV, so its disk has not been attached anew, and a renewal would fail for good.
            stale -= {node for node in newer if locator.evidence[disk][node].uses}
            newer = [node for node in newer if node not in recorded]
        is_missing = not (locations or is_shared or self._input.evidence.shows_present)
        self.silent_nodes |= (recorded - stale) & locator.silent_nodes
        if stale or newer:
            self._correct(disk, volume or "", sorted(stale), newer, locator.suspects() if is_missing else [])

    def _correct(self, disk: CsiDisk, volume: str, stale: list[str], newer: list[str], suspects: list[str]) -> None:
        """Correct the disk's records in the copy, and note the Nodes from which the run must detach it.

        the Node is                                       if the copy may be edited    otherwise
        stale: its record is outdated                     the record is removed        reported as stale
        newer: it has the disk, and may get a record      the record is written anew   unrecorded, unless it is stale
        newer, but a record is unsafe or impossible       unrecorded                   unrecorded, unless it is stale
        a suspect: no reachable host has the disk         unrecorded                   unrecorded, unless it is stale
        """
        recordable = [] if self._is_terminating(volume) else list(filter(self._is_recordable, newer))
        writes: list[ProtectiveWrite] = []
        for node in stale:
            if node not in recordable:  # a renewal replaces the record
                writes += self._removal(disk, volume, node)
        for node in recordable:
            writes += self._renewal(disk, volume, node)
        has_source = bool(volume) or not newer  # a pod's inline volume has no PV that a record could name
        is_corrected = self._input.scope.corrections and has_source
        if is_corrected and self._lacks_key(writes):
            is_corrected = False
            # If the leases are unreadable too, the snapshot has no time, and every mount looks newer than it.
            if self._input.snapshot_s or set(stale) != set(newer):
                self.lacking_keys.append(f"the attachment of PV {volume or disk.handle}")
        recorded = stale
        if is_corrected:
            self.writes += writes
            recorded = recordable
            stale = []
        unrecorded = [node for node in (*newer, *suspects) if node not in recorded]
        if unrecorded and self._attaches(disk.driver) is None:  # a detach needs the finalizer
            subject = f"whether PV {volume} must be detached from {join_names(unrecorded)}"
            self._input.failures.lines.append(f"unknown: {subject}, because no object shows how its driver attaches")
            unrecorded = []
        if not (writes or unrecorded):
            return
        stored = self._copy.get(VOLUME, volume)
        claim = pvc_name(stored) if stored else ""
        moved = MovedDisk(
            driver=disk.driver,
            handle=disk.handle,
            volume=volume,
            claim=claim,
            is_shared=is_shared_volume(self._copy, volume),
            recorded=tuple(recordable) if is_corrected else None,
            stale=tuple(stale),
            unrecorded={node: self._node_id(disk, node) for node in unrecorded},
        )
        self.moved.append(moved)
        if risk := self._risk(moved):
            self.effects.append(risk)

    def _is_recordable(self, node: str) -> bool:
        """Return False if a record would let Kubernetes detach a mounted disk. The run then detaches it later.

        Kubernetes does so at once for a Node that it lacks, and after six minutes for one that is not Ready. But unless
        the pod is parked for a silent host, only a record keeps the attacher from asking for the disk.
        """
        is_silent = node in self._input.hosts_by_node and node not in self._serving_nodes
        is_awaited = self._input.scope.parked_pods and is_silent
        return node in self._copy.names("Node") and (node in self._input.disks_by_node or not is_awaited)

    @cached_property
    def _serving_nodes(self) -> set[str]:
        """The Nodes of the StatefulSets' pods that keep running."""
        nodes: set[str] = set()
        if self._input.placement is None:
            return nodes
        for name in self._input.placement.kept_pods:
            pod = self._copy.get("Pod", name)
            if pod and has_identity(pod):
                nodes.add(pod.spec.nodeName)
        return nodes

    def _removal(self, disk: CsiDisk, volume: str, node: str) -> Iterator[ProtectiveWrite]:
        yield ProtectiveWrite(kind=WriteKind.REMOVE_ATTACHMENT, name=disk.attachment_name(node), argument=volume)
        if node in self._copy.names("Node"):
            yield ProtectiveWrite(kind=WriteKind.MARK_DETACHED, name=node, argument=disk.status_name)

    def _renewal(self, disk: CsiDisk, volume: str, node: str) -> Iterator[ProtectiveWrite]:
        name = disk.attachment_name(node)
        created = format_utc(self._input.now_s)
        attachment = new_attachment(disk, volume, node, self._node_id(disk, node))
        uid = sha256(f"{name} {created}".encode()).hexdigest()[:32]
        attachment["metadata"] |= {"uid": uid, "creationTimestamp": created}
        if self._attaches(disk.driver) is None:  # an attacher that needs the finalizer adds it
            del attachment["metadata"]["finalizers"]
        yield ProtectiveWrite(kind=WriteKind.MARK_ATTACHED, name=node, argument=disk.status_name)
        yield ProtectiveWrite(kind=WriteKind.RENEW_ATTACHMENT, name=name, argument=canonical_text(attachment))

    def _node_id(self, disk: CsiDisk, node: str) -> str:
        for store in filter(None, (self._input.live, self._copy)):
            if attachment := store.get(ATTACHMENT, disk.attachment_name(node), "AttachmentMetadata"):
                return as_mapping(attachment.metadata.annotations).get(NODE_ID, "")
        return ""

    def _lacks_key(self, writes: Sequence[ProtectiveWrite]) -> bool:
        return bool(writes) and (self._has_locked_attachments or lacks_key(writes, self._copy, None))

    @cached_property
    def _has_locked_attachments(self) -> bool:
        """If so, the records are unknown, and the API server may be unable to read a new one in plaintext."""
        stores = filter(None, (self._input.snapshot, self._input.live))
        return any(store.is_locked(ATTACHMENT, name) for store in stores for name in store.names(ATTACHMENT))

    def _find_volume(self, disk: CsiDisk, locator: DiskLocator) -> str | None:
        """Return the disk's PV in the copy. A PV may have been recreated with another disk, or under another name."""
        for name in locator.volume_names(disk):
            if name in self._copy.names(VOLUME) and csi_disk(self._copy, name) in (disk, None):
                return name
        return self._volume_by_disk.get(disk)

    @cached_property
    def _volume_by_disk(self) -> dict[CsiDisk | None, str]:
        return {csi_disk(self._copy, name): name for name in self._copy.names(VOLUME)}

    def _is_terminating(self, volume: str | None) -> bool:
        stored = self._copy.get(VOLUME, volume or "")
        return stored is not None and is_terminating(stored)

    def _orphan_effect(self, disk: CsiDisk, node: str, locator: DiskLocator) -> Effect:
        uids = {use.pod for use in locator.evidence[disk][node].uses}
        pods = [f"{pod.namespace}/{pod.name}" for pod in self._input.pods_by_node.get(node, ()) if pod.uid in uids]
        place = f"on {node}" if self._attaches(disk.driver) else "in the storage"
        what = f"its disk (driver {disk.driver}, handle {disk.handle}) will be left {place} without a PV"
        if pods:
            what += f", with the data of pod {join_names(pods)}"
        name = next(locator.volume_names(disk), disk.handle)
        return Effect.of(EffectReason.DISK_ORPHANED, f"volume {name}", what)

    def _risk(self, moved: MovedDisk) -> Effect | None:
        if moved.stale:
            record = f"its stale attachment to {join_names(moved.stale)} will not be corrected"
            what = f"its pod may fail to start, or WRITE TO ANOTHER DISK, because {record}"
            return Effect.of(EffectReason.ATTACHMENT_STALE, moved.subject, what)
        if self._is_terminating(moved.volume):
            what = "its PV is being deleted in the snapshot, so its disk cannot be attached until you recreate the PV"
            return Effect.of(EffectReason.PV_TERMINATING, moved.subject, what)
        if silent := [node for node in moved.unrecorded if node not in self._input.disks_by_node]:
            what = f"its disk may be attached to {join_names(silent)} (not reached), and must be detached there first"
            return Effect.of(EffectReason.ATTACHED_UNREACHABLE, moved.subject, what)
        return None


def attaches_by_record(driver: str, stores: Sequence[OutlineStore]) -> bool | None:
    """Return whether a CSI driver attaches a disk because of its VolumeAttachment, or None if no object shows it.

    Only such a driver's records can be wrong. The attacher puts its finalizer on a record and on its PV before it calls
    `ControllerPublishVolume`. If the driver lacks that call, as Ceph's does, the attacher neither adds the finalizer
    nor removes it: a record that has it stays for ever.

    Source: kubernetes-csi/external-attacher pkg/controller (csi_handler.go and trivial_handler.go).
    """
    declared = filter(None, (store.get("CSIDriver", driver) for store in stores))
    if driver == LONGHORN or any(not one.spec.attachRequired for one in declared):
        return False
    is_attached_without_finalizer = False
    for store in stores:
        for name, record in store.items(ATTACHMENT):
            if record.spec.attacher != driver or is_terminating(record) or is_renewed_uid(record.metadata.uid):
                continue
            if record.status.attachmentMetadata or _has_finalizer(store, ATTACHMENT, name, driver):
                return True
            is_attached_without_finalizer |= record.status.attached
    if is_attached_without_finalizer:
        return False
    if driver in _MIGRATED_DISK_DRIVERS:
        return True
    volumes = ((store, name) for store in stores for name in store.names("PersistentVolume"))
    return any(_has_finalizer(store, "PersistentVolume", name, driver) for store, name in volumes) or None


def _has_finalizer(store: OutlineStore, kind: str, name: str, driver: str) -> bool:
    outline = store.get(kind, name, "Finalizers")
    return outline is not None and has_attacher_finalizer(driver, outline.metadata.finalizers)
