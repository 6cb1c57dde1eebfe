"""Find a backup from which the WAL leads to the point of `--at`, and replay it."""

from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.file_status import exists
from orchestrator.app.replay.copies import find_copy_beside
from orchestrator.app.replay.histories import find_latest_time
from orchestrator.app.replay.kinds import resolve_point
from orchestrator.app.replay.request import Confirmation, ReplayRequest
from orchestrator.app.replay.snapshot import replay_snapshot
from orchestrator.app.replay.wal import WalAccess, observe_masters, open_wal
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.rollbacks import find_rollbacks
from orchestrator.app.session.session import Session
from orchestrator.app.sources.fetch import load_stored
from orchestrator.app.sources.local_paths import resolve_local
from orchestrator.app.sources.locate import locate_snapshot
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
)
from orchestrator.core.backups.rollbacks import Rollback
from orchestrator.core.option_values import DEFAULT_INVENTORY
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtRevision, BeforeDeletion
from orchestrator.core.replay.timeline import OutOfReachError
from orchestrator.errors import OrchestratorError, RefusedError, Task, suggest_retry, suggest_variant


async def roll_forward(
    requested: Location | NewestInDirectory | LatestScheduled,
    typed: str,
    identity: Path | None,
    replay: ReplayRequest,
    keys: KeySource | None,
    session: Session,
) -> ReadableSnapshot:
    """Replay the WAL onto the named file or, among several backups, onto the newest that is older than the point."""
    keys = keys or KeySource(session, None)
    choice = BaseChoice(replay.point, await _read_rollbacks(requested, replay, session))
    is_first = True
    while True:
        location = await locate_snapshot(requested, session, choice.pick)
        base = await load_stored(location, identity, session)
        copy = None if replay.wal_directories else await find_copy_beside(base, session)
        cluster = await _connect(replay, session, has_copy=copy is not None)
        wal = (await open_wal(replay.wal_directories, identity, session, cluster, base.address)).with_copy(copy)
        if isinstance(replay.point, BeforeDeletion):  # encryption at rest hides when a deletion began
            known = await keys.fetch()
            wal = replace(wal, decrypt=known.try_decrypt)
            replay = replace(replay, point=resolve_point(replay.point, base.path, known))
        spool = session.new_spool()
        try:
            replayed = await replay_snapshot(base, replay, wal, spool, is_named=choice.chosen is None)
        except OrchestratorError as error:
            _offer_plain_restore(error, base, replay, wal)
            if not isinstance(error, RefusedError):
                raise
            # The error suggests another `--at`, for which `latest` could select a different backup. So name the file.
            if error.next_step and not isinstance(requested, LocalLocation):
                error.next_step = replace(error.next_step, replaced_value=(typed, base.address))
            choice.rule_out_chosen()
            # A revision or a deletion may be in the history to which a rollback has returned.
            is_undated = isinstance(replay.point, AtRevision | BeforeDeletion)
            may_be_elsewhere = isinstance(error, OutOfReachError) or (is_undated and choice.rollback)
            if not (may_be_elsewhere and choice.has_candidate):
                raise
            if is_first and isinstance(replay.point, AtRevision | BeforeDeletion):  # cheaper than trying each backup
                choice.narrow(await find_latest_time(replay.point, wal, spool))
                if not choice.has_candidate:
                    raise
        else:
            if choice.rollback:
                session.warn(f"{base.address} has the data that run {choice.rollback.run} has rolled back")
            return replayed
        session.reporter.note(f"{base.address} cannot be replayed to that point: trying an older backup")
        is_first = False
        if base.spool:
            base.path.unlink()


async def _read_rollbacks(
    requested: Location | NewestInDirectory | LatestScheduled, replay: ReplayRequest, session: Session
) -> tuple[Rollback, ...]:
    """Return none if there is no backup to choose, or if the command works without the masters."""
    match resolve_local(requested, session):
        case NewestInDirectory(directory):
            cluster = await _connect(replay, session, has_copy=not isinstance(directory, HostLocation))
        case LatestScheduled():
            cluster = await session.cluster()
        case _:
            return ()
    return await find_rollbacks(cluster, (await observe_masters(cluster)).facts_by_host) if cluster else ()


async def _connect(replay: ReplayRequest, session: Session, *, has_copy: bool) -> Cluster | None:
    """With a copy, a command that only reads files needs no master, but uses the WAL of those that respond."""
    if session.needs_hosts:
        return await session.cluster()
    if replay.wal_directories:
        return session.connected
    if not has_copy:
        return await session.cluster()
    has_inventory = session.has_inventory or exists(Path(DEFAULT_INVENTORY))
    return await session.cluster(needs=()) if has_inventory else None


def _offer_plain_restore(
    error: OrchestratorError, base: ReadableSnapshot, replay: ReplayRequest, wal: WalAccess
) -> None:
    """On the day when the copy is all that is left, a failed replay must not keep the cluster down."""
    is_restore = replay.confirmation is Confirmation.REQUIRED
    is_offered = error.next_step == suggest_retry(at=None, wal=None)
    if is_restore and (wal.found or wal.named) and not is_offered:
        plain = suggest_variant("restore", snapshot=base.address, at=None, wal=None)
        error.tasks = (Task("To restore only the backup instead, without any later write:", plain),)
