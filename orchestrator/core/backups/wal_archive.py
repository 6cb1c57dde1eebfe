"""The WAL archive of `backup schedule --wal`: how far it reaches past each backup.

A history is one member's WAL between two restores or rejoins. The archive stores a history as one series of consecutive
segments, or as several if segments were lost (``templates/units/series.sh``). A backup's metadata records its base: the
segment that was open before the snapshot began.

A member that was away gets a snapshot from the leader in place of the entries that it has missed. That leaves a hole in
one segment, which ends a window. It is ordinary, and unlike a gap no fault of the archive.

This module uses only the files' names and sizes and, on a master, their modification times. In a copy, the times come
from the names of pieces and backups. Damage inside a file is found only by a replay.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from orchestrator.core.backups.catalog import ScheduledBackupMetadata, StoredBackup
from orchestrator.core.backups.wal_pieces import (
    PIECES_DIRECTORY,
    SERIES_PATTERN,
    TIME_PATTERN,
    Piece,
    parse_piece,
    unbroken_pieces,
)
from orchestrator.core.text import format_utc, printable
from orchestrator.core.timeouts import SCHEDULED_BACKUP_S
from orchestrator.core.times import parse_timestamp
from orchestrator.frozen import Frozen

ARCHIVE_DIRECTORY = "wal"
"""The archive's name in a backup directory."""
ARCHIVE_PERIOD_S = 300
"""The time between two runs of the archiver. In a large cluster, etcd purges a segment after about an hour."""
_RENEWAL_S = 4
"""Enough for the next renewal of a controller's Lease, from which a replay reads the time, and for rounding."""
_FILE = r"(?P<number>[0-9a-f]{16})-[0-9a-f]{16}\.wal"
_SEGMENT = f"{SERIES_PATTERN}/{_FILE}"
_HOLE = rf"hole {SERIES_PATTERN}/\.?hole\.{_FILE}(\.(?P<named_time>{TIME_PATTERN}))? (?P<time>[0-9]{{1,12}})"


class WalWindow(Frozen):
    """A period in which any moment can be recovered from one backup and the WAL that follows it.

    Attributes:
        backup: The name of that backup.
        from_s: The first moment after that backup, in seconds since 1970.
        until_s: When etcd last wrote to the last segment that follows without a gap. In a copy, it is the last time up
            to which the names show that every write is there.
        is_live: Whether that segment is the one to which the member still writes.
    """

    backup: str
    from_s: int
    until_s: int
    is_live: bool


class WalGap(Frozen):
    """A range of missing segments. No backup from before the gap can be replayed past it.

    Attributes:
        segment: The sequence number of the first missing or incomplete segment, in hex as in etcd's file names.
        after_s: The last moment before the gap that can be recovered, in seconds since 1970.
        history: The history that the segment belongs to. After a restore, a new history counts from 0 again.
        lacks_piece: Whether the segment was still open, and one of its pieces is missing or cut short.
    """

    segment: str
    after_s: int
    history: str = ""
    lacks_piece: bool = False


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
    pieces: dict[int, list[Piece]] = field(default_factory=dict)  # whose files have the right size
    last_counters: dict[int, int] = field(default_factory=dict)  # of each segment's last piece, whatever its size

    def add_piece(self, piece: Piece, size_bytes: int) -> None:
        number = piece.sequence
        self.newest = max(self.newest, number)
        self.last_counters[number] = max(self.last_counters.get(number, 0), piece.counter)
        if size_bytes == piece.size_bytes:
            self.pieces.setdefault(number, []).append(piece)


@dataclass(frozen=True, slots=True)
class WalArchive:
    """The contents of an archive, together with the live segments that continue it.

    Attributes:
        is_uploaded_copy: Whether it lacks the archiver's records. A history is then absent until its first upload.
        has_file_times: Whether the modification times are the master's.
    """

    histories: Mapping[str, _History]
    size_bytes: int
    is_uploaded_copy: bool = False
    has_file_times: bool = True

    def has_pieces_for(self, backup: StoredBackup) -> bool:
        base = wal_base(backup)
        history = self.histories.get(base.history) if base else None
        return history is not None and bool(history.last_counters)

    def coverage(self, backup: StoredBackup, open_at_s: Mapping[WalBase, int] | None = None) -> WalCoverage | None:
        """Return how far the WAL reaches past a backup, or None unless it is good and has recorded a valid base.

        ``open_at_s`` has a time at which a segment was still open, if a backup shows one.
        """
        base = wal_base(backup)
        if base is None:
            return None
        history = self.histories.get(base.history, _History(has_lost_end=not self.is_uploaded_copy))
        end = first = base.segment
        holes = {number for number, at_s in history.holes_s.items() if number > first or at_s >= backup.taken_at_s}
        while end in history.written_s and end not in holes:
            end += 1
        pieces = [] if end in holes else unbroken_pieces(history.pieces.get(end, ()))
        from_s = _window_start_s(backup) if self.has_file_times else int(backup.taken_at_s)
        until_s = max(from_s, _confirmed_until_s(pieces) or self._closed_until_s(base, end, open_at_s or {}))
        if end > first and self.has_file_times:
            until_s = max(until_s, history.written_s[end - 1])
        window = None
        if end > first or pieces:
            is_live = end > first and end - 1 == history.open_segment
            window = WalWindow(backup=backup.name, from_s=from_s, until_s=until_s, is_live=is_live)
        lacks_piece = history.last_counters.get(end, 0) > (pieces[-1].counter if pieces else 0)
        # The newest segment of a history is still open, and so has no file. Its absence is not a gap.
        lacks_segment = end < history.newest or history.has_lost_end
        gap = None
        if (lacks_piece or lacks_segment) and end not in holes:
            gap = WalGap(segment=f"{end:016x}", after_s=until_s, history=base.history, lacks_piece=not lacks_segment)
        return WalCoverage(window=window, gap=gap)

    def _closed_until_s(self, base: WalBase, end: int, open_at_s: Mapping[WalBase, int]) -> int:
        """Return the last time at which names show that one of the segments from the base to ``end`` was still open."""
        for number in reversed(range(base.segment, end)):
            pieces = sorted(self.histories[base.history].pieces.get(number, ()))
            if time_s := max(_confirmed_until_s(pieces), open_at_s.get(WalBase(base.history, number), 0)):
                return time_s
        return 0


class WalBase(NamedTuple):
    history: str
    segment: int


def wal_base(backup: StoredBackup) -> WalBase | None:
    """Return the segment that was open before a good backup's snapshot began, if it has recorded one."""
    metadata = backup.metadata
    if not backup.good or not isinstance(metadata, ScheduledBackupMetadata):
        return None
    base = re.fullmatch(_SEGMENT, f"{metadata.wal_series}/{metadata.wal_segment}")
    return WalBase(base["history"], int(base["number"], 16)) if base else None


def _confirmed_until_s(pieces: Sequence[Piece]) -> int:
    """Return the time up to which these pieces have every write. Only a later write marks the last one as committed."""
    return next((piece.time_s - _RENEWAL_S for piece in reversed(pieces) if piece.had_quorum), 0)


def _window_start_s(backup: StoredBackup) -> int:
    """Return the first time that `--at` accepts. A name is dated before the snapshot, and a copy much later."""
    is_original = 0 < backup.taken_at_s <= backup.modified_s <= backup.taken_at_s + SCHEDULED_BACKUP_S
    return backup.modified_s + _RENEWAL_S if is_original else int(backup.taken_at_s)


def parse_archive(lines: Sequence[str]) -> WalArchive:
    """Parse the output of `list_archive` in ``templates/host/lib/etcd/wal_archive.sh``, ignoring all other lines."""
    histories: dict[str, _History] = {}
    size_bytes = 0
    for line in lines:
        if lost := re.fullmatch(f"lost {SERIES_PATTERN}", line):
            histories.setdefault(lost["history"], _History()).has_lost_end = True
        elif hole := re.fullmatch(_HOLE, line):
            holes_s = histories.setdefault(hole["history"], _History()).holes_s
            number = int(hole["number"], 16)
            at_s = parse_timestamp(hole["named_time"] or "") or hole["time"]
            holes_s[number] = max(holes_s.get(number, 0), int(at_s))
        elif listed := re.fullmatch(r"piece (?P<name>\S+) (?P<size>[0-9]{1,18})", line):
            if piece := parse_piece(listed["name"]):
                histories.setdefault(piece.history, _History()).add_piece(piece, int(listed["size"]))
                size_bytes += int(listed["size"])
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


class ArchiveFile(NamedTuple):
    """``name`` is a path in the archive."""

    name: str
    size_bytes: int
    modified_s: int


def copied_archive(files: Iterable[ArchiveFile], positions: Mapping[str, str]) -> WalArchive:
    """Describe a copy of an archive, given its files, and the content of each series' `.next` file if it has one.

    Those files are never uploaded, so they show a copy of the whole directory. If that has no pieces, it is from before
    format 7, and only its modification times say how far it reaches.
    """
    lines = [f"next {series}/{text.partition(' ')[0]}" for series, text in positions.items()]
    has_pieces = False
    for file in files:
        directory, _, name = file.name.partition("/")
        if directory == PIECES_DIRECTORY:
            has_pieces = True
            lines.append(f"piece {file.name} {file.size_bytes}")
        elif name in ("lost", ".lost"):
            lines.append(f"lost {directory}")
        elif name.startswith(("hole.", ".hole.")):
            lines.append(f"hole {file.name} {file.modified_s}")
        else:
            lines.append(f"segment {file.name} {file.modified_s} {file.size_bytes}")
    has_file_times = bool(positions) and not has_pieces
    return replace(parse_archive(lines), is_uploaded_copy=not positions, has_file_times=has_file_times)


def uploaded_archive(uploaded: Iterable[str], local: WalArchive) -> WalArchive:
    """Describe the copy from the names that a master has uploaded. Its holes count even before they are uploaded."""
    files = []
    for path in uploaded:
        directory, _, name = path.partition("/")
        if directory == ARCHIVE_DIRECTORY:
            piece = parse_piece(name)
            files.append(ArchiveFile(name, piece.size_bytes if piece else 1, 0))
    archive = copied_archive(files, {})
    for name in archive.histories.keys() & local.histories.keys():
        archive.histories[name].holes_s.update(local.histories[name].holes_s)
    return archive


def merge_coverages(coverages: Iterable[WalCoverage]) -> tuple[tuple[WalWindow, ...], tuple[WalGap, ...]]:
    """Return the longest windows and the distinct gaps of several backups, oldest first and the live window last."""
    coverages = tuple(coverages)
    windows: dict[tuple[bool, int], WalWindow] = {}
    for window in sorted((each.window for each in coverages if each.window), key=lambda window: window.from_s):
        if not window.is_live and window.from_s == window.until_s and windows:
            continue  # a backup that is newer than the last piece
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
    if gap.lacks_piece:
        return f"gap after {format_utc(gap.after_s)}: a piece of segment {gap.segment} is missing or cut short"
    return f"gap after {format_utc(gap.after_s)}: segment {gap.segment} is missing"


def wal_coverages(backups: Iterable[StoredBackup], archive: WalArchive) -> dict[str, WalCoverage]:
    """Return how far the archive continues each good backup that has recorded its WAL segment, by file name."""
    backups = sorted(backups, key=lambda backup: backup.taken_at_s)
    open_at_s = {}
    for backup in backups:
        if backup.has_quorum and (base := wal_base(backup)):
            open_at_s[base] = int(backup.taken_at_s)
    return {backup.file: coverage for backup in backups if (coverage := archive.coverage(backup, open_at_s))}


def recoverable_until_s(backup: StoredBackup, coverage: WalCoverage | None) -> int | None:
    """Return the time up to which a backup and its WAL have every write; None if its member had no quorum since."""
    window = coverage.window if coverage else None
    if window and window.until_s > window.from_s:
        return window.until_s
    return int(backup.taken_at_s) if backup.has_quorum else None


def latest_recoverable_s(backups: Sequence[StoredBackup], archive: WalArchive) -> int | None:
    coverages = wal_coverages(backups, archive)
    times_s = (recoverable_until_s(backup, coverages.get(backup.file)) for backup in backups)
    return max(filter(None, times_s), default=None)
