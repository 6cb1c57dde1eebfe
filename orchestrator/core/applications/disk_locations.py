"""Find the Nodes to which each disk is attached. Only the storage knows, so this weighs three kinds of evidence.

A mount is a fact. Live objects speak for the hosts that cannot be queried. kubelet's files speak for a host that has
rebooted, but they may be left over from a disk that was detached by force.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.hosts.disks import DiskUse
from orchestrator.kubernetes.attachments import ATTACHMENT, CsiDisk
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_mapping, is_terminating
from orchestrator.kubernetes.volumes import read_volume


class AttachmentRecord(NamedTuple):
    """A VolumeAttachment. ``device`` tells the driver where to find the disk, and is None during a change.

    Without its key, a live record is only known to be the snapshot's if it ``has_same_bytes``.
    """

    volume: str = ""
    created_s: float = 0
    device: dict[str, str] | None = None
    is_readable: bool = True
    has_same_bytes: bool = False

    @property
    def names_no_device(self) -> bool:
        """Whether the driver finds the disk by its handle, so that the record is right wherever the disk is."""
        return self.is_readable and self.device == {}


@dataclass(slots=True)
class DiskEvidence:
    """What is known about one disk on one Node."""

    stored: AttachmentRecord | None = None
    live: AttachmentRecord | None = None
    uses: list[DiskUse] = field(default_factory=list)


class DiskLocation(NamedTuple):
    """A Node that may have the disk. The more credible location sorts last."""

    is_mounted: bool
    since_s: float
    is_unchanged: bool
    node: str


class DiskLocator:
    def __init__(self, forecast_input: ForecastInput, groups: PodGroups) -> None:
        self._input = forecast_input
        self._groups = groups
        self._is_current = forecast_input.evidence.shows_present
        nodes = {*(forecast_input.live or forecast_input.snapshot).names("Node"), *forecast_input.workers}
        self.silent_nodes = nodes.difference(forecast_input.disks_by_node)
        self.evidence: dict[CsiDisk, dict[str, DiskEvidence]] = defaultdict(lambda: defaultdict(DiskEvidence))
        self._disk_by_volume: dict[str, CsiDisk] = {}
        self.unidentified: list[str] = []
        self._read_records()
        for node, uses in forecast_input.disks_by_node.items():
            for use in uses:
                self.evidence[use.disk][node].uses.append(use)
        if unreadable := forecast_input.snapshot.unreadable.get(ATTACHMENT):
            self._recognize(unreadable)

    def _read_records(self) -> None:
        snapshot = self._input.snapshot
        live = self._input.live
        unread = set(live.names(ATTACHMENT)) if live else set()
        for name, record, evidence in self._records(snapshot, list(snapshot.names(ATTACHMENT))):
            evidence.stored = record
            if live and live.shares(snapshot, ATTACHMENT, name):
                evidence.live = record
                unread.remove(name)
        if live:
            for _, record, evidence in self._records(live, sorted(unread)):
                evidence.live = record

    def _records(
        self, store: OutlineStore, names: Sequence[str]
    ) -> Iterator[tuple[str, AttachmentRecord, DiskEvidence]]:
        listed: dict[str, dict[str, CsiDisk]] = {}
        for name in names:
            attachment = store.get(ATTACHMENT, name)
            if attachment is None:
                continue
            node = attachment.spec.nodeName
            volume = attachment.spec.source.persistentVolumeName
            if node not in listed:
                listed[node] = _listed_disks(store, node)
            disk = listed[node].get(name) or self._identify(store, name, attachment)
            if disk is None:
                # The restore deletes only a record that the snapshot lacks, which leaves its disk attached unnoticed.
                if name not in self._input.snapshot.names(ATTACHMENT):
                    self.unidentified.append(f"PV {volume} (driver {attachment.spec.attacher}) on {node}")
                continue
            self._disk_by_volume[volume] = disk
            is_settled = attachment.status.attached and not is_terminating(attachment)
            device = as_mapping(attachment.status.attachmentMetadata) if is_settled else None
            yield (
                name,
                AttachmentRecord(volume, attachment.metadata.creationTimestamp.seconds, device),
                self.evidence[disk][node],
            )

    def _identify(self, store: OutlineStore, name: str, attachment: Outline) -> CsiDisk | None:
        """Find the handle that gives the record's name. That of a migrated in-tree volume is derived from its id."""
        volume = attachment.spec.source.persistentVolumeName
        disks = [self._disk_by_volume.get(volume)]
        with suppress(ObjectError):
            volume_id = read_volume(store.plain_value(VOLUME, volume)).handle
            disks += [CsiDisk(attachment.spec.attacher, handle) for handle in (volume_id, volume_id.rpartition("/")[2])]
        return next((disk for disk in disks if disk and disk.attachment_name(attachment.spec.nodeName) == name), None)

    def _recognize(self, unreadable: set[str]) -> None:
        """Find the encrypted VolumeAttachments by their names."""
        live = self._input.live
        stored = (csi_disk(self._input.snapshot, name) for name in self._input.snapshot.names(VOLUME))
        for disk in {*self.evidence, *filter(None, stored)}:
            by_node = self.evidence[disk]
            # If the disk is seen only on Nodes that have its record, it has not moved, so search no other Node.
            has_stayed = bool(by_node) and all(disk.attachment_name(node) in unreadable for node in by_node)
            for node in by_node if has_stayed else self._input.snapshot.names("Node"):
                name = disk.attachment_name(node)
                if name in unreadable:
                    record = AttachmentRecord(device={}, is_readable=False)
                    by_node[node].stored = record
                    if live and name in live.names(ATTACHMENT):
                        is_same = live.value(ATTACHMENT, name) == self._input.snapshot.value(ATTACHMENT, name)
                        by_node[node].live = record._replace(has_same_bytes=is_same)
                    else:
                        by_node[node].live = None

    def volume_names(self, disk: CsiDisk) -> Iterator[str]:
        for evidence in self.evidence[disk].values():
            for source in (evidence.stored, evidence.live, *evidence.uses):
                if source and source.volume:
                    yield source.volume

    def locate(self, disk: CsiDisk) -> list[DiskLocation]:
        """Return the Nodes that may have the disk, the most credible last."""
        locations = []
        for node, evidence in self.evidence[disk].items():
            if mounts := [use for use in evidence.uses if use.is_mounted]:
                locations.append(self._by_mounts(node, evidence, mounts))
            else:
                locations.append(self._by_records(node, evidence))
        return sorted(filter(None, locations))

    def suspects(self) -> list[str]:
        """Return the hosts that may have a disk which no reached host has. No command is advised for other Nodes."""
        listed = self.silent_nodes - self._input.omitted_nodes()
        return sorted(listed - self._masters_without_disks)

    @cached_property
    def _masters_without_disks(self) -> set[str]:
        """A lost master is ordinary, and most masters run no applications."""
        with_disks = {*by_node for by_node in self.evidence.values()}
        return set(self._input.masters) - with_disks

    def _by_mounts(self, node: str, evidence: DiskEvidence, mounts: Sequence[DiskUse]) -> DiskLocation | None:
        older = [use for use in mounts if not self._is_newer(use)]
        # The disk has been here since the snapshot if no mount is newer, or if a pod from then still has it.
        has_stayed = len(older) == len(mounts) or any(use.pod for use in older)
        newest = evidence.live if self._is_current else evidence.live or evidence.stored
        if has_stayed and newest is None:
            return None  # the mount has outlived a forced detach
        # A pod that has restarted in place may have got its disk as another device, unless a record shows otherwise.
        is_known = newest is not None and (newest.is_readable or newest.has_same_bytes)
        is_confirmed = newest is not None and is_known and (self._is_current or newest.names_no_device)
        is_unchanged = (has_stayed or is_confirmed) and _agree(evidence.stored, newest)
        return DiskLocation(True, max(use.since_s for use in mounts), is_unchanged, node)

    def _by_records(self, node: str, evidence: DiskEvidence) -> DiskLocation | None:
        newer_s = [use.since_s for use in evidence.uses if self._is_newer(use)]
        if newer_s and not self._is_current:  # the disk came after the snapshot, and then the host rebooted
            is_unchanged = evidence.stored is not None and evidence.stored.names_no_device
            return DiskLocation(False, max(newer_s), is_unchanged, node)
        record = evidence.live if self._input.live else evidence.stored
        if record is None:  # kubelet's files alone may be left over from a forced detach
            return None
        as_recorded = DiskLocation(False, record.created_s, _agree(evidence.stored, record), node)
        # Nothing can contradict a record that is current, is of an unreachable host, or is being changed.
        if self._is_current or node not in self._input.disks_by_node or record.device is None:
            return as_recorded
        # A lagging record is not the present, but it has seen the moves since the snapshot. A restored one has not.
        is_recent = self._input.evidence.continues_snapshot
        # kubelet's files confirm an older record, unless other disks have come or gone on that Node since.
        if evidence.uses and (is_recent or node not in self._nodes_with_moves):
            return as_recorded  # its host has only rebooted
        # Without live objects, there may be workers that nothing here knows of.
        if evidence.uses or (self._input.live and not self.silent_nodes):
            return as_recorded._replace(is_unchanged=False)  # it may have been detached, so the storage must be asked
        # The disk has left. The attacher must not ask for it: some drivers would take it from a silent host.
        return None

    @cached_property
    def _nodes_with_moves(self) -> set[str]:
        """The Nodes that have got or lost a disk. Their older files may be left over, with another disk in the slot."""
        nodes: set[str] = set()
        for by_node in self.evidence.values():
            if any(self._is_newer(use) for evidence in by_node.values() for use in evidence.uses):
                nodes.update(node for node, evidence in by_node.items() if evidence.uses)
        return nodes

    def _is_newer(self, use: DiskUse) -> bool:
        # The time reveals a pod that an earlier restore has started again, and the UID needs no correct clock.
        return use.since_s > self._input.snapshot_s or use.pod in self._newer_pods

    @cached_property
    def _newer_pods(self) -> set[str]:
        return {pod.uid for group in self._groups.by_workload.values() for pod in group.newer}


def _agree(stored: AttachmentRecord | None, newest: AttachmentRecord | None) -> bool:
    return stored is not None and newest is not None and stored.device == newest.device


def _listed_disks(store: OutlineStore, name: str) -> dict[str, CsiDisk]:
    """Return the disks in a Node's status, by the names of their VolumeAttachments."""
    node = store.get("Node", name)
    if node is None:
        return {}
    names = {*node.status.volumesInUse, *(attached.name for attached in node.status.volumesAttached)}
    return {disk.attachment_name(name): disk for disk in map(CsiDisk.from_status_name, names)}


def csi_disk(store: OutlineStore, name: str) -> CsiDisk | None:
    """Return None if the PV is missing, unreadable or in-tree."""
    volume = store.get(VOLUME, name, "VolumeAccess")
    if volume is None or not volume.spec.inlined.csi.driver:
        return None
    return CsiDisk(volume.spec.inlined.csi.driver, volume.spec.inlined.csi.volumeHandle)
