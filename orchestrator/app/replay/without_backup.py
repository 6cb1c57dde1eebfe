"""Get the objects of an earlier moment from the running cluster itself: from a fresh snapshot, and from the WAL."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool, cannot_write_error
from orchestrator.app.replay.changes import infer_writes
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_claimed
from orchestrator.app.session.session import Session
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, take_snapshot
from orchestrator.core.replay.changes import ChangeFilter
from orchestrator.core.replay.inference import InferredLog
from orchestrator.core.replay.point import Point, describe_point
from orchestrator.core.replay.reconstruction import find_revision, state_entries
from orchestrator.core.replay.state import UNCONFIRMED_TRANSACTION
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.registry import KeyCounter


@dataclass(frozen=True, slots=True)
class HistoryRequest:
    """The moments that the operator means, if there is no backup. Without directories, the masters' WALs are read."""

    points: Sequence[Point]
    wal_directories: Sequence[Path] = ()
    identity: Path | None = None


async def reconstruct_objects(request: HistoryRequest, session: Session) -> ReadableSnapshot:
    """Write the objects as they were at the earliest of the points as a snapshot for `recover`.

    The WAL is read only if the members' history (their uncompacted revisions) is too short. Raises RefusedError.
    """
    cluster, spool, keys, points = await session.cluster(), session.new_spool(), KeyCounter(), request.points
    present = open_snapshot(await _take_snapshot(cluster, spool), keys)
    with suppress(RefusedError):
        return _write_reconstruction(present, None, points, keys.prefix(), spool)
    wal = await open_wal(request.wal_directories, request.identity, cluster.reporter, cluster)
    async with infer_writes(wal, ChangeFilter().may_want, spool) as writes:
        if writes.gap:
            raise RefusedError(
                f"the deletion is older than the members' history, and the WAL is incomplete: {writes.gap}"
                "; name a backup with --snapshot"
            )
        return _write_reconstruction(present, writes.log, points, keys.prefix(), spool)


async def _take_snapshot(cluster: Cluster, spool: Spool) -> Path:
    """Save the members' history before the next compaction discards it."""
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refuse_claimed(observation)
    serving = [facts for facts in observation.facts_by_host.values() if facts.member.has_quorum]
    reasons = []
    for facts in sorted(serving, key=lambda facts: facts.member.revision, reverse=True):
        cluster.reporter.note(f"taking a snapshot on {facts.host}, before a compaction discards the deleted objects")
        try:
            await take_snapshot(cluster, facts, spool, "present", new_run_id(cluster.clock))
        except SnapshotJobError as error:
            reasons.append(f"{facts.host}: {error}")
        else:
            return spool.part_path("present")
    reason = "; ".join(reasons) or "the members have no quorum"
    raise RefusedError(f"cannot read the members' history: {reason}", suggest_command("check"))


def _write_reconstruction(
    present: ParsedSnapshot, log: InferredLog | None, points: Sequence[Point], prefix: bytes, spool: Spool
) -> ReadableSnapshot:
    revision, path = find_revision(present, log, points, prefix), spool.part_path("reconstructed")
    buckets = {b"key": state_entries(present, log, revision), b"meta": ()}
    try:
        write_snapshot(path, buckets, present.facts.page_size_bytes, UNCONFIRMED_TRANSACTION)
    except OSError as error:
        raise cannot_write_error(path, error) from error
    source = "the members' history and WAL" if log else "the members' history"
    return ReadableSnapshot(
        path,
        f"{source} at revision {revision}: {' and '.join(map(describe_point, points))}",
        point_options=("--at", str(revision)),
    )
