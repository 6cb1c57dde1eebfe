"""Build a snapshot of any moment by replaying the WAL onto an older snapshot, which is called the base."""

import asyncio
import posixpath
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.replay.files import RequestRecorder, open_scratch, write_snapshot
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool, private_spool
from orchestrator.app.replay.checks import check_replay
from orchestrator.app.replay.copies import absolute_place, find_copy_beside, is_in_store
from orchestrator.app.replay.histories import require_newest_history
from orchestrator.app.replay.real_etcd import RealEtcd, etcd_for_empty_masters, find_real_etcd
from orchestrator.app.replay.request import Confirmation, ReplayRequest
from orchestrator.app.replay.wal import WalAccess, open_wal
from orchestrator.app.session.local_snapshot import ReadableSnapshot, reading_progress
from orchestrator.app.session.session import Session
from orchestrator.core.backups.catalog import describe_stored_backup, read_backup_metadata
from orchestrator.core.model.replay import CONFIRMED_TRANSACTION, UNCONFIRMED_TRANSACTION, ReplayCheck, ReplayFacts
from orchestrator.core.replay.copies import may_be_mirror_pod, mirrored_images
from orchestrator.core.replay.point import AtEnd, AtRevision, BeforeDeletion, describe_point
from orchestrator.core.replay.reading import WalSequence
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource
from orchestrator.core.replay.state import ReplayPosition, locate, snapshot_buckets, too_new_base_error
from orchestrator.core.replay.stopping import StopRule
from orchestrator.core.text import format_utc
from orchestrator.errors import RefusedError, suggest_point, suggest_retry
from orchestrator.etcd.bbolt import CorruptError
from orchestrator.etcd.history import ScratchFile
from orchestrator.etcd.live import KeyConsumer
from orchestrator.etcd.members import HashKv
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotFacts
from orchestrator.etcd.wire import WireError
from orchestrator.formats import FormatError
from orchestrator.kubernetes.registry import KeyCounter
from orchestrator.ports import Reporter


async def replay_snapshot(
    source: ReadableSnapshot, request: ReplayRequest, wal: WalAccess, spool: Spool, *, is_named: bool
) -> ReadableSnapshot:
    """Write the snapshot of the requested moment into the spool. Raises RefusedError unless the replay is exact.

    Revisions can repeat after a restore. If the operator specified the base's file, they refer to its history.
    """
    base, prefix = _open_base(source, wal.reporter, allow_unhashed=request.allow_unhashed)
    point = request.point
    if isinstance(point, AtRevision) and point.revision < base.facts.revision:
        raise too_new_base_error(point.revision, base.facts.revision)
    real_etcd = await _choose_real_etcd(source, base, wal, request)
    stop = StopRule(point, may_repeat=not is_named)
    async with _replay_wal(source, base, wal, spool, stop, records_requests=bool(real_etcd)) as replayed:
        replay, sequence = replayed.replay, replayed.sequence
        if isinstance(point, BeforeDeletion) or (isinstance(point, AtRevision) and not is_named):
            await require_newest_history(point, replay, sequence, prefix, wal, spool)
        if point == AtEnd() and _has_nothing_newer(source, wal, sequence):
            raise _nothing_newer_error(source, base, request)
        position = locate(replay, point, prefix, replayed.stop_reason, wal.decrypt)
        written, _ = await write_replayed(source, replayed, position, request, real_etcd, wal, spool)
        return written


@dataclass(frozen=True, slots=True)
class TrialReplay:
    """How far a replay gets.

    Attributes:
        at: `end`, or the last revision before the replay ends early; None if that adds nothing to the base.
        time_s: The time of that point, or 0 if it is unknown.
        images: Those of the control plane's mirror pods that it has written.
    """

    at: str | None
    revision: int
    time_s: float
    stop_reason: str
    used: Sequence[WalSource]
    unrelated: Collection[WalSource]
    images: Sequence[str]


async def try_replay(source: ReadableSnapshot, wal: WalAccess) -> TrialReplay:
    # A run may be copying the snapshot meanwhile, and needs both the event loop and the screen.
    base, _ = await asyncio.to_thread(_open_base, source, QuietReporter(), allow_unhashed=True)
    with private_spool() as spool:
        async with _replay_wal(source, base, wal, spool, StopRule(AtEnd()), records_requests=False) as replayed:
            replay, sequence = replayed.replay, replayed.sequence
            reason = "" if _has_nothing_newer(source, wal, sequence) else replayed.stop_reason
            revision = replay.last_exact_revision
            if revision <= base.facts.revision:
                return TrialReplay(None, revision, 0, reason, sequence.used, sequence.unrelated, ())
            pods = replay.versions(may_be_mirror_pod)
            images = mirrored_images(pod.value for pod in pods if pod.mod_revision > base.facts.revision)
            at = str(revision) if reason else "end"
            time_s = replay.clock.time_at(revision) or 0
            return TrialReplay(at, revision, time_s, reason, sequence.used, sequence.unrelated, images)


def _has_nothing_newer(source: ReadableSnapshot, wal: WalAccess, sequence: WalSequence) -> bool:
    """Return whether there are only copies of archives, which are intact and all end before the base."""
    if sequence.used or wal.unread or not (wal.found or wal.named):
        return False
    taken_s = describe_stored_backup(posixpath.basename(source.address), 0, source.metadata).taken_at_s
    return all(
        copy in sequence.unrelated and not copy.host and 0 < copy.history_began_s <= taken_s for copy in wal.sources
    )


def _nothing_newer_error(source: ReadableSnapshot, base: ParsedSnapshot, request: ReplayRequest) -> RefusedError:
    is_restore = request.confirmation is Confirmation.REQUIRED
    step = suggest_retry(at=None, wal=None) if is_restore else suggest_point(base.facts.revision)
    return RefusedError(f"the copy of the WAL has nothing newer than {source.address}", step)


async def write_replayed(
    source: ReadableSnapshot,
    replayed: ReplayedWal,
    position: ReplayPosition,
    request: ReplayRequest,
    real_etcd: RealEtcd | None,
    wal: WalAccess,
    spool: Spool,
    *consumers: KeyConsumer,
) -> tuple[ReadableSnapshot, ParsedSnapshot]:
    """Check a replay, and write the snapshot of one of its positions. Raises OrchestratorError if a check fails.

    Return the file, and what was read back from it. The consumers receive its keys.
    """
    replay, sequence, path = replayed.replay, replayed.sequence, spool.part_path("replayed")
    base, point = replay.base, request.point
    checks = await check_replay(replay, sequence, wal)
    wal.reporter.note(f"writing the snapshot of revision {position.revision}")
    writing = asyncio.to_thread(_write_and_read_back, replay, position, path, *consumers, is_confirmed=bool(real_etcd))
    if real_etcd:
        real, parsed = await asyncio.gather(
            real_etcd.replay(base, replayed.recorder.requests(position.raft_index), spool), writing
        )
        checks.append(_require_same_result(real.description, real.result, parsed.facts))
    else:
        parsed = await writing
        if request.confirmation is not Confirmation.SKIP:
            detail = "replay by a real etcd: no binary of this version was found; specify one with --etcd FILE"
            checks.append(ReplayCheck(name="real-etcd", has_passed=False, detail=detail))
    replay_facts = ReplayFacts(
        base=source.address,
        base_sha256=base.facts.sha256,
        base_revision=base.facts.revision,
        point=describe_point(point),
        sources=tuple(dict.fromkeys(map(str, sequence.used))),
        wal_directories=tuple(map(absolute_place, request.wal_directories)),
        raft_index=position.raft_index,
        revision=position.revision,
        time_utc=_utc(replay.clock.time_at(position.revision)),
        end_revision=replay.machine.revision,
        end_time_utc=_utc(replay.clock.time_at(replay.machine.revision)),
        end_note="; ".join(filter(None, (sequence.end_note, wal.unread_note))),
        ends_in_live_wal=bool(sequence.used) and sequence.used[-1].kind is WalPlace.LIVE,
        checks=tuple(checks),
        is_confirmed=bool(real_etcd),
    )
    written = ReadableSnapshot(
        path,
        source.address,
        metadata=_inherit_metadata(source, base, parsed.facts),
        replay=replay_facts,
        has_wal_majority=sequence.has_majority,
        point=str(replay_facts.revision),
        facts=parsed.facts,
    )
    return written, parsed


async def repeat_replay(source: ReadableSnapshot, facts: ReplayFacts, identity: Path | None, session: Session) -> Path:
    """Rebuild a plan's snapshot. The caller compares the sha256 with the plan's, so no second confirmation is needed.

    The plan's WAL directories may be on the laptop that made the plan. If none of them exists here, the WAL is found as
    without `--wal`. Raises RefusedError if no WAL reaches the plan's point any more.
    """
    places = [place for place in facts.wal_directories if is_in_store(place) or Path(place).is_dir()]  # noqa: ASYNC240
    wal = await open_wal(places, identity, session, await session.cluster(), facts.base)
    if not places:
        wal = wal.with_copy(await find_copy_beside(source, session))
    base, _ = _open_base(source, session.reporter, allow_unhashed=True)
    spool = session.new_spool()
    path = spool.part_path("replayed")
    stop = StopRule(AtRevision(facts.revision), min_index=facts.raft_index)
    async with _replay_wal(source, base, wal, spool, stop, records_requests=False) as replayed:
        replay = replayed.replay
        if replay.index < facts.raft_index:
            reason = replayed.stop_reason or replayed.sequence.end_note or "the WAL ends before it"
            raise RefusedError(f"the plan's revision {facts.revision} cannot be replayed again: {reason}")
        position = ReplayPosition(facts.raft_index, facts.revision)
        await asyncio.to_thread(_write_and_read_back, replay, position, path, is_confirmed=facts.is_confirmed)
    return path


def _open_base(source: ReadableSnapshot, reporter: Reporter, *, allow_unhashed: bool) -> tuple[ParsedSnapshot, bytes]:
    """Verify the base, and return it with the prefix of Kubernetes' keys."""
    reporter.note(f"reading {source.address}")
    keys = KeyCounter()
    with reading_progress(source.path, reporter) as progress:
        return open_snapshot(source.path, keys, allow_unhashed=allow_unhashed, progress=progress), keys.prefix()


@dataclass(frozen=True, slots=True)
class ReplayedWal:
    """A replay that has gone as far as needed, or has stopped for ``stop_reason``."""

    replay: Replay
    sequence: WalSequence
    recorder: RequestRecorder
    stop_reason: str


@asynccontextmanager
async def _replay_wal(
    source: ReadableSnapshot,
    base: ParsedSnapshot,
    wal: WalAccess,
    spool: Spool,
    stop: StopRule,
    *,
    records_requests: bool,
) -> AsyncIterator[ReplayedWal]:
    """Replay the WAL onto the base, in scratch files that are deleted afterwards.

    A cluster that was restored with its old token has the old ids, so its WAL can pass for the base's continuation
    until an update contradicts the replay. If nothing was confirmed before that, start again with the other copies.
    """
    sources, reasons = list(wal.sources), []
    while True:
        with open_scratch(spool.path) as scratch, open_scratch(spool.path) as recorded:
            recorder = RequestRecorder(recorded)
            replay = _start_replay(source, base, scratch, recorder if records_requests else None)
            sequence = await wal.read(replay, sources, is_enough=stop.watch(replay))
            reasons.append(sequence.stop_reason)
            sources = [copy for copy in sources if copy not in sequence.used and copy not in sequence.problems]
            if not (sources and replay.is_contradicted and replay.confirmed_revision == base.facts.revision):
                has_wal = sequence.used or wal.found
                hint = "" if has_wal else "`--wal DIR` can read a copy of the WAL or of the backup directory"
                stop_reason = "; ".join(dict.fromkeys(filter(None, (*reasons, wal.unread_note, hint))))
                yield ReplayedWal(replay, sequence, recorder, stop_reason if sequence.stop_reason else "")
                return


def _start_replay(
    source: ReadableSnapshot, base: ParsedSnapshot, scratch: ScratchFile, recorder: RequestRecorder | None
) -> Replay:
    try:
        return Replay(base, scratch, recorder.add if recorder else None)
    except (CorruptError, WireError) as error:
        raise RefusedError(f"snapshot {source.address}: the file is corrupt: {error}") from error


async def _choose_real_etcd(
    source: ReadableSnapshot, base: ParsedSnapshot, wal: WalAccess, request: ReplayRequest
) -> RealEtcd | None:
    if request.confirmation is Confirmation.SKIP:
        return None
    real_etcd = find_real_etcd(base, wal, request.etcd)
    if real_etcd or request.confirmation is not Confirmation.REQUIRED:
        return real_etcd
    return await etcd_for_empty_masters(source, base, wal)


def _write_and_read_back(
    replay: Replay, position: ReplayPosition, path: Path, *consumers: KeyConsumer, is_confirmed: bool
) -> ParsedSnapshot:
    transaction = CONFIRMED_TRANSACTION if is_confirmed else UNCONFIRMED_TRANSACTION
    write_snapshot(path, snapshot_buckets(replay, position), replay.base.facts.page_size_bytes, transaction)
    return open_snapshot(path, *consumers)


def _require_same_result(description: str, real: HashKv, written: SnapshotFacts) -> ReplayCheck:
    expected = (written.revision, written.compacted_revision, written.hash_kv)
    if (real.revision, real.compacted_revision, real.hash_kv) != expected:
        raise RefusedError(
            f"the replay differs from that of {description}: revision {written.revision} with HashKV {written.hash_kv} "
            f"here, revision {real.revision} with HashKV {real.hash_kv} there; choose an earlier point, and report this"
        )
    return ReplayCheck(
        name="real-etcd", has_passed=True, detail=f"{description} replayed to the same HashKV, {real.hash_kv}"
    )


def _inherit_metadata(source: ReadableSnapshot, base: ParsedSnapshot, facts: SnapshotFacts) -> bytes:
    """Return the base's metadata for the new file, so that a restore still compares the masters' keys with it."""
    with suppress(FormatError):
        metadata = read_backup_metadata(source.metadata)
        if metadata.snapshot.sha256 == base.facts.sha256:
            return replace(metadata, snapshot=facts, kubernetes_versions=()).model_dump_json().encode()
    return source.metadata


def _utc(time_s: float | None) -> str | None:
    return None if time_s is None else format_utc(time_s)
