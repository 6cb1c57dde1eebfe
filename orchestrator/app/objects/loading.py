"""Get the objects that `recover` writes: from a backup, from the members' history, or from before an action."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from orchestrator.app.objects.kept_snapshot import Perishable
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.app.objects.undo_source import ActionRequest, load_undo
from orchestrator.app.objects.wal_ancestors import with_ancestors
from orchestrator.app.replay.without_backup import HistoryRequest, read_own_history, reconstruct_objects
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.changes.undo import Undo
from orchestrator.core.replay.timeline import OutOfReachError
from orchestrator.core.report.objects.undo import refuse_half_command
from orchestrator.errors import RefusedError
from orchestrator.kubernetes.registry import ObjectKey


@dataclass(frozen=True, slots=True)
class LoadedObjects:
    """``recreated`` are the objects that came back after a moment that the operator has not chosen."""

    snapshot: ReadableSnapshot
    selection: RecoveryRequest
    keys: KeySource
    perishable: Perishable | None = None
    recreated: Collection[ObjectKey] = ()
    undo: Undo | None = None
    unverified: Mapping[ObjectKey, str] = field(default_factory=dict)


async def load_objects(
    source: SnapshotRequest | HistoryRequest | ActionRequest,
    selection: RecoveryRequest,
    encryption_config: str | None,
    session: Session,
) -> LoadedObjects:
    keys = await KeySource.open(encryption_config, session)
    match source:
        case SnapshotRequest():
            return LoadedObjects(await _load_backup(source, keys, session), selection, keys)
        case HistoryRequest():
            snapshot, revisions, kube_system, recreated = await reconstruct_objects(
                source, keys, session, with_ancestors
            )
            cluster = session.inventory.cluster
            perishable = Perishable.of(
                snapshot.path, cluster, str(sorted(set(revisions))), kube_system, is_of_moment=True
            )
            snapshot = replace(snapshot, path=perishable.best)
            return LoadedObjects(snapshot, selection, keys, perishable, () if source.is_chosen else recreated)
        case ActionRequest():
            found = await load_undo(source, selection.resources, selection.namespaces, keys, session)
            snapshot, undo, unverified, history = found
            refuse_half_command(undo)
            return LoadedObjects(snapshot, replace(selection, undo=undo.targets), keys, history, (), undo, unverified)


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
