"""The WAL archive of `backup schedule --wal`: how far it reaches past each backup.

A history is one member's WAL between two restores or rejoins. The archive stores a history as one series of consecutive
segments, or as several if segments were lost (``templates/units/series.sh``). A backup's metadata records its base: the
segment that was open before the snapshot began.

A member that was away gets a snapshot from the leader in place of the entries that it has missed. That leaves a hole in
one segment, which ends a window. It is ordinary, and unlike a gap no fault of the archive.

This module uses only file names and modification times. Damage inside a segment is found only by a replay.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.backups.catalog import ScheduledBackupMetadata, StoredBackup
from orchestrator.core.text import format_utc, printable
from orchestrator.core.timeouts import SCHEDULED_BACKUP_S
from orchestrator.frozen import Frozen

ARCHIVE_DIRECTORY = "wal"
"""The archive's name in a backup directory."""
ARCHIVE_PERIOD_S = 300
"""The time between two runs of the archiver. In a large cluster, etcd purges a segment after about an hour."""
_RENEWAL_S = 4
"""Enough for the next renewal of a controller's Lease, from which a replay reads the time, and for rounding."""
_SERIES = r"(?P<history>[0-9]{6}-[0-9]{8}t[0-9]{6}z)-[0-9a-f]{16}"
_FILE = r"(?P<number>[0-9a-f]{16})-[0-9a-f]{16}\.wal"
_SEGMENT = f"{_SERIES}/{_FILE}"


class WalWindow(Frozen):
    """A period in which any moment can be recovered from one backup and the WAL that follows it.

    Attributes:
        backup: The name of that backup.
        from_s: The first moment after that backup, in seconds since 1970.
        until_s: When etcd last wrote to the last segment that follows without a gap.
        is_live: Whether that segment is the one to which the member still writes.
    """

    backup: str
    from_s: int
    until_s: int
    is_live: bool


class WalGap(Frozen):
    """A range of missing segments. No backup from before the gap can be replayed past it.

    Attributes:
        segment: The sequence number of the first missing segment, in hex as in etcd's file names.
        after_s: The last moment before the gap that can be recovered, in seconds since 1970.
        history: The history that the segment belongs to. After a restore, a new history counts from 0 again.
    """

    segment: str
    after_s: int
    history: str = ""


class WalCoverage(Frozen):
    """How far the WAL reaches past one backup.

    Attributes:
        window: The period that can be recovered, or null if the backup's first segment is missing.
        gap: The gap that ends the period, or null if the WAL is unbroken up to the end of the archive.
    """

    window: WalWindow | None
    gap: WalGap | None


@dataclass(slots=True)
class _History:
    """What is known of one history. Segments are identified by their sequence numbers."""

    written_s: dict[int, int] = field(default_factory=dict)
    holes_s: dict[int, int] = field(default_factory=dict)  # when the member last skipped entries in a segment
    newest: int = -1  # the highest number that is known to have existed
    open_segment: int | None = None
    has_lost_end: bool = False  # etcd purged the segments that could show how this history continued


@dataclass(frozen=True, slots=True)
class WalArchive:
    """The contents of an archive, together with the live segments that continue it.

    Attributes:
        is_uploaded_copy: Whether it has only closed segments. A history is then absent until its first one closes.
    """

    histories: Mapping[str, _History]
    size_bytes: int
    is_uploaded_copy: bool = False

    def coverage(self, backup: StoredBackup) -> WalCoverage | None:
        """Return how far the WAL reaches past a backup, or None unless it is good and has recorded a valid base."""
        metadata = backup.metadata
        if not backup.good or not isinstance(metadata, ScheduledBackupMetadata):
            return None
        base = re.fullmatch(_SEGMENT, f"{metadata.wal_series}/{metadata.wal_segment}")
        if not base:
            return None
        history = self.histories.get(base["history"], _History(has_lost_end=not self.is_uploaded_copy))
        end = first = int(base["number"], 16)
        holes = {number for number, at_s in history.holes_s.items() if number > first or at_s >= backup.taken_at_s}
        while end in history.written_s and end not in holes:
            end += 1
        from_s = _window_start_s(backup)
        until_s = max(from_s, history.written_s[end - 1]) if end > first else from_s
        is_live = end > first and end - 1 == history.open_segment
        window = WalWindow(backup=backup.name, from_s=from_s, until_s=until_s, is_live=is_live) if end > first else None
        # The newest segment of a history is still open and so not archived. Its absence is not a gap.
        has_gap = (end < history.newest or history.has_lost_end) and end not in holes
        gap = WalGap(segment=f"{end:016x}", after_s=until_s, history=base["history"]) if has_gap else None
        return WalCoverage(window=window, gap=gap)


def _window_start_s(backup: StoredBackup) -> int:
    """Return the first time that `--at` accepts. A name is dated before the snapshot, and a copy much later."""
    is_original = 0 < backup.taken_at_s <= backup.modified_s <= backup.taken_at_s + SCHEDULED_BACKUP_S
    return backup.modified_s + _RENEWAL_S if is_original else int(backup.taken_at_s)


def parse_archive(lines: Sequence[str]) -> WalArchive:
    """Parse the output of `list_archive` in ``templates/host/lib/etcd/wal_archive.sh``, ignoring all other lines."""
    histories: dict[str, _History] = {}
    size_bytes = 0
    for line in lines:
        if lost := re.fullmatch(f"lost {_SERIES}", line):
            histories.setdefault(lost["history"], _History()).has_lost_end = True
        elif hole := re.fullmatch(rf"hole {_SERIES}/\.hole\.{_FILE} (?P<time>[0-9]{{1,12}})", line):
            holes_s = histories.setdefault(hole["history"], _History()).holes_s
            number = int(hole["number"], 16)
            holes_s[number] = max(holes_s.get(number, 0), int(hole["time"]))
        elif match := (
            re.fullmatch(rf"segment {_SEGMENT}\.gz(\.age)? (?P<time>[0-9]{{1,12}}) (?P<size>[1-9][0-9]{{0,17}})", line)
            or re.fullmatch(rf"live {_SEGMENT} (?P<time>[0-9]{{1,12}})", line)
            or re.fullmatch(f"next {_SEGMENT}", line)
        ):
            history, number = histories.setdefault(match["history"], _History()), int(match["number"], 16)
            history.newest = max(history.newest, number)
            if not line.startswith("next"):
                history.written_s[number] = int(match["time"])
            if line.startswith("live"):
                history.open_segment = max(history.open_segment or 0, number)
                history.has_lost_end = False  # a rollback has restored this history
            size_bytes += int(match.groupdict().get("size", 0))
    return WalArchive(histories, size_bytes)


def merge_coverages(coverages: Iterable[WalCoverage]) -> tuple[tuple[WalWindow, ...], tuple[WalGap, ...]]:
    """Return the longest windows and the distinct gaps of several backups, oldest first and the live window last."""
    coverages = tuple(coverages)
    windows: dict[tuple[bool, int], WalWindow] = {}
    for window in sorted((each.window for each in coverages if each.window), key=lambda window: window.from_s):
        windows.setdefault((window.is_live, 0 if window.is_live else window.until_s), window)
    gaps: dict[tuple[str, str], WalGap] = {}
    for gap in sorted((each.gap for each in coverages if each.gap), key=lambda gap: gap.after_s):
        gaps.setdefault((gap.history, gap.segment), gap)
    return tuple(windows[key] for key in sorted(windows)), tuple(gaps.values())


def describe_window(window: WalWindow) -> str:
    """Describe a window, as in `recoverable from TIME (BACKUP) to TIME, with the live WAL`."""
    start = f"{format_utc(window.from_s)} ({printable(window.backup)})"
    return f"recoverable from {start} to {format_utc(window.until_s)}{', with the live WAL' if window.is_live else ''}"


def describe_gap(gap: WalGap) -> str:
    return f"gap after {format_utc(gap.after_s)}: segment {gap.segment} is missing"


def wal_coverages(backups: Iterable[StoredBackup], archive: WalArchive) -> dict[str, WalCoverage]:
    """Return how far the archive continues each good backup that has recorded its WAL segment, by file name."""
    return {backup.file: coverage for backup in backups if (coverage := archive.coverage(backup))}
