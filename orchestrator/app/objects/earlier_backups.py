"""Fetch the backups that may have the values from before certain writes."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from orchestrator.adapters.stores.age import require_identity
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import list_good_backups
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.locations import LatestScheduled, Location
from orchestrator.core.changes.earlier import backups_for
from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.changes.reconstruction import snapshot_time_s
from orchestrator.core.text import format_utc
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import ParsedSnapshot

_MAX_ATTEMPTS = 5
"""Each attempt copies a backup to the laptop. Two are enough, unless backups are damaged or wrongly dated."""


class Backup(NamedTuple):
    """``origin`` describes the file and its date."""

    snapshot: ParsedSnapshot
    origin: str


async def read_backup(request: SnapshotRequest, session: Session, taken_at_s: float | None = None) -> Backup:
    source = await load_snapshot(request, session)
    snapshot = open_snapshot(source.path, allow_unhashed=True)
    time_s = taken_at_s or snapshot_time_s(snapshot)
    moment = format_utc(int(time_s)) if time_s else f"revision {snapshot.facts.revision}"
    return Backup(snapshot, f"{source.address}, taken at {moment}")


@dataclass(slots=True)
class BackupSearch:
    """A search among ``choices`` or, if that is None, the scheduled backups. Errors are added to ``notes``."""

    session: Session
    identity: Path | None
    choices: dict[Location, StoredBackup] | None
    notes: list[str]
    _revisions: dict[str, int] = field(default_factory=dict)
    _attempts: int = 0
    _last: Location | None = None

    async def read_next(self, writes: Iterable[LoggedWrite]) -> Backup | None:
        """Return an unread backup for the first of these writes that a backup covers."""
        choices = await self._list()
        for write in writes:
            while self._attempts < _MAX_ATTEMPTS and (location := self._choose(write, choices)):
                self._attempts += 1
                stored = choices[location]
                try:
                    if stored.file.endswith(".age"):  # before the download
                        require_identity(self.identity, str(location))
                    request = SnapshotRequest(location, self.identity)
                    backup = await read_backup(request, self.session, stored.taken_at_s)
                except OrchestratorError as error:
                    self.notes.append(f"could not read a backup: {error.message}")
                    del choices[location]
                else:
                    self._revisions[stored.name] = backup.snapshot.facts.revision
                    self._last = location
                    return backup
        return None

    def drop_last(self) -> None:
        """Forget the last backup that was read, because its revision is not comparable with the WAL's revisions."""
        if self.choices and self._last:
            del self.choices[self._last]

    def _choose(self, write: LoggedWrite, choices: dict[Location, StoredBackup]) -> Location | None:
        for backup in backups_for(write, choices.values(), self._revisions):
            if backup.name not in self._revisions:
                return next(location for location, stored in choices.items() if stored is backup)
        return None

    async def _list(self) -> dict[Location, StoredBackup]:
        if self.choices is None:
            self.choices = {}
            try:
                if self.session.has_inventory:
                    self.choices = await list_good_backups(LatestScheduled(), self.session)
            except OrchestratorError as error:
                self.notes.append(f"could not read the scheduled backups: {error.message}")
        return self.choices
