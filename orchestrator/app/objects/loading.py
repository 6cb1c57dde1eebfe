"""Get the objects that `recover` writes: from a backup, from the members' history, or from before an action."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from orchestrator.adapters.file_status import exists
from orchestrator.app.objects.kept_snapshot import KeptSnapshot, Perishable, find_deleted, kept_path
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.app.objects.undo_source import ActionRequest, load_undo
from orchestrator.app.objects.wal_ancestors import with_ancestors
from orchestrator.app.replay.without_backup import (
    HistoryRequest,
    read_own_history,
    reconstruct_objects,
    take_present_snapshot,
)
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.changes.undo import Undo
from orchestrator.core.replay.timeline import OutOfReachError
from orchestrator.core.report.objects.undo import refuse_half_command
from orchestrator.errors import RefusedError, UsageError
from orchestrator.kubernetes.registry import ObjectKey


@dataclass(frozen=True, slots=True)
class LoadedObjects:
    """The objects of a recovery.

    Attributes:
        recreated: The objects that came back after a moment that the operator has not chosen.
        kept: The file in which this command or an earlier one may have kept the objects.
    """

    snapshot: ReadableSnapshot
    selection: RecoveryRequest
    keys: KeySource
    perishable: Perishable | None = None
    recreated: Collection[ObjectKey] = ()
    undo: Undo | None = None
    unverified: Mapping[ObjectKey, str] = field(default_factory=dict)
    kept: KeptSnapshot | None = None


async def load_objects(
    source: SnapshotRequest | HistoryRequest | ActionRequest,
    selection: RecoveryRequest,
    encryption_config: str | None,
    session: Session,
) -> LoadedObjects:
    keys = await KeySource.open(encryption_config, session)
    match source:
        case SnapshotRequest():
            kept = _named_kept(source)
            return LoadedObjects(await _load_backup(source, keys, session), selection, keys, kept=kept)
        case HistoryRequest():
            return await _load_history(source, selection, keys, session)
        case ActionRequest():
            kept = _named_kept(source.backup) if source.backup else None
            found = await load_undo(source, selection.resources, selection.namespaces, keys, session)
            snapshot, undo, unverified, history = found
            refuse_half_command(undo)
            if history:
                kept = KeptSnapshot(history.target)
            selection = replace(selection, undo=undo.targets)
            return LoadedObjects(snapshot, selection, keys, history, (), undo, unverified, kept)


def _named_kept(request: SnapshotRequest) -> KeptSnapshot | None:
    kept = KeptSnapshot.named(request.typed)
    if kept and not exists(kept.path):
        raise UsageError(f"{kept.path} does not exist: `recover` deletes such a file once all its objects are back")
    return kept


async def _load_history(
    request: HistoryRequest, selection: RecoveryRequest, keys: KeySource, session: Session
) -> LoadedObjects:
    present = await take_present_snapshot(await session.cluster(needs=()), session.new_spool())
    found = await reconstruct_objects(request, present, keys, session, with_ancestors)
    snapshot, revisions, kube_system, recreated = found
    target = kept_path(session.inventory.cluster, str(sorted(set(revisions))), kube_system)
    perishable = Perishable(snapshot.path, target, partial(find_deleted, snapshot.path, present, keys.known))
    snapshot = replace(snapshot, path=perishable.best)
    if request.is_chosen:
        recreated = ()
    return LoadedObjects(snapshot, selection, keys, perishable, recreated, kept=KeptSnapshot(target))


async def _load_backup(request: SnapshotRequest, keys: KeySource, session: Session) -> ReadableSnapshot:
    try:
        return await load_snapshot(request, session, keys)
    except OutOfReachError as error:  # no WAL leads back in time, but the backup has its own last minutes
        assert request.replay is not None
        backup = await load_snapshot(replace(request, replay=None), session)
        try:
            return await read_own_history(backup, request.replay.point, keys, session.new_spool())
        except RefusedError:
            raise error from None
