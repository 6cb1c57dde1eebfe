"""Evaluate a copy of the backups by its files alone, as on the day when nothing else is left.

A file's name and size are all that is checked. Only a restore or `verify` reads the content, which needs the key.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from orchestrator.core.backups.archive_choice import ALL_HOSTS, ArchiveName
from orchestrator.core.backups.catalog import (
    StoredBackup,
    from_different_clusters,
    newer_faulty_backups,
    newest_good_backup,
)
from orchestrator.core.backups.schedule_status import age_at
from orchestrator.core.backups.wal_archive import (
    ARCHIVE_PERIOD_S,
    WalArchive,
    WalCoverage,
    describe_gap,
    recoverable_until_s,
    wal_coverages,
)
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.text import format_duration, format_utc, join_names
from orchestrator.errors import OrchestratorError, suggest_command

_MAX_LAG_S = 3 * ARCHIVE_PERIOD_S
"""Each master may miss two uploads. docs/monitoring/alerts.yml has the same limit."""


@dataclass(frozen=True, slots=True)
class AgeLimits:
    warn_after_s: int
    critical_after_s: int


@dataclass(frozen=True)
class BackupCopy:
    """One cluster's files in a location.

    Attributes:
        latest: The backup that a restore chooses.
        secrets: The newest secrets archive of each host.
    """

    latest: StoredBackup
    backups: Sequence[StoredBackup]
    archive: WalArchive
    secrets: Sequence[ArchiveName]
    now_s: int

    @property
    def age_s(self) -> int:
        return max(0, self.now_s - int(self.latest.taken_at_s))

    @cached_property
    def coverages(self) -> dict[str, WalCoverage]:
        return wal_coverages(self.backups, self.archive)

    @cached_property
    def newest_by_host(self) -> dict[str, StoredBackup]:
        dated = sorted(self.backups, key=lambda backup: backup.taken_at_s)
        return {backup.metadata.host: backup for backup in dated if backup.good and backup.metadata}

    def reach_s(self, backup: StoredBackup) -> int:
        return recoverable_until_s(backup, self.coverages.get(backup.file)) or 0

    @cached_property
    def until_s(self) -> int | None:
        """The last moment that the copy can recover; None if no member is known to have had a quorum."""
        return max(self.reach_s(backup) for backup in self.backups if backup.good) or None

    @property
    def has_pieces(self) -> bool:
        """Whether new pieces are to be expected. A new history has none at first, so those of any backup count."""
        if not self.latest.has_wal_base:  # the schedule has lost `--wal`, or this backup was taken by hand
            return any(self._has_later_pieces(backup) for backup in self.newest_by_host.values())
        return any(self.archive.has_pieces_for(backup) for backup in self.backups)

    def _has_later_pieces(self, backup: StoredBackup) -> bool:
        return self.archive.has_pieces_for(backup) and self.reach_s(backup) > self.latest.taken_at_s


def choose_latest(place: str, backups: Sequence[StoredBackup], now_s: int) -> StoredBackup | Problem:
    """Return the backup that a restore from this location chooses, or why there is none."""
    steps = (suggest_command("backup list", place),)
    good = [backup for backup in backups if backup.good]
    clusters = sorted({backup.metadata.cluster for backup in good if backup.metadata})
    if not clusters:
        return Problem(Level.CRITICAL, "", f"there is no good backup in {place}", steps)
    if len(clusters) > 1:
        what = f"{place} has backups of {join_names(clusters)}; give each cluster a location of its own"
        return Problem(Level.UNKNOWN, "", what, steps)
    try:
        return newest_good_backup(backups, clusters[0], place, steps[0], now_s)
    except OrchestratorError as refusal:
        newest = max(good, key=lambda backup: backup.taken_at_s)
        is_shared = any(from_different_clusters(backup.metadata, newest.metadata) for backup in good)
        return Problem(Level.UNKNOWN if is_shared else Level.CRITICAL, "", refusal.message, steps)


def evaluate_copy(place: str, copy: BackupCopy, limits: AgeLimits) -> tuple[Problem, ...]:
    """Return the problems, the most severe first. Only the masters can show why files are missing."""
    problems = [*_check_backups(place, copy, limits), *_check_wal(copy), *_check_secrets(copy)]
    return tuple(sorted(problems, key=lambda problem: -problem.level))


def _check_backups(place: str, copy: BackupCopy, limits: AgeLimits) -> Iterator[Problem]:
    steps = (suggest_command("backup list", place),)
    age = f"the newest good backup is {format_duration(copy.age_s)} old"
    if copy.age_s > limits.critical_after_s:
        what = f"{age}, and --critical-after is {format_duration(limits.critical_after_s)}"
        yield Problem(Level.CRITICAL, "", what, steps)
    elif copy.age_s > limits.warn_after_s:
        yield Problem(Level.WARNING, "", f"{age}, and --warn-after is {format_duration(limits.warn_after_s)}", steps)
    for backup in newer_faulty_backups(copy.backups, copy.latest):
        if backup.metadata:  # the metadata is uploaded last
            yield Problem(Level.WARNING, "", f"a newer backup is not good: {backup.file}: {backup.fault}", steps)
    if not copy.latest.has_quorum:
        yield Problem(Level.WARNING, "", f"{copy.latest.name} was taken without a quorum, and may lack writes", steps)


def _check_wal(copy: BackupCopy) -> Iterator[Problem]:
    """Report a gap as a mere note if another master's WAL reaches further."""
    for host, backup in copy.newest_by_host.items():
        coverage = copy.coverages.get(backup.file)
        if coverage and coverage.gap:
            is_covered = copy.reach_s(backup) < (copy.until_s or 0)
            yield Problem(
                Level.OK if is_covered else Level.WARNING, host, f"its WAL has a {describe_gap(coverage.gap)}"
            )
    if not copy.has_pieces or copy.until_s is None:
        return
    lag_s = age_at(copy.until_s, copy.now_s)
    if lag_s is None:
        yield Problem(
            Level.WARNING, "", f"the WAL is dated in the future, {format_utc(copy.until_s)}; check the clocks"
        )
    elif lag_s > _MAX_LAG_S:
        # A copy of the whole directory is made at its owner's own pace.
        level = Level.WARNING if copy.archive.is_uploaded_copy else Level.OK
        what = f"the copy lacks the last {format_duration(lag_s)}; `backup status` with the inventory shows why"
        yield Problem(level, "", what)


def _check_secrets(copy: BackupCopy) -> Iterator[Problem]:
    hosts = {archive.host for archive in copy.secrets}
    if not hosts or ALL_HOSTS in hosts:
        return
    if lacking := sorted(_hosts_since(copy.newest_by_host.values(), copy.secrets) - hosts):
        yield Problem(Level.WARNING, "", f"there is no secrets archive of {join_names(lacking)}")


def _hosts_since(backups: Iterable[StoredBackup], secrets: Sequence[ArchiveName]) -> set[str]:
    """Leave out the masters that were retired before the first archive was saved."""
    since_s = min(archive.saved_s for archive in secrets)
    return {backup.metadata.host for backup in backups if backup.metadata and backup.taken_at_s >= since_s}
