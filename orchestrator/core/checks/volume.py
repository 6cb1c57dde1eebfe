"""Checks of a master's disks: whether the location of etcd's data is certain, and whether there is enough space.

The data volume is the directory on the host that contains etcd's data.
"""

import posixpath
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping

from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import Disk, HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import shell_line
from orchestrator.etcd.snapshot import SnapshotFacts

WAL_SEGMENT_BYTES = 64_000_000
WAL_BYTES = 2 * WAL_SEGMENT_BYTES
"""The disk space for a new member's WAL.

etcd preallocates one segment during the restore and another when it starts (etcd 3.5, server/storage/wal).
"""


def check_data_volume(host: Host, facts: HostFacts, method: RestoreMethod) -> Iterator[Finding]:
    """Block if the location of etcd's data is uncertain, or if the data cannot be moved aside safely.

    Source: the agent vendor's page "Backup and restore of etcd database", "Addendum: locating etcd data volume".
    """
    etcd = facts.member.config
    if etcd is None:
        return
    remedy = "find out which is right, and set `paths.data` for this host in the inventory"
    if (
        (facts.member.other_data or method.strategy == "aided")
        and facts.member.other_data != etcd.data
        and not host.paths.data
    ):
        yield block(
            Check.DATA_VOLUME,
            host.name,
            f"etcd's data volume is {etcd.data} in the manifest, but "
            f"{facts.member.other_source} says {facts.member.other_data or 'nothing'}",
            remedy,
        )
    will_be_created = method.joining == host.name and facts.volume.parent_disk is not None
    if facts.volume.data_disk is None and not will_be_created:
        yield block(Check.DATA_VOLUME, host.name, f"the data volume {etcd.data} does not exist", "mount the volume")
    other_paths = [path for path in facts.volume.members_on_disk if path != etcd.member_path]
    if other_paths and etcd.member_path not in facts.volume.members_on_disk:
        what = f"etcd's data is in {other_paths[0]}, not in {etcd.member_path}"
        if host.paths.data or etcd.seeks_member or method.strategy == "aided":
            yield block(Check.DATA_VOLUME, host.name, what, remedy)
        else:  # etcd's own settings name the path, so the other one may remain from a restore into a subdirectory
            remedy += f"; if etcd's next start does use {etcd.member_path}: --override data-volume"
            yield block(Check.DATA_VOLUME, host.name, what, remedy, can_override=True)
    # If a member runs but its data volume is empty, a path from the inventory is probably wrong. A path from etcd's
    # own settings is still right: the data was deleted while etcd ran, and etcd will use that path at its next start.
    is_misnamed = host.paths.data and facts.member.live and not facts.volume.members_on_disk
    if facts.volume.open_member and not host.paths.data:
        what = f"etcd's current data is in {facts.volume.open_member}, not in {etcd.member_path}"
        remedy = "move it back with the commands that `check` prints, so that a rollback returns to it"
        yield block(Check.DATA_UNUSED, host.name, what, remedy)
    elif facts.volume.is_unused or is_misnamed:
        what = f"its member responds, but does not use {etcd.member_path}: a restore would replace the wrong data"
        remedy = "correct `paths.data`; if etcd's next start does use this directory: --override data-unused"
        yield block(Check.DATA_UNUSED, host.name, what, remedy, can_override=True)
    if facts.volume.member_links:
        what = f"{facts.volume.member_links[0]} is a symbolic link: its target cannot be kept"
        yield block(Check.DATA_VOLUME, host.name, what, "stop etcd, and replace the link by the files")
    if facts.volume.mounts_within:
        what = f"{facts.volume.mounts_within[0]} is a mount point of its own: it cannot be set aside by a rename"
        yield block(Check.MOUNT_POINT, host.name, what, "stop etcd, unmount it, and move its files to the volume")
    yield from _check_wal_dir(host, etcd, method)
    yield from _check_next_start(host, etcd, facts, method)


def _check_next_start(host: Host, etcd: EtcdConfig, facts: HostFacts, method: RestoreMethod) -> Iterator[Finding]:
    """Block if an action is scheduled for etcd's next start, or if etcd's certificates cannot be read.

    The files `restore.db` and `command` in the data volume tell the agent to act at that start.
    """
    # A restore that takes over an unfinished run renames that run's restore.db, so the file is no obstacle.
    for name in ("command",) if method.takes_over else ("restore.db", "command"):
        if name in facts.volume.data_entries:
            yield block(
                Check.ARMED,
                host.name,
                f"{etcd.data}/{name} exists: somebody has scheduled an action for the next start of etcd",
                f"find out who did, then move the file: {shell_line(('mv', f'{etcd.data}/{name}', '/root/'))}",
            )
    if facts.member.missing_certificates:
        yield block(
            Check.CERTIFICATES,
            host.name,
            f"cannot read etcd's certificates: {', '.join(facts.member.missing_certificates)}",
            "set `paths.certificates` for this host in the inventory",
        )


def _check_wal_dir(host: Host, etcd: EtcdConfig, method: RestoreMethod) -> Iterator[Finding]:
    """Block if etcd has a separate WAL directory that the restore cannot handle.

    The directory must not overlap the data. With the aided strategy there must be no such directory at all, because the
    agent might leave the old WAL in place.
    """
    if etcd.wal_dir and method.strategy == "aided":
        what = f"etcd's WAL is outside its data, in {etcd.wal_dir}: an old WAL would corrupt the restored data"
        remedy = "remove --wal-dir from the manifest and move the WAL to the volume, or use `restore --strategy manual`"
        yield block(Check.WAL_DIR, host.name, what, remedy)
    elif etcd.wal_dir == posixpath.dirname(etcd.member_path) or etcd.wal_dir.startswith(f"{etcd.member_path}/"):
        what = f"etcd's WAL is inside its data directory, in {etcd.wal_dir}: the two cannot be separated"
        yield block(
            Check.WAL_DIR, host.name, what, "stop etcd, move the WAL to another directory, and set --wal-dir to it"
        )


def sum_by_filesystem(requirements: Iterable[tuple[Disk, str, int]]) -> Iterator[tuple[Disk, str, int]]:
    """Add up ``(disk, path, bytes)`` requirements by filesystem, and add a safety margin.

    Yield one such tuple for each filesystem, with the path of the first requirement on that filesystem.
    """
    first_by_device: dict[str, tuple[Disk, str]] = {}
    bytes_by_device: Counter[str] = Counter()
    for disk, path, needed in requirements:
        first_by_device.setdefault(disk.device, (disk, path))
        bytes_by_device[disk.device] += needed
    for device, (disk, path) in first_by_device.items():
        yield disk, path, add_margin(bytes_by_device[device])


def add_margin(size_bytes: int) -> int:
    return size_bytes * 11 // 10


def space_for_copy(facts: HostFacts, size_bytes: int) -> int:
    """Return the free space that a copy in the state directory needs. A running etcd must fit its next WAL segment."""
    disks = filter(None, (facts.volume.data_disk, facts.volume.wal_disk))
    state_disk = facts.machine.state_disk
    is_shared = state_disk is not None and state_disk.device in {disk.device for disk in disks}
    return size_bytes + WAL_SEGMENT_BYTES if is_shared and facts.member.live else size_bytes


def has_room_for_snapshot(facts: HostFacts, members: Iterable[HostFacts]) -> bool:
    # Any member with a quorum may be the source, and their databases differ in size after a defragmentation.
    size_bytes = max((other.volume.database_bytes for other in members if other.member.has_quorum), default=0)
    disk = facts.machine.state_disk
    return disk is None or disk.free_bytes >= space_for_copy(facts, size_bytes)


def check_safety_snapshot(peers: Collection[HostFacts]) -> Iterator[Finding]:
    for facts in peers:
        if not has_room_for_snapshot(facts, peers):
            what = "it will get no safety snapshot, which would leave no room for etcd's WAL"
            yield warn(Check.DISK, facts.host, what, "free some space there")


def check_disk_space(host: Host, facts: HostFacts, snapshot: SnapshotFacts, method: RestoreMethod) -> Iterator[Finding]:
    """Block if a disk lacks the free space or inodes for a restore.

    Space is needed for the uploaded snapshot, the restored database and the WAL, which may have its own disk. The
    upload also needs a buffer, which is deleted before the database and the WAL are written. The aided strategy needs
    another copy of the snapshot and a copy of the old data, whereas the manual strategy only renames the old data. If
    there is a quorum, any master may also have to store the safety snapshot, which saves the current data before the
    restore.
    """
    if facts.volume.data_disk is None or facts.member.config is None:
        return  # other checks report both cases
    if facts.machine.state_disk is None:
        yield unchecked(Check.DISK, host.name, f"the free space under {host.paths.state}: df failed", "run df there")
        return
    data_bytes, state_bytes = snapshot.size_bytes, snapshot.size_bytes + (16 << 20)
    state_bytes += facts.volume.database_bytes if facts.member.has_quorum else 0
    data_bytes += snapshot.size_bytes + facts.volume.data_bytes if method.strategy == "aided" else 0
    requirements = (
        (facts.machine.state_disk, host.paths.state, state_bytes),
        (facts.volume.data_disk, facts.member.config.data, data_bytes),
        (
            facts.volume.wal_disk or facts.volume.data_disk,
            facts.member.config.wal_dir or facts.member.config.data,
            WAL_BYTES,
        ),
    )
    for disk, path, needed in sum_by_filesystem(requirements):
        if disk is facts.machine.state_disk:
            needed = max(needed, add_margin(state_bytes + snapshot.size_bytes))
        if disk.free_bytes < needed:
            yield block(
                Check.DISK,
                host.name,
                f"the disk under {path} has {disk.free_bytes >> 20} MiB free; {needed >> 20} MiB are needed",
                "free some space, or set `paths.state` to a larger disk",
            )
    yield from _check_image_gc(
        host, facts, {disk.device: needed for disk, _, needed in sum_by_filesystem(requirements)}
    )
    if facts.volume.free_inodes is not None and facts.volume.free_inodes < 1000:
        yield block(
            Check.DISK, host.name, f"only {facts.volume.free_inodes} inodes are free", "delete unneeded files there"
        )


def _check_image_gc(host: Host, facts: HostFacts, needed: Mapping[str, int]) -> Iterator[Finding]:
    """Warn if kubelet may delete the control plane's images, which are unused while their pods are stopped.

    Source: Kubernetes, pkg/kubelet/images/image_gc_manager.go.

    ``needed`` has the number of bytes that the restore will write, by device.
    """
    disk, threshold = facts.machine.image_disk, facts.machine.image_gc_percent
    if disk is None or not disk.total_bytes or threshold >= 100 or not any(pod.component for pod in facts.pods):
        return
    percent = 100 - 100 * (disk.free_bytes - needed.get(disk.device, 0)) // disk.total_bytes
    if percent >= threshold:
        what = (
            f"the disk of its images will be {min(percent, 100)} % full; from {threshold} % on, kubelet deletes unused "
            "images, including those of the stopped control plane"
        )
        yield warn(Check.IMAGE_GC, host.name, what, "free some space, or make sure that this host can pull them again")
