"""Volumes that were attached to another Node, or detached, since the snapshot.

Kubernetes does not query the storage for attachments. When the controller starts, it trusts the Nodes'
`volumesAttached` and the VolumeAttachments. It immediately detaches a volume that no pod needs, unless the Node's
`volumesInUse` lists it. So a VolumeAttachment is always written together with these two lists.

Source: kubernetes/kubernetes pkg/controller/volume/attachdetach (populateActualStateOfWorld, and the reconciler).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from hashlib import sha256

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.applications.writes import WRITTEN_KINDS
from orchestrator.core.model.applications import EffectKind, ProtectiveWrite, WriteKind
from orchestrator.core.text import join_names
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline
from orchestrator.kubernetes.volumes import read_volume

ATTACHMENT = "VolumeAttachment"
_CSI_PREFIX = "kubernetes.io/csi/"
Attachments = dict[str, Outline]
"""By name, which identifies one volume on one Node."""


def attachment_harms(forecast_input: ForecastInput, others: Iterable[Harm]) -> Iterator[Harm]:
    """``others`` are the harms whose writes add the newer Nodes and volumes."""
    writes = [write for harm in others for write in harm.writes]
    carried = {(WRITTEN_KINDS[write.kind], write.name): write for write in writes if write.is_from_live}
    stored = _by_volume(forecast_input.snapshot)
    live = _by_volume(forecast_input.live) if forecast_input.live else stored
    for volume in {*stored, *live}:
        if forecast_input.is_deleted(VOLUME, volume):
            continue  # its disk is reported as missing
        if harm := _moved_disk_harm(forecast_input, volume, stored.get(volume, {}), live.get(volume, {}), carried):
            yield harm
    if not forecast_input.has_current_objects:
        yield from _mounted_elsewhere_harms(forecast_input, live)


def _by_volume(store: OutlineStore) -> dict[str, Attachments]:
    attachments: dict[str, Attachments] = defaultdict(dict)
    for name, attachment in store.items(ATTACHMENT):
        if volume := attachment.spec.source.persistentVolumeName:
            attachments[volume][name] = attachment
    return attachments


def _moved_disk_harm(
    forecast_input: ForecastInput,
    volume: str,
    stored: Attachments,
    live: Attachments,
    carried: Mapping[tuple[str, str], ProtectiveWrite],
) -> Harm | None:
    newer = {name: one for name, one in live.items() if not _is_same(stored.get(name), one)}
    ended = {name: one for name, one in stored.items() if forecast_input.is_deleted(ATTACHMENT, name)}
    if newer:
        what = f"is attached to {_nodes(newer)}, which the snapshot does not record; its pod may fail to mount it"
    elif ended:
        what = f"was detached from {_nodes(ended)}, but will be recorded as attached; its pod may fail to mount it"
    else:
        return None
    harm = Harm(EffectKind.DISK_MOVED, f"volume {volume}", what)
    writes: list[ProtectiveWrite] = []
    for name, attachment in newer.items():
        assert forecast_input.live is not None
        node = attachment.spec.nodeName
        disk = _disk_name(forecast_input.live, name, attachment)
        needed = [(VOLUME, volume), ("Node", node)]
        is_complete = all(key in carried or forecast_input.snapshot.get(*key) for key in needed)
        if disk is None or not is_complete:
            return harm
        writes += [carried[key] for key in needed if key in carried]
        writes.append(ProtectiveWrite(kind=WriteKind.KEEP_ATTACHMENT, name=name, argument=volume, is_from_live=True))
        writes.append(ProtectiveWrite(kind=WriteKind.MARK_ATTACHED, name=node, argument=disk))
    for name, attachment in ended.items():
        node = attachment.spec.nodeName
        disk = _disk_name(forecast_input.snapshot, name, attachment)
        writes.append(ProtectiveWrite(kind=WriteKind.REMOVE_ATTACHMENT, name=name, argument=volume))
        if disk and forecast_input.snapshot.get("Node", node) and ("Node", node) not in carried:
            writes.append(ProtectiveWrite(kind=WriteKind.MARK_DETACHED, name=node, argument=disk))
    return Harm(harm.kind, harm.subject, what, tuple(writes))


def _is_same(stored: Outline | None, live_object: Outline) -> bool:
    # A volume that was reattached to the same Node may have a different device path.
    return stored is not None and stored.status.attachmentMetadata == live_object.status.attachmentMetadata


def _nodes(attachments: Attachments) -> str:
    return join_names(sorted(attachment.spec.nodeName for attachment in attachments.values()))


def _disk_name(store: OutlineStore, name: str, attachment: Outline) -> str | None:
    """Return what a Node's status calls the disk: `kubernetes.io/csi/DRIVER^HANDLE`."""
    with suppress(ObjectError):
        volume = read_volume(store.value(VOLUME, attachment.spec.source.persistentVolumeName))
        if volume.driver == attachment.spec.attacher:
            return f"{_CSI_PREFIX}{volume.driver}^{volume.handle}"
    # An in-tree volume that a CSI driver serves has a translated handle. The attachment's name is a hash of that.
    node = store.get("Node", attachment.spec.nodeName)
    for attached in node.status.volumesAttached if node else ():
        driver, _, handle = attached.name.removeprefix(_CSI_PREFIX).partition("^")
        if name == "csi-" + sha256(f"{handle}{driver}{attachment.spec.nodeName}".encode()).hexdigest():
            return str(attached.name)
    return None


def _mounted_elsewhere_harms(forecast_input: ForecastInput, recorded: Mapping[str, Attachments]) -> Iterator[Harm]:
    """Find the volumes that a host mounts, although the VolumeAttachments list only other Nodes."""
    for node, pods in forecast_input.pods_by_node.items():
        mounted = {volume for pod in pods for volume in pod.volumes}
        for volume in mounted & recorded.keys():
            if all(attachment.spec.nodeName != node for attachment in recorded[volume].values()):
                what = f"is mounted on {node}, which the snapshot does not record; its pod may fail to mount it"
                yield Harm(EffectKind.DISK_MOVED, f"volume {volume}", what)
