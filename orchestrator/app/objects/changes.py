"""What was done to a cluster: the `changes` command, and the objects for `recover --undo`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from orchestrator.adapters.config.yaml import write_yaml
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.replay.changes import WalWrites, infer_writes
from orchestrator.app.replay.kinds import CRD_DIRECTORY, definitions_in
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.replay.without_backup import take_present_snapshot, write_objects
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.objects.resource_names import UnknownKindError, resolve_kinds
from orchestrator.core.replay.actions import HELM_WAIT_S, Action, ActionFinder, listed_edits
from orchestrator.core.replay.changes import ChangeFilter, ChangeVerb, key_filter, list_changes
from orchestrator.core.replay.edits import Edit, ObjectReader, earlier_values, find_edits
from orchestrator.core.replay.reconstruction import Past, Value, logged_values, values_at
from orchestrator.core.replay.timeline import find_resource
from orchestrator.core.replay.undo import RevisionRange, Undo, plan_undo
from orchestrator.core.report.actions import ActionFormat
from orchestrator.core.report.changes import ChangesResult, changes_document
from orchestrator.core.text import format_utc
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, UsageError
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import BUILT_IN_RESOURCES, ObjectKey, parse_key

_HISTORY_S = 900.0
"""The members keep earlier values for 5 to 10 minutes. For an older write, a snapshot of them is not worth taking."""


@dataclass(frozen=True, slots=True)
class LogRequest:
    """Where to read the writes. Without directories, the masters' WALs are read. A backup supplies earlier values."""

    wal_directories: Sequence[Path] = ()
    identity: Path | None = None
    backup: SnapshotRequest | None = None


@dataclass(slots=True)
class _Log:
    """The writes of a WAL, and the snapshots that have the values from before it.

    Attributes:
        present: A fresh snapshot, which has the members' history.
        notes: What could not be read.
    """

    session: Session
    keys: KeySource
    writes: WalWrites
    notes: list[str]
    backup: ParsedSnapshot | None
    backup_address: str
    present: ParsedSnapshot | None
    _has_asked_members: bool = field(init=False, default=False)

    @classmethod
    async def read(
        cls,
        request: LogRequest,
        kinds: str,
        keys: KeySource,
        session: Session,
        present: ParsedSnapshot | None = None,
        since_s: float | None = None,
    ) -> _Log:
        source = await load_snapshot(request.backup, session) if request.backup else None
        backup = open_snapshot(source.path, allow_unhashed=True) if source else None
        address = source.address if source else ""
        cluster = None if request.wal_directories else await session.cluster(needs=())
        wal = await open_wal(request.wal_directories, request.identity, session.reporter, cluster, address)
        inferring = infer_writes(wal, key_filter(kinds), session.new_spool(), since_s)
        writes = await session.cleanup.enter_async_context(inferring)
        if writes.log.has_encrypted_values:
            await keys.fetch()
        notes = list(filter(None, (writes.start_note, writes.gap, writes.end_note, wal.unread_note)))
        return cls(session, keys, writes, notes, backup, address, present)

    @property
    def reader(self) -> ObjectReader:
        return ObjectReader(read_schema(), self.keys.known.try_decrypt)

    @property
    def snapshots(self) -> list[ParsedSnapshot]:
        return list(filter(None, (self.backup, self.present)))

    async def ask_members(self) -> bool:
        """Read the members' history once, if there is an inventory. Return whether this call has read it."""
        if self.present or self._has_asked_members or not self.session.has_inventory:
            return False
        self._has_asked_members = True
        try:
            self.present = await _take_present(self.session)
        except OrchestratorError as error:
            self.notes.append(error.message)
        return self.present is not None

    async def find_actions(self, wanted: ChangeFilter, first: int) -> ActionFinder:
        log = self.writes.log
        earlier = {**self.writes.earlier, **earlier_values(log, self.snapshots)}
        if any(map(encryption_key_name, earlier.values())):
            await self.keys.fetch()
        with interruptible():
            edits = find_edits(log.writes(), self.writes.prefix, self.reader, earlier, first)
            return ActionFinder(wanted, first).add_all(edits)

    async def resolve_kinds(self, text: str) -> tuple[str, ...]:
        """Resolve kinds by the CRDs in the WAL and the snapshots. Raises UsageError."""
        seen = {parse_key(self.writes.prefix, write.key).resource for write in self.writes.log.writes()}
        if not all(find_resource(word, {*seen, *BUILT_IN_RESOURCES}) for word in text.split(",")):
            await self.ask_members()
        try:
            return resolve_kinds(text, seen, self._definitions)
        except UnknownKindError as error:
            if not self.snapshots:
                error.message += "; a CRD from before the WAL is known only with -i or --snapshot"
            raise

    def _definitions(self) -> list[Any]:
        values = {
            write.key: write.value for write in self.writes.log.writes() if CRD_DIRECTORY in write.key and write.value
        }
        logged = filter(None, (self.reader.read(value, key) for key, value in values.items()))
        stored = (found for snapshot in self.snapshots for found in definitions_in(snapshot, self.keys.known))
        return list({definition["metadata"]["name"]: definition for definition in (*stored, *logged)}.values())


async def _take_present(session: Session) -> ParsedSnapshot:
    return open_snapshot(await take_present_snapshot(await session.cluster(needs=()), session.new_spool()))


@dataclass(frozen=True, slots=True)
class ChangesRequest:
    """The changes to list.

    Attributes:
        kinds: As typed. They become the resources of ``wanted`` once the cluster's kinds are known.
        lists_writes: Whether to print a row for every write, instead of the actions.
        as_json: JSON has both.
    """

    source: LogRequest
    wanted: ChangeFilter
    kinds: str = ""
    encryption_config: str | None = None
    lists_writes: bool = False
    shows_diffs: bool = False
    show_secrets: bool = False
    as_json: bool = False


async def find_changes(request: ChangesRequest, session: Session) -> ChangesResult:
    keys = await KeySource.open(request.encryption_config, session)
    wanted = request.wanted
    # Only the whole WAL has every CRD that may define a kind.
    is_built_in = all(find_resource(word, {*BUILT_IN_RESOURCES}) for word in request.kinds.split(",") if word)
    start_s = wanted.since_s - HELM_WAIT_S if wanted.since_s is not None and is_built_in else None
    log = await _Log.read(request.source, request.kinds, keys, session, since_s=start_s)
    writes = log.writes
    if request.kinds:
        wanted = replace(wanted, resources=await log.resolve_kinds(request.kinds))
    first = _first_revision(log, wanted.since_s)
    found = await log.find_actions(wanted, first)
    if _may_be_in_history(_listed(found, wanted), log) and await log.ask_members():
        found = await log.find_actions(wanted, first)
    listed = _listed(found, wanted)
    if any(edit.lacks_old for _, edits in listed for edit in edits):
        advice = "an older backup may have them" if log.backup else "--snapshot BACKUP may have them"
        log.notes.append(f"some earlier values are older than the WAL and the members' history; {advice}")

    def render(undo: NextStep) -> str:
        options = {"snapshot": log.backup_address, **undo.options}  # by then, `latest` may be newer
        return session.render(undo.with_options(**options))

    is_brief = not (request.as_json or request.shows_diffs)
    style = ActionFormat(
        log.reader, render, request.show_secrets, write_yaml if request.shows_diffs else None, is_brief
    )
    with interruptible():
        # An entry for every write takes more memory than all the rest, so they are made only if they are shown.
        is_needed = request.as_json or request.lists_writes or not listed
        changes = list_changes(writes.log.writes() if is_needed else (), writes.prefix, wanted, keys.known.try_decrypt)
        document = changes_document(changes, writes.log, writes.sources, log.notes, render, writes.beginning)
        actions = tuple(style.entry(action, edits) for action, edits in listed)
    document = document.model_copy(update={"actions": actions, "unattributed": found.unattributed})
    return ChangesResult(document, request.lists_writes, session.has_inventory)


def _first_revision(log: _Log, since_s: float | None) -> int:
    """Return the revision from which on writes are decoded. An action may have begun before ``since_s``."""
    if since_s is None:
        return 0
    begins_s = log.writes.log.clock.first_time_s
    if begins_s is None:
        raise RefusedError("the WAL has no readable Lease of kube-system, so its times are unknown: omit --since")
    if begins_s > since_s:
        log.notes.append(f"--since reaches back to {format_utc(since_s)}, but nothing before the WAL can be listed")
    writes = log.writes.log.writes()
    recent = (write.revision for write in writes if (write.time_s or 0) >= since_s - HELM_WAIT_S)
    return next(recent, log.writes.log.last_revision + 1)


def _listed(found: ActionFinder, wanted: ChangeFilter) -> list[tuple[Action, list[Edit]]]:
    return [(action, edits) for action in found.actions if (edits := listed_edits(action, wanted))]


def _may_be_in_history(listed: list[tuple[Action, list[Edit]]], log: _Log) -> bool:
    end_s = log.writes.log.clock.time_at(log.writes.log.last_revision)
    times_s = [edit.write.time_s for _, edits in listed for edit in edits if edit.lacks_old]
    return any(time_s is None or end_s is None or time_s >= end_s - _HISTORY_S for time_s in times_s)


@dataclass(frozen=True, slots=True)
class UndoRequest(LogRequest):
    revisions: RevisionRange = field(kw_only=True)


async def load_undo(
    request: UndoRequest, names: Sequence[str], namespaces: Sequence[str], keys: KeySource, session: Session
) -> tuple[ReadableSnapshot, Undo]:
    """Return the objects of an action, narrowed to those names and namespaces, and a snapshot from before it."""
    # Take the snapshot first: the next compaction may discard the values.
    present = await _take_present(session) if session.has_inventory or not request.wal_directories else None
    log, revisions = await _Log.read(request, "", keys, session, present), request.revisions
    found = await log.find_actions(ChangeFilter(), revisions.first)
    undo = plan_undo(found, revisions, log.writes.log, log.reader)
    filters = [
        ChangeFilter(await log.resolve_kinds(kinds) if kinds else (), name, namespace)
        for kinds, _, name in (word.partition("/") for word in names or ("",))
        for namespace in namespaces or ("",)
    ]
    targets = {key: target for key, target in undo.targets.items() if _is_selected(key, filters)}
    undo = replace(undo, targets=targets, created=tuple(key for key in undo.created if _is_selected(key, filters)))
    if not (undo.targets or undo.created) and (names or namespaces):
        raise UsageError(f"revisions {revisions} changed no such object")
    # The plan also reads what the objects need, such as their namespaces, CRDs and volumes.
    decrypt, revision = keys.known.try_decrypt, revisions.first - 1
    values: dict[bytes, Value]
    if base := log.present or log.backup:
        values = values_at(Past(base, log.writes.log, log.writes.prefix, decrypt), revision)
    else:
        values = {key: value for key, value in logged_values(log.writes.log, revision, decrypt).items() if value}
    for note in log.notes:
        session.warn(note)
    description = f"the state before revisions {revisions}"
    return write_objects({**values, **undo.earlier}, revision, description, session.new_spool()), undo


def _is_selected(key: ObjectKey, filters: Sequence[ChangeFilter]) -> bool:
    return any(wanted.selects(key, ChangeVerb.UPDATED) for wanted in filters)
