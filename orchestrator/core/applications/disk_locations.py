"""Find the Nodes to which each disk is attached. Only the storage knows, so this weighs three kinds of evidence.

A mount is a fact. Live objects speak for the hosts that cannot be queried. kubelet's files speak for a host that has
rebooted, but they may be left over from a disk that was detached by force.
"""

from __future__ import annotations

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
    """A VolumeAttachment. ``device`` tells the driver where to find the disk, and is None during a change."""

    volume: str = ""
    created_s: float = 0
    device: dict[str, str] | None = None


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
        self._is_current = forecast_input.has_current_objects and not forecast_input.may_be_restored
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
        live_names = self._input.live.names(ATTACHMENT) if self._input.live else ()
        stored = (csi_disk(self._input.snapshot, name) for name in self._input.snapshot.names(VOLUME))
        for disk in {*self.evidence, *filter(None, stored)}:
            by_node = self.evidence[disk]
            has_stayed = bool(by_node) and all(disk.attachment_name(node) in unreadable for node in by_node)
            for node in by_node if has_stayed else self._input.snapshot.names("Node"):
                name = disk.attachment_name(node)
                if name in unreadable:
                    by_node[node].stored = AttachmentRecord(device={})
                    by_node[node].live = AttachmentRecord(device={}) if name in live_names else None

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

    def _by_mounts(self, node: str, evidence: DiskEvidence, mounts: Sequence[DiskUse]) -> DiskLocation | None:
        older = [use for use in mounts if not self._is_newer(use)]
        has_stayed = len(older) == len(mounts) or any(use.pod for use in older)
        if has_stayed and not (evidence.stored or evidence.live):
            return None  # Kubernetes had already forgotten this mount
        # The device of an unreadable record is empty, and confirms nothing.
        is_confirmed = self._is_current and bool(evidence.live and evidence.live.device)
        records_agree = _agree(evidence.stored, evidence.live or evidence.stored)
        is_unchanged = (has_stayed or is_confirmed) and records_agree
        return DiskLocation(True, max(use.since_s for use in mounts), is_unchanged, node)

    def _by_records(self, node: str, evidence: DiskEvidence) -> DiskLocation | None:
        newer_s = [use.since_s for use in evidence.uses if self._is_newer(use)]
        if newer_s and not self._is_current:
            return DiskLocation(False, max(newer_s), False, node)
        record = evidence.live if self._input.live else evidence.stored
        if record is None:
            return None
        as_recorded = DiskLocation(False, record.created_s, _agree(evidence.stored, record), node)
        if self._is_current or node not in self._input.disks_by_node or record.device is None:
            return as_recorded
        if not self.silent_nodes:
            return as_recorded._replace(is_unchanged=False)  # it may have been detached, so the storage must be asked
        # The attacher must not ask for a disk that a silent host may have mounted: some drivers would take it away.
        return as_recorded if evidence.uses and self._input.live else None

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
