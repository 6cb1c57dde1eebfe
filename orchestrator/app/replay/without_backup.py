"""Get the objects of an earlier moment from the running cluster itself: from a fresh snapshot, and from the WAL."""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool, cannot_write_error
from orchestrator.app.replay.changes import infer_writes
from orchestrator.app.replay.kinds import resolve_point
from orchestrator.app.replay.wal import WalAccess, open_wal
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_locked
from orchestrator.app.session.session import Session
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, take_snapshot
from orchestrator.core.backups.catalog import backup_candidates
from orchestrator.core.changes.changes import key_filter
from orchestrator.core.changes.reconstruction import (
    Past,
    Value,
    as_bucket,
    find_moment,
    recreated_since,
    values_at_moments,
)
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.replay.point import Point, describe_point
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.kubernetes.registry import KeyCounter, ObjectKey

_PAGE_BYTES = 4096


@dataclass(frozen=True, slots=True)
class HistoryRequest:
    """The moments to recover, if there is no backup. Without directories, the masters' WALs are read."""

    points: Sequence[Point]
    wal_directories: Sequence[str] = ()
    identity: Path | None = None
    is_chosen: bool = False
    """Whether the operator has specified the point."""


class Reconstruction(NamedTuple):
    """The objects at some moments, and those that were deleted and ``recreated`` after theirs."""

    snapshot: ReadableSnapshot
    revisions: Sequence[int]
    kube_system: bytes
    recreated: Collection[ObjectKey]


async def reconstruct_objects(
    request: HistoryRequest,
    path: Path,
    keys: KeySource,
    session: Session,
    with_ancestors: Callable[[WalAccess], Awaitable[WalAccess]],
) -> Reconstruction:
    """Write each named object as it was at its own point, as a snapshot for `recover`.

    ``path`` is a snapshot of the present. The WAL is read only if its history (the uncompacted revisions) is too
    short. Raises RefusedError.
    """
    cluster = await session.cluster(needs=())
    spool = session.new_spool()
    counter = KeyCounter()
    present = open_snapshot(path, counter)
    past = Past(present, None, counter.prefix(), (await keys.fetch()).try_decrypt)
    points = [resolve_point(point, path, keys.known) for point in request.points]
    with suppress(RefusedError):
        return _write_reconstruction(past, points, spool)
    wal = await open_wal(request.wal_directories, request.identity, session, cluster)
    async with infer_writes(await with_ancestors(wal), key_filter(), spool) as writes:
        if writes.gap:
            raise RefusedError(
                f"the deletion is older than the members' history, and the WAL is incomplete: {writes.gap}"
                "; specify a backup with --snapshot"
            )
        if writes.start_note:
            session.warn(writes.start_note)
        return _write_reconstruction(replace(past, log=writes.log), points, spool)


async def read_own_history(backup: ReadableSnapshot, point: Point, keys: KeySource, spool: Spool) -> ReadableSnapshot:
    """Return a moment from shortly before a backup, which has its last minutes of history. Raises RefusedError."""
    counter = KeyCounter()
    parsed = open_snapshot(backup.path, counter)
    past = Past(parsed, None, counter.prefix(), (await keys.fetch()).try_decrypt)
    found = _write_reconstruction(past, [resolve_point(point, backup.path, keys.known)], spool)
    if found.revisions[0] >= parsed.facts.revision:
        raise RefusedError("the point is not before the backup")
    return replace(found.snapshot, address=backup.address)


async def take_present_snapshot(cluster: Cluster, spool: Spool) -> Path:
    """Save the members' history before the next compaction discards it."""
    observation = await cluster.observe_until_quorum([host.name for host in cluster.inventory.masters])
    refuse_locked(observation)
    candidates = backup_candidates(Membership(cluster.inventory, observation.facts_by_host))
    serving = [facts for facts in candidates if facts.member.has_quorum]
    reasons = []
    for facts in serving:
        cluster.reporter.note(f"taking a snapshot on {facts.host}, before a compaction discards the earlier values")
        try:
            await take_snapshot(cluster, facts, spool, "present", new_run_id(cluster.clock))
        except SnapshotJobError as error:
            reasons.append(f"{facts.host}: {error}")
        else:
            return spool.part_path("present")
    reason = "; ".join(reasons) or "the members have no quorum, or form separate clusters"
    raise RefusedError(f"cannot read the members' history: {reason}", suggest_command("check"))


def _write_reconstruction(past: Past, points: Sequence[Point], spool: Spool) -> Reconstruction:
    moments = [find_moment(past, point) for point in points]
    earliest = min(moment.revision for moment in moments)
    source = "the members' history and WAL" if past.log else "the members' history"
    described = (
        f"revision {moment.revision}: {describe_point(point)}" for point, moment in zip(points, moments, strict=True)
    )
    values = values_at_moments(past, moments)
    snapshot = write_objects(values, earliest, f"{source} at {'; at '.join(described)}", spool)
    kube_system = bytes(values.get(past.prefix + b"namespaces/kube-system", b""))
    return Reconstruction(
        snapshot, [moment.revision for moment in moments], kube_system, recreated_since(past, moments)
    )


def write_objects(values: Mapping[bytes, Value], revision: int, description: str, spool: Spool) -> ReadableSnapshot:
    """Write values by etcd key as a snapshot that `recover` can read, but `restore` refuses."""
    path = spool.part_path("reconstructed")
    try:
        write_snapshot(path, {b"key": as_bucket(values, revision), b"meta": ()}, _PAGE_BYTES, UNCONFIRMED_TRANSACTION)
    except OSError as error:
        raise cannot_write_error(path, error) from error
    return ReadableSnapshot(path, description, point=str(revision))
