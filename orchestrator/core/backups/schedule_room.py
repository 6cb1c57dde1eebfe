"""Whether the masters' disks have room for all the backups that a schedule would keep."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from orchestrator.core.backups.schedules import DEFAULT_KEEP, FREE_DISK_PERCENT, ScheduleSettings
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.model.finding import Finding, block, unchecked, warn
from orchestrator.core.text import format_size, pluralize, to_int
from orchestrator.core.times import DAY_S
from orchestrator.errors import NextStep, suggest_retry

_WAL_SEGMENT_BYTES = 64 << 20
_ARCHIVER_RESERVE_BYTES = 1 << 30


@dataclass(frozen=True, slots=True)
class BackupDisk:
    """The filesystem of one master's backup directory.

    Attributes:
        stored_bytes: The size of the cluster's backups that are there already.
        backup_bytes: The size of one backup.
        stored_count: The number of backups that are there already.
    """

    device: str
    total_bytes: int
    free_bytes: int
    stored_bytes: int
    backup_bytes: int
    stored_count: int = 0

    @property
    def reserve_bytes(self) -> int:
        return self.total_bytes * FREE_DISK_PERCENT // 100

    @property
    def is_share(self) -> bool:
        return ":/" in self.device or self.device.startswith("//")

    def is_short_of_room(self, *, with_wal: bool) -> bool:
        """Return whether the next job would make room. Like ``templates/units/room.sh``, it looks one period ahead."""
        free_bytes = self.free_bytes - 2 * self.backup_bytes  # the job's own backup, and that of the following job
        if not with_wal:
            return free_bytes < self.reserve_bytes
        archiver_bytes = 2 * self.backup_bytes + _ARCHIVER_RESERVE_BYTES
        return free_bytes - _WAL_SEGMENT_BYTES < max(self.reserve_bytes, archiver_bytes)


def estimate_backup_bytes(hosts: Collection[HostFacts]) -> int:
    """Return the size of the largest member's snapshot: a new member's is still small, and one without data has none.

    etcd grows its file in steps of 16 MiB, so the file of a small cluster is several times as large as its snapshot.
    """
    reported = [facts.member.live.snapshot_bytes for facts in hosts if facts.member.live]
    return max(reported, default=0) or max(facts.volume.database_bytes for facts in hosts)


def read_disk(output: str, backup_bytes: int) -> BackupDisk | None:
    """Parse the output of ``templates/host/observe/backup_disk.sh``. Return None if a size is unknown."""
    facts = parse_facts(output)
    sizes_kib = [to_int(word) for word in facts.get("sizes", "").split()]
    if len(sizes_kib) != 3 or not sizes_kib[0] or not backup_bytes:
        return None
    total_kib, _, free_kib = sizes_kib
    stored = [to_int(size) for size in facts.get("backups", "").split()]
    device = facts.get("device", "").strip()
    return BackupDisk(device, total_kib * 1024, free_kib * 1024, sum(stored), backup_bytes, len(stored))


def retained_count(settings: ScheduleSettings) -> int | None:
    """Return how many backups a master ends up with, or None if the settings show no limit."""
    limits = []
    if settings.keep:
        limits.append(settings.keep)
    if settings.keep_days:
        limits.append(settings.keep_days * DAY_S // settings.period_s)
    return min(limits, default=None)


def check_room(
    installed: ScheduleSettings | None, wanted: ScheduleSettings, disks: Mapping[str, BackupDisk | None]
) -> Iterator[Finding]:
    """Block a retention that would leave too little of a disk free. The WAL archive is not estimated.

    It is only a warning if the installed schedule needs as much, or if a few backups fit on a disk that was nearly full
    before. A refusal would then leave the cluster with no backups, or without their renewal.
    """
    count = retained_count(wanted) or DEFAULT_KEEP
    for host, disk in disks.items():
        if disk is None:
            yield unchecked(Check.SCHEDULE_ROOM, host, f"whether {wanted.directory} has room for the backups", "")
            continue
        needed_bytes = count * _bytes_per_turn(disk, disks)
        left_bytes = disk.free_bytes + disk.stored_bytes - needed_bytes
        if needed_bytes <= disk.stored_bytes or left_bytes >= disk.reserve_bytes:
            continue
        backups = f"{pluralize(count, 'backup')} of {format_size(disk.backup_bytes)}"
        what = (
            f"{backups} would leave under {FREE_DISK_PERCENT}% free in {wanted.directory}, "
            f"which has {format_size(disk.free_bytes)} of {format_size(disk.total_bytes)} free"
        )
        remedy = "keep fewer, or choose another --folder"
        was_nearly_full = disk.free_bytes < disk.reserve_bytes
        if _is_no_growth(installed, wanted) or (count <= DEFAULT_KEEP and was_nearly_full and left_bytes > 0):
            yield warn(Check.SCHEDULE_ROOM, host, what, remedy)
        else:
            remedy += f"; to install it anyway: --override {Check.SCHEDULE_ROOM}"
            yield block(Check.SCHEDULE_ROOM, host, what, remedy, can_override=True)


def suggest_fewer(disks: Mapping[str, BackupDisk | None]) -> NextStep | None:
    """Return the command with as many backups as fit, unless that would delete some that exist."""
    counts = []
    for disk in filter(None, disks.values()):
        if disk.free_bytes < disk.reserve_bytes:
            return None
        counts.append((disk.free_bytes + disk.stored_bytes - disk.reserve_bytes) // _bytes_per_turn(disk, disks))
    count = min(counts, default=0) * 9 // 10  # the disk and the database keep changing
    return suggest_retry(keep=str(count)) if count else None


def _bytes_per_turn(disk: BackupDisk, disks: Mapping[str, BackupDisk | None]) -> int:
    """Return the size of one backup of each master that writes to this disk."""
    if not disk.is_share:
        return disk.backup_bytes
    return sum(other.backup_bytes for other in disks.values() if other and other.device == disk.device)


def _is_no_growth(installed: ScheduleSettings | None, wanted: ScheduleSettings) -> bool:
    if installed is None or installed.directory != wanted.directory:
        return False
    # Before format 6, the same command without `--keep` has installed its default beside `--keep-days`.
    if installed.keep == DEFAULT_KEEP and installed.keep_days and wanted.keep is None:
        installed = replace(installed, keep=None)
    return (retained_count(wanted) or 0) <= (retained_count(installed) or 0)
