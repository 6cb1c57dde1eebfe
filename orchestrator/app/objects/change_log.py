"""The writes that `changes` and `recover --undo` read, and the values from before them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.stores.age import require_identity
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.objects.wal_ancestors import with_ancestors
from orchestrator.app.replay.changes import WalWrites, infer_writes
from orchestrator.app.replay.kinds import CRD_DIRECTORY, definitions_in
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.replay.without_backup import take_present_snapshot
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import list_good_backups
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.locations import LatestScheduled, Location
from orchestrator.core.changes.actions import ActionFinder
from orchestrator.core.changes.changes import ChangeFilter, key_filter
from orchestrator.core.changes.earlier import EarlierValues, are_different_clusters, backups_for
from orchestrator.core.changes.edits import Edit, ObjectReader, find_edits
from orchestrator.core.changes.inference import LoggedWrite
from orchestrator.core.changes.reconstruction import LOST_VALUE, Past, Value, logged_values, snapshot_time_s, values_at
from orchestrator.core.changes.window import Window
from orchestrator.core.objects.resource_names import UnknownKindError, resolve_kinds
from orchestrator.core.replay.timeline import find_resource
from orchestrator.core.text import format_utc
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES, parse_key

_MAX_BACKUP_ATTEMPTS = 5
"""Each attempt copies a backup to the laptop. Two are enough, unless backups are damaged or wrongly dated."""


@dataclass(frozen=True, slots=True)
class LogRequest:
    """Where to read the writes. Without directories, the masters' WALs are read. A backup supplies earlier values."""

    wal_directories: Sequence[str] = ()
    identity: Path | None = None
    backup: SnapshotRequest | None = None


@dataclass(slots=True)
class ChangeLog:
    """The writes of a WAL, and the snapshots that have the values from before it.

    Attributes:
        backup: The first backup that was read.
        present: A fresh snapshot, which has the members' history.
        notes: What could not be read.
    """

    session: Session
    keys: KeySource
    writes: WalWrites
    notes: list[str]
    earlier: EarlierValues
    _request: LogRequest
    _search: BackupSearch
    backup: ParsedSnapshot | None = None
    present: ParsedSnapshot | None = None
    _has_asked_members: bool = field(init=False, default=False)

    @classmethod
    async def read(
        cls,
        request: LogRequest,
        kinds: str,
        keys: KeySource,
        session: Session,
        present: ParsedSnapshot | None = None,
        window: Window | None = None,
    ) -> ChangeLog:
        choices = await list_good_backups(request.backup.location, session) if request.backup else None
        named = await _read_backup(request.backup, session) if request.backup and not choices else None
        address = str(next(iter(choices or ()), request.backup.typed)) if request.backup else ""
        cluster = None if request.wal_directories else await session.cluster(needs=())
        wal = await open_wal(request.wal_directories, request.identity, session, cluster, address)
        inferring = infer_writes(await with_ancestors(wal), key_filter(kinds), session.new_spool(), window)
        writes = await session.cleanup.enter_async_context(inferring)
        if writes.log.has_encrypted_values:
            await keys.fetch()
        notes = list(filter(None, (writes.start_note, writes.gap, writes.end_note, wal.unread_note)))
        logged = {key: value for key, value in writes.earlier.items() if value}
        earlier = EarlierValues(writes.log, (writes.beginning or writes.log).first_revision, logged)
        search = BackupSearch(session, request.identity, choices, notes)
        log = cls(session, keys, writes, notes, earlier, request, search)
        if present:
            log._add_present(present)
        if named:
            log._add_backup(named)
        return log

    @property
    def backup_address(self) -> str:
        return self._request.backup.typed if self._request.backup else ""

    @property
    def reader(self) -> ObjectReader:
        return ObjectReader(read_schema(), self.keys.known.try_decrypt)

    @property
    def snapshots(self) -> list[ParsedSnapshot]:
        return list(filter(None, (self.backup, self.present)))

    async def ask_members(self) -> None:
        """Read the members' history once, if there is an inventory."""
        if self.present or self._has_asked_members or not self.session.has_inventory:
            return
        self._has_asked_members = True
        try:
            self._add_present(await take_present(self.session))
        except OrchestratorError as error:
            self.notes.append(error.message)

    async def look_for_earlier(self, edits: Iterable[Edit]) -> bool:
        """Search the members' history, and then the backups, for the values that these edits have replaced.

        Return whether anything was found. The actions must then be found again.
        """
        known = (len(self.earlier.verified), dict(self.earlier.unverified))
        lacking = sorted(filter(self.earlier.lacks_verification, edits), key=lambda edit: edit.revision)
        if lacking:
            await self.ask_members()
        while True:
            writes = [edit.write for edit in lacking if edit.write.key not in self.earlier.verified]
            backup = await self._search.read_next(writes) if writes else None
            if backup is None:
                break
            if not self._add_backup(backup):
                self._search.drop_last()
        return known != (len(self.earlier.verified), self.earlier.unverified)

    async def any_snapshot(self) -> ParsedSnapshot | None:
        """Return a snapshot for the objects that the WAL does not write, such as old CRDs."""
        if not self.snapshots and self._request.backup:
            self._add_backup(await _read_backup(self._request.backup, self.session))
        return self.present or self.backup

    async def values_at(self, revision: int) -> dict[bytes, Value]:
        """Return the objects that are known to have existed at a revision."""
        log = self.writes.log
        decrypt = self.keys.known.try_decrypt
        base = await self.any_snapshot()
        stored = values_at(Past(base, log, self.writes.prefix, decrypt), revision) if base else {}
        logged = {key: value for key, value in logged_values(log, revision, decrypt).items() if value != LOST_VALUE}
        values: dict[bytes, Value | None] = {**stored, **self.writes.earlier, **self.earlier.verified, **logged}
        if self.present:  # its history is exact, whereas the WAL's writes are inferred
            values |= {key: value for key, value in stored.items() if value}
        return {key: value for key, value in values.items() if value is not None}

    def _add_present(self, present: ParsedSnapshot) -> None:
        self.present = present
        self.earlier.add(present, "the members' history")

    def _add_backup(self, backup: Backup) -> bool:
        """Return False if the backup is from another cluster or history, so an older backup is worth trying."""
        if are_different_clusters([*self.snapshots, backup.snapshot], self.writes.prefix, self.reader):
            self.notes.append(f"{backup.origin}, was not used: it is from another cluster")
            return False
        self.backup = self.backup or backup.snapshot
        return self.earlier.add(backup.snapshot, backup.origin)

    async def find_actions(self, wanted: ChangeFilter, first: int) -> ActionFinder:
        edits = await self.edits_from(first)
        with interruptible():
            return ActionFinder(wanted, first).add_all(edits)

    async def edits_from(self, first: int) -> Iterable[Edit]:
        log = self.writes.log
        earlier = self.earlier.for_attribution()
        if any(map(encryption_key_name, earlier.values())):
            await self.keys.fetch()
        edits = find_edits(log.writes(), self.writes.prefix, self.reader, earlier, first)
        return self.earlier.complete(edits, self.reader)

    async def resolve_kinds(self, text: str) -> tuple[str, ...]:
        """Resolve kinds by the CRDs in the WAL and the snapshots. Raises UsageError."""
        seen = {parse_key(self.writes.prefix, write.key).resource for write in self.writes.log.writes()}
        if not all(find_resource(word, {*seen, *BUILT_IN_RESOURCES}) for word in text.split(",")):
            await self.ask_members()
            await self.any_snapshot()
        try:
            return resolve_kinds(text, seen, self._definitions)
        except UnknownKindError as error:
            if not self.snapshots:
                error.message += "; for a CRD that is older than the WAL, add -i or --snapshot"
            raise

    def _definitions(self) -> list[Any]:
        values = {key: value for key, value in self.writes.earlier.items() if CRD_DIRECTORY in key}
        for write in self.writes.log.writes():
            if CRD_DIRECTORY in write.key and write.value:
                values[write.key] = write.value
        logged = filter(None, (self.reader.read(value, key) for key, value in values.items()))
        stored = (found for snapshot in self.snapshots for found in definitions_in(snapshot, self.keys.known))
        return list({definition["metadata"]["name"]: definition for definition in (*stored, *logged)}.values())


async def take_present(session: Session) -> ParsedSnapshot:
    return open_snapshot(await take_present_snapshot(await session.cluster(needs=()), session.new_spool()))


class Backup(NamedTuple):
    """``origin`` describes the file and its date."""

    snapshot: ParsedSnapshot
    origin: str


async def _read_backup(request: SnapshotRequest, session: Session, taken_at_s: float | None = None) -> Backup:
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
            while self._attempts < _MAX_BACKUP_ATTEMPTS and (location := self._choose(write, choices)):
                self._attempts += 1
                stored = choices[location]
                try:
                    if stored.file.endswith(".age"):  # before the download
                        require_identity(self.identity, str(location))
                    request = SnapshotRequest(location, self.identity)
                    backup = await _read_backup(request, self.session, stored.taken_at_s)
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
