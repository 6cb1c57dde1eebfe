"""Choose the backup that a replay starts from: the newest one that is older than the point.

Metadata cannot always tell. A scheduled backup records no revision, a backup is dated before its snapshot begins, and
only the WAL knows when an object was deleted. So a backup may be tried, and then give way to an older one.

A backup whose data was rolled back leads only to the points before that rollback.
"""

import math
from collections.abc import Iterable, Sequence

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, newest_good_backup
from orchestrator.core.backups.rollbacks import Rollback, rollback_of
from orchestrator.core.replay.point import AtEnd, AtRevision, AtTime, Point
from orchestrator.errors import NextStep


class BaseChoice:
    """The state of the search for a base. ``chosen`` stays None if the operator specified the file."""

    def __init__(self, point: Point, rollbacks: Sequence[Rollback] = ()) -> None:
        self.chosen: StoredBackup | None = None
        self._point = point
        self._backups: tuple[StoredBackup, ...] = ()
        self._latest_s = math.inf
        self._rollbacks = rollbacks
        self._point_s: float | None = None  # unknown for a revision or a deletion, until the WAL is searched
        if isinstance(point, AtTime):
            self._point_s = point.moment.timestamp()
        elif isinstance(point, AtEnd):
            self._point_s = math.inf

    @property
    def rollback(self) -> Rollback | None:
        """The rollback that has discarded the chosen backup's data."""
        return rollback_of(self.chosen, self._rollbacks) if self.chosen else None

    def pick(
        self, backups: Iterable[StoredBackup], cluster: str, location: str, list_command: NextStep, now_s: float
    ) -> StoredBackup:
        """Like ``newest_good_backup``. If all are too new, return the newest, whose replay will explain the refusal."""
        if isinstance(self._point, AtTime) and self._point.moment.timestamp() < now_s:
            self._latest_s = min(self._latest_s, self._point.moment.timestamp())
        self._backups = tuple(backup for backup in backups if not backup.metadata or backup.metadata.cluster == cluster)
        candidates = [backup for backup in self._backups if self._may_precede_point(backup)]
        self.chosen = newest_good_backup(
            candidates if self.has_candidate else self._backups, cluster, location, list_command, now_s
        )
        return self.chosen

    def rule_out_chosen(self) -> None:
        if self.chosen:
            self._latest_s = min(self._latest_s, math.nextafter(self.chosen.taken_at_s, -math.inf))

    def narrow(self, passed_s: float | None) -> None:
        """Rule out the backups after the time by which the point had passed, or all if no WAL has the point.

        The oldest backup is still tried, because the clock that dated the backups may be ahead.
        """
        oldest_s = min(backup.taken_at_s for backup in self._backups if backup.good)
        self._latest_s = -math.inf if passed_s is None else min(self._latest_s, max(passed_s, oldest_s))
        if passed_s != math.inf:
            self._point_s = passed_s

    @property
    def has_candidate(self) -> bool:
        return any(backup.good and self._may_precede_point(backup) for backup in self._backups)

    def _may_precede_point(self, backup: StoredBackup) -> bool:
        rollback = rollback_of(backup, self._rollbacks)
        if rollback and self._point_s and self._point_s > rollback.until_s:
            return False
        revision = backup.metadata.snapshot.revision if isinstance(backup.metadata, BackupMetadata) else 0
        is_past_revision = isinstance(self._point, AtRevision) and revision > self._point.revision
        return backup.taken_at_s <= self._latest_s and not is_past_revision
