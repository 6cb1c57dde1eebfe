"""The CSI volumes on a host, from kubelet's files and the mount table (`templates/host/lib/facts/disk_facts.sh`)."""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from pydantic_core import from_json

from orchestrator.kubernetes.attachments import CsiDisk

_RECORD = re.compile(r"^([0-9]{1,12}) (/pods/([0-9a-f-]+)/\S+|/plugins/\S+) (.{1,4096})$", re.MULTILINE)
# Ceph RBD mounts a staged disk below `globalmount`.
_FILESYSTEM = re.compile(r"(/(?:pods|plugins)(?:/[^/\s]+){4})/(?:global)?mount(?:/\S+)?$", re.MULTILINE)
_STAGED_DEVICE = re.compile(r"/volumeDevices/staging/([^/\s]+)")
_DEVICE = re.compile(r"/volumeDevices/([^/\s]+)/dev/([0-9a-f-]+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class DiskUse:
    """One of kubelet's directories for a disk: that of a pod, or the one in which the disk is staged.

    Attributes:
        volume: The PV's name, if the record has it.
        pod: The pod's UID, if there is one.
        since_s: When kubelet created the directory.
    """

    disk: CsiDisk
    volume: str | None
    pod: str | None
    since_s: int
    is_mounted: bool


def parse_disk_uses(facts: Mapping[str, str]) -> list[DiskUse] | None:
    """Return None if the host has not reported its disks."""
    if "disks" not in facts or (facts["disks"].strip() and "disk_mounts" not in facts):
        return None
    mounted = set(_FILESYSTEM.findall(facts.get("disk_mounts", "")))
    pod_by_device = dict(_DEVICE.findall(facts.get("disk_mounts", "")))
    devices = {*pod_by_device, *_STAGED_DEVICE.findall(facts.get("disk_mounts", ""))}
    uses = []
    for time, directory, pod, text in _RECORD.findall(facts["disks"]):
        with suppress(ValueError, KeyError, TypeError):  # a power cut can leave a damaged record
            record = from_json(text)
            disk = CsiDisk(str(record["driverName"]), str(record["volumeHandle"]))
            volume = str(record.get("specVolID", "")) or None
            is_mounted = directory in mounted or volume in devices
            if record.get("volumeLifecycleMode") != "Ephemeral":
                uses.append(DiskUse(disk, volume, pod or pod_by_device.get(volume), int(time), is_mounted))
    return uses
