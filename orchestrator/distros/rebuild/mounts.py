"""What a static pod mounts from its host, and which of that is configuration."""

import posixpath
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from orchestrator.core.backups.path_rules import BALANCER_DIRECTORIES, is_named_like_configuration, is_never_saved
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.distros.pod import HostPath, Pod, parse_pod

_SPECIAL_TYPES = ("Socket", "CharDevice", "BlockDevice")
_DATA_PLACES = ("/var/", "/mnt/", "/data/")


@dataclass(frozen=True, slots=True)
class Mount:
    """``type`` is that of the hostPath volume, and is empty for a `subPath` within it."""

    path: str
    type: str
    is_configuration: bool


def host_mounts(pod: Pod) -> Iterator[Mount]:
    """Yield the volumes that a container uses. kubelet ignores the others (pkg/kubelet/volumemanager/populator)."""
    for volume in pod.host_paths:
        if not volume.path.startswith("/"):
            continue
        path = posixpath.normpath(volume.path)
        if volume.sub_path:
            yield Mount(path, volume.type, False)
            part = posixpath.normpath(f"{path}/{volume.sub_path}")
            yield Mount(part, "", _is_configuration(part, volume, pod))
        else:
            yield Mount(path, volume.type, _is_configuration(path, volume, pod))


def evaluate_mounts(pods: Iterable[StaticPod]) -> dict[str, bool]:
    """Return whether each path that the pods mount is configuration for one of them. A balancer's always is."""
    parsed = [parse_pod(pod.text, pod.path) for pod in pods if pod.text]
    mounts = [*host_mounts(pod) for pod in parsed]
    configuration = {mount.path for mount in mounts if mount.is_configuration}
    evaluated = {path: path in configuration for path in sorted(mount.path for mount in mounts)}
    return evaluated | dict.fromkeys(BALANCER_DIRECTORIES, True)


def _is_configuration(path: str, volume: HostPath, pod: Pod) -> bool:
    if is_never_saved(path) or volume.type in _SPECIAL_TYPES:
        return False
    if volume.type.startswith("File"):
        return True
    if pod.component:  # its flags tell which files it reads, and the rest may be etcd's data
        return False
    if is_named_like_configuration(path) or is_named_like_configuration(volume.mount_path):
        return True
    # A pod that backs up data mounts it read-only too.
    return volume.is_read_only and not f"{path}/".startswith(_DATA_PLACES)
