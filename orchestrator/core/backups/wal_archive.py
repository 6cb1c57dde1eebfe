"""The WAL archive of `backup schedule --wal`: how far it reaches past each backup, and the state of the archiver.

A history is one member's WAL between two restores or rejoins. The archive stores a history as one series of consecutive
segments, or as several if segments were lost (``templates/units/series.sh``). A backup's metadata records its base: the
segment that was open before the snapshot began.

This module uses only file names and modification times. Damage inside a segment is found only by a replay.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from orchestrator.core.backups.catalog import ScheduledBackupMetadata, StoredBackup
from orchestrator.core.text import format_duration, format_size, format_utc, printable, to_int
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.frozen import Frozen

ARCHIVE_DIRECTORY = "wal"
"""The archive's name in a backup directory."""
ARCHIVE_PERIOD_S = 300
"""The time between two runs of the archiver. In a large cluster, etcd purges a segment after about an hour."""
_OVERDUE_S = 6 * ARCHIVE_PERIOD_S
"""The archiver is overdue after this long without a success.

That is long enough for a restore or a reboot, and short enough to act before a large cluster purges a segment.
"""
_SERIES = r"(?P<history>[0-9]{6}-[0-9]{8}t[0-9]{6}z)-[0-9a-f]{16}"
_SEGMENT = rf"{_SERIES}/(?P<number>[0-9a-f]{{16}})-[0-9a-f]{{16}}\.wal"


class WalWindow(Frozen):
    """A period in which any moment can be recovered from one backup and the WAL that follows it.

    Attributes:
        backup: The name of that backup.
        from_s: When the backup was taken, in seconds since 1970.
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

    def coverage(self, backup: str, taken_at_s: int, series: str, segment: str) -> WalCoverage | None:
        """Return how far the WAL reaches past a backup, or None if ``series`` and ``segment`` are not a valid base."""
        base = re.fullmatch(_SEGMENT, f"{series}/{segment}")
        if not base:
            return None
        history = self.histories.get(base["history"], _History(has_lost_end=not self.is_uploaded_copy))
        end = first = int(base["number"], 16)
        while end in history.written_s:
            end += 1
        until_s = max(taken_at_s, history.written_s[end - 1]) if end > first else taken_at_s
        is_live = end > first and end - 1 == history.open_segment
        window = WalWindow(backup=backup, from_s=taken_at_s, until_s=until_s, is_live=is_live) if end > first else None
        # The newest segment of a history is still open and so not archived. Its absence is not a gap.
        has_gap = end < history.newest or history.has_lost_end
        gap = WalGap(segment=f"{end:016x}", after_s=until_s, history=base["history"]) if has_gap else None
        return WalCoverage(window=window, gap=gap)


def parse_archive(lines: Sequence[str]) -> WalArchive:
    """Parse the output of `list_archive` in ``templates/host/lib/etcd/wal_archive.sh``, ignoring all other lines."""
    histories: dict[str, _History] = {}
    size_bytes = 0
    for line in lines:
        if lost := re.fullmatch(f"lost {_SERIES}", line):
            histories.setdefault(lost["history"], _History()).has_lost_end = True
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


class WalStatus(Frozen):
    """The status of the WAL archive on one master.

    Attributes:
        windows: The periods that can be recovered from this master's backups, oldest first and the live one last.
        gaps: The gaps that follow any of this master's backups.
        size_bytes: The size of the archived segments.
        good_at_s: When the archiver last stored all closed segments, in seconds since 1970, or null if it never has.
        last: How the archiver's newest run ended: `good`, `failed REASON` or `skipped REASON`.
        failure: Why segments are not being archived, or an empty string if the archiver works.
    """

    windows: tuple[WalWindow, ...]
    gaps: tuple[WalGap, ...]
    size_bytes: int
    good_at_s: int | None
    last: str
    failure: str

    @property
    def has_problem(self) -> bool:
        """Whether the archive has a gap or the archiver does not work."""
        return bool(self.gaps or self.failure)

    @property
    def summary(self) -> str:
        texts = [describe_window(window) for window in self.windows]
        if not any(window.is_live for window in self.windows):
            texts.append("the live WAL does not continue any backup of this master yet")
        return "; ".join((*texts, f"{format_size(self.size_bytes)} archived"))


def read_wal_status(text: str, cluster: str | None = None) -> WalStatus | None:
    """Parse the fact `wal_archivers`, which has one section for each cluster that archives its WAL on the host.

    Return the status for ``cluster``, or for the first one if that is None. Return None if there is no such archiver.
    """
    for section in re.split(r"^cluster ", text, flags=re.MULTILINE)[1:]:
        name, *lines = section.split("\n")
        if cluster in (None, name):
            return _read_section(name, lines)
    return None


def _read_section(cluster: str, lines: list[str]) -> WalStatus:
    archive, values = parse_archive(lines), dict(line.partition(" ")[::2] for line in lines)
    coverages = (_base_coverage(archive, cluster, line.split()[1:]) for line in lines if line.startswith("base "))
    windows, gaps = merge_coverages(coverage for coverage in coverages if coverage)
    last, good_at_s = printable(values.get("last", "").partition(" ")[2][:300]), to_int(values.get("good", ""), None)
    idle_s = to_int(values.get("clock", "")) - max(good_at_s or 0, to_int(values.get("installed", "")))
    failure = ""
    if last.startswith("failed"):
        failure = f"the archiver {last}"
    elif "service" in values:  # a killed run cannot record its own failure
        failure = f"the archiver failed; see journalctl -u orchestrator-wal-{printable(cluster)}.service"
    elif "timer" not in values:
        failure = "the archiver's timer is not running"
    elif idle_s > _OVERDUE_S:
        failure = f"the archiver has not succeeded for {format_duration(idle_s)}"
    elif good_at_s and good_at_s > to_int(values.get("clock", "")) + MAX_CLOCK_AHEAD_S:
        failure = "the archiver's last success is dated in the future"
    return WalStatus(
        windows=windows, gaps=gaps, size_bytes=archive.size_bytes, good_at_s=good_at_s, last=last, failure=failure
    )


def _base_coverage(archive: WalArchive, cluster: str, words: list[str]) -> WalCoverage | None:
    """Return the coverage for a line of `recorded_bases`, or None if the line is not for a backup of this cluster."""
    try:
        backup, series, segment = words
        taken_at = datetime.strptime(f"{backup.removeprefix(f'{cluster}-')}+0000", "%Y%m%dt%H%M%Sz%z")
    except ValueError:
        return None
    return archive.coverage(backup, int(taken_at.timestamp()), series, segment)


def wal_coverages(backups: Iterable[StoredBackup], archive: WalArchive) -> dict[str, WalCoverage]:
    """Return how far the archive continues each good backup that has recorded its WAL segment, by file name."""
    coverages = {}
    for backup in backups:
        metadata = backup.metadata
        if not backup.good or not isinstance(metadata, ScheduledBackupMetadata):
            continue
        if coverage := archive.coverage(backup.name, int(backup.taken_at_s), metadata.wal_series, metadata.wal_segment):
            coverages[backup.file] = coverage
    return coverages
