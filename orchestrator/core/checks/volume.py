"""Checks of the disks: is it certain where the data is, and is there enough free space."""

from __future__ import annotations

import posixpath
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from orchestrator.core.checks.options import Method
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import Disk, HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import shell_line

if TYPE_CHECKING:
    from orchestrator.etcd.snapshot import SnapshotFacts

# etcd preallocates one segment at restore and the next at start (etcd 3.5, server/storage/wal).
WAL_BYTES = 2 * 64_000_000


def data_volume(host: Host, view: HostFacts, method: Method) -> Iterator[Finding]:
    """Blocks if the data's path is uncertain (vendor's page, "Addendum: locating etcd data volume")."""
    etcd = view.member.config
    if etcd is None:
        return
    remedy = "find out which is right, and set `paths.data` for this host in the inventory"
    if (
        (view.member.other_data or method.strategy == "aided")
        and view.member.other_data != etcd.data
        and not host.paths.data
    ):
        yield block(
            "data-volume",
            host.name,
            f"etcd's data volume is {etcd.data} in the manifest, but "
            f"{view.member.other_source} says {view.member.other_data or 'nothing'}",
            remedy,
        )
    if view.volume.data_disk is None:
        yield block("data-volume", host.name, f"the data volume {etcd.data} does not exist", "mount the volume")
    strangers = [path for path in view.volume.members_on_disk if path != etcd.member_path]
    if strangers and etcd.member_path not in view.volume.members_on_disk:
        yield block("data-volume", host.name, f"etcd's data is in {strangers[0]}, not in {etcd.member_path}", remedy)
    # If etcd's own settings name an empty folder, its data was deleted while it ran: its next start does use that one.
    is_misnamed = host.paths.data and view.member.live and not view.volume.members_on_disk
    if view.volume.is_unused or is_misnamed:
        what = f"its member answers, but does not run on {etcd.member_path}: a restore would replace other data"
        remedy = "correct `paths.data`; if etcd's next start does use this folder: --override data-unused"
        yield block("data-unused", host.name, what, remedy, can_override=True)
    if view.volume.member_links:
        what = f"{view.volume.member_links[0]} is a symbolic link: its target cannot be kept"
        yield block("data-volume", host.name, what, "stop etcd, and replace the link by the files")
    if view.volume.mounts_within:
        what = f"{view.volume.mounts_within[0]} is a mount point of its own: it cannot be set aside by a rename"
        yield block("mount-point", host.name, what, "stop etcd, unmount it, and move its files to the volume")
    yield from _log_apart(host, etcd, method)
    yield from _armed(host, etcd, view, method)


def _armed(host: Host, etcd: EtcdConfig, view: HostFacts, method: Method) -> Iterator[Finding]:
    """Blocks if a file would make etcd's next start do something, or if etcd's certificates cannot be read."""
    for name in ("command",) if method.takes_over else ("restore.db", "command"):  # a take-over renames restore.db
        if name in view.volume.data_entries:
            yield block(
                "armed",
                host.name,
                f"{etcd.data}/{name} exists: somebody has scheduled an action for the next start of etcd",
                f"find out who did, then move the file: {shell_line(('mv', f'{etcd.data}/{name}', '/root/'))}",
            )
    if view.member.missing_certificates:
        yield block(
            "certificates",
            host.name,
            f"cannot read etcd's certificates: {', '.join(view.member.missing_certificates)}",
            "set `paths.certificates` for this host in the inventory",
        )


def _log_apart(host: Host, etcd: EtcdConfig, method: Method) -> Iterator[Finding]:
    """Blocks if a log outside the member's folder cannot be moved separately. The vendor's agent may not move it."""
    if etcd.wal_dir and method.strategy == "aided":
        what = f"etcd's log is outside its data, in {etcd.wal_dir}: an old log with restored data destroys the data"
        remedy = "remove --wal-dir from the manifest and move the log to the volume, or restore with --strategy manual"
        yield block("wal-dir", host.name, what, remedy)
    elif etcd.wal_dir == posixpath.dirname(etcd.member_path) or etcd.wal_dir.startswith(f"{etcd.member_path}/"):
        what = f"etcd's log is among its data, in {etcd.wal_dir}: the two cannot be told apart"
        yield block("wal-dir", host.name, what, "stop etcd, move the log to another folder, and set --wal-dir to it")


def by_disk(wanted: Iterable[tuple[Disk, str, int]]) -> Iterator[tuple[Disk, str, int]]:
    """The bytes needed on each filesystem, plus a tenth, with the first path that is on it."""
    first: dict[str, tuple[Disk, str]] = {}
    sums: Counter[str] = Counter()
    for disk, path, needed in wanted:
        first.setdefault(disk.device, (disk, path))
        sums[disk.device] += needed
    for device, (disk, path) in first.items():
        yield disk, path, with_a_tenth(sums[device])


def with_a_tenth(size_bytes: int) -> int:
    return size_bytes * 11 // 10


def room(host: Host, view: HostFacts, snapshot: SnapshotFacts, method: Method) -> Iterator[Finding]:
    """Blocks if a disk lacks free space or inodes.

    Needed are the pushed file, the parts of it that a transfer buffers meanwhile (deleted before the rest is
    written), the restored database, and its log, which may be on its own disk. If the vendor's agent restores, add
    the scheduled file and a copy of the old data; the manual strategy only renames the old data. With a quorum, any
    master may get the safety snapshot.
    """
    if view.volume.data_disk is None or view.member.config is None:
        return  # each has a blocker of its own
    if view.machine.state_disk is None:
        yield unchecked("disk", host.name, f"the free space under {host.paths.state}: df failed", "run df there")
        return
    data_bytes, state_bytes = snapshot.size_bytes, snapshot.size_bytes + (16 << 20)
    state_bytes += view.volume.database_bytes if view.member.has_quorum else 0
    data_bytes += snapshot.size_bytes + view.volume.data_bytes if method.strategy == "aided" else 0
    wanted = (
        (view.machine.state_disk, host.paths.state, state_bytes),
        (view.volume.data_disk, view.member.config.data, data_bytes),
        (
            view.volume.wal_disk or view.volume.data_disk,
            view.member.config.wal_dir or view.member.config.data,
            WAL_BYTES,
        ),
    )
    for disk, path, needed in by_disk(wanted):
        if disk is view.machine.state_disk:
            needed = max(needed, with_a_tenth(state_bytes + snapshot.size_bytes))
        if disk.free_bytes < needed:
            yield block(
                "disk",
                host.name,
                f"the disk under {path} has {disk.free_bytes >> 20} MiB free; {needed >> 20} MiB are needed",
                "free some space, or set `paths.state` to a larger disk",
            )
    yield from _image_collection(host, view, {disk.device: needed for disk, _, needed in by_disk(wanted)})
    if view.volume.free_inodes is not None and view.volume.free_inodes < 1000:
        yield block("disk", host.name, f"only {view.volume.free_inodes} inodes are free", "delete unneeded files there")


def _image_collection(host: Host, view: HostFacts, needed: Mapping[str, int]) -> Iterator[Finding]:
    """Warn if kubelet may delete the control plane's images, which are unused while their pods are stopped.

    Source: Kubernetes, pkg/kubelet/images/image_gc_manager.go.
    """
    disk, threshold = view.machine.image_disk, view.machine.image_gc_percent
    if disk is None or not disk.total_bytes or threshold >= 100 or not any(pod.part for pod in view.pods):
        return
    percent = 100 - 100 * (disk.free_bytes - needed.get(disk.device, 0)) // disk.total_bytes
    if percent >= threshold:
        what = (
            f"the disk of its images will be {min(percent, 100)} % full; from {threshold} % on, kubelet deletes unused "
            "images, including those of the stopped control plane"
        )
        yield warn("image-gc", host.name, what, "free some space, or make sure that this host can pull them again")
