"""What the moved disks that remain open mean for their workloads."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import replace
from typing import NamedTuple

from orchestrator.core.health.lists import Object, name_of
from orchestrator.core.health.statuses import LivePod, WorkloadName
from orchestrator.core.model.applications import MovedDisk
from orchestrator.kubernetes.attachments import LONGHORN, has_attacher_finalizer, is_renewed_uid

ATTACHMENTS_PATH = "/apis/storage.k8s.io/v1/volumeattachments"


class LiveAttachment(NamedTuple):
    name: str
    volume: str
    is_attached: bool
    node: str = ""
    driver: str = ""
    has_finalizer: bool | None = True  # None if we may have added it


def read_attachment(value: Object) -> LiveAttachment:
    spec = value["spec"]
    is_attached = bool(value["status"].get("attached"))
    volume = str(spec["source"].get("persistentVolumeName"))
    driver = str(spec["attacher"])
    metadata = value["metadata"]
    is_typical = not (metadata.get("deletionTimestamp") or is_renewed_uid(str(metadata.get("uid", ""))))
    has_finalizer = has_attacher_finalizer(driver, metadata.get("finalizers", ())) if is_typical else None
    return LiveAttachment(name_of(value), volume, is_attached, str(spec["nodeName"]), driver, has_finalizer)


def still_open(
    disks: Iterable[MovedDisk], attachments: Sequence[LiveAttachment], detached: Collection[str]
) -> list[MovedDisk]:
    """Drop the disks that the storage has attached again, and the Nodes for which Kubernetes has got a record."""
    attached = {attachment.volume for attachment in attachments if attachment.is_attached}
    known = {attachment.name for attachment in attachments}.union(detached)
    remaining = []
    for moved in _with_found_records(disks, attachments):
        nodes = {node: id_ for node, id_ in moved.unrecorded.items() if moved.disk.attachment_name(node) not in known}
        if moved.stale:
            remaining.append(moved)
        elif nodes and (moved.is_shared or moved.volume not in attached):
            records = [record for record in attachments if record.volume == moved.volume]
            waiting = tuple(record.name for record in records if not record.is_attached)
            remaining.append(replace(moved, unrecorded=nodes, waiting=waiting))
    return remaining


def _with_found_records(disks: Iterable[MovedDisk], attachments: Sequence[LiveAttachment]) -> Iterator[MovedDisk]:
    """Drop the disks whose driver does not attach by its records: see `core.applications.attachments`."""
    attaching = {record.driver for record in attachments if record.has_finalizer} - {LONGHORN}
    bare = {record.driver for record in attachments if record.is_attached and record.has_finalizer is False}
    others = (bare - attaching) | {LONGHORN}
    for moved in disks:
        if not moved.is_suspected and moved.driver not in others:
            yield moved
        elif moved.driver not in others and any(record.driver == moved.driver for record in attachments):
            records = [record for record in attachments if record.volume == moved.volume]
            stale = tuple(record.node for record in records if record.is_attached)
            unrecorded = {node: "" for node in moved.unrecorded if node not in stale and moved.driver in attaching}
            yield replace(moved, stale=stale, unrecorded=unrecorded, is_suspected=False)


def pods_at_risk(moved: MovedDisk, pods: Iterable[LivePod]) -> list[LivePod]:
    return [pod for pod in pods if moved.claim in pod.claims and pod.node in moved.stale]


def with_pods(moved: MovedDisk, pods: Iterable[LivePod]) -> MovedDisk:
    """Add the pods to delete. One without a controller would not be recreated."""
    return replace(moved, pods=tuple(pod.name for pod in pods_at_risk(moved, pods) if pod.workload))


def disk_doubts(disks: Iterable[MovedDisk], pods: Sequence[LivePod]) -> dict[WorkloadName, str]:
    doubts = {}
    for moved in disks:
        for pod in pods_at_risk(moved, pods):
            if pod.workload:
                doubts[pod.workload] = f"may have mounted another disk in place of PVC {moved.claim}"
    return doubts
