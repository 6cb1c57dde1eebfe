"""Compare a finished replay with the hashes that the real members have computed."""

import asyncio
from itertools import pairwise

from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.health import query_hash_kv
from orchestrator.core.checks.health import MAX_AUTO_COMPARE_BYTES
from orchestrator.core.model.call import Script
from orchestrator.core.model.replay import ReplayCheck
from orchestrator.core.replay.confirmation import parse_logged_hashes
from orchestrator.core.replay.reading import WalSequence
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace
from orchestrator.core.replay.state import compactions, hash_kv
from orchestrator.core.text import pluralize
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import ResponseError


async def check_replay(replay: Replay, sequence: WalSequence, wal: WalAccess) -> list[ReplayCheck]:
    """Run every check that is possible. Raises RefusedError if a member's hash differs from the replay's."""
    entries, updates = replay.index - replay.base_index, replay.updates_checked
    return [
        ReplayCheck(
            name="sequence",
            has_passed=bool(sequence.used),
            detail=f"checksums and order of {pluralize(entries, 'entry', 'entries')} after the base"
            if sequence.used
            else "no WAL was read",
        ),
        ReplayCheck(
            name="revisions",
            has_passed=bool(updates),
            detail=f"the revisions that {pluralize(updates, 'Kubernetes update')} expected"
            if updates
            else "expected revisions: the WAL has no Kubernetes update",
        ),
        await _check_logged_hash(replay, wal),
        await _check_live_hash(replay, sequence, wal),
    ]


async def _check_logged_hash(replay: Replay, wal: WalAccess) -> ReplayCheck:
    """Compare the replay's hash with the one that a member logged, at the latest compaction that both know."""

    def not_checked(reason: str) -> ReplayCheck:
        return ReplayCheck(name="compaction-hash", has_passed=False, detail=f"etcd's hash at a compaction: {reason}")

    pairs = [(revision, previous) for previous, revision in pairwise(compactions(replay, replay.index))]
    if not pairs or not wal.cluster:
        return not_checked("no master was queried" if pairs else "the WAL has no compaction")
    for host in wal.facts_by_host:
        logged = parse_logged_hashes((await wal.cluster.query(host, Script(file="observe/logged_hashes.sh"))).text)
        for pair in (pair for pair in reversed(pairs) if pair in logged):
            if await _require_same_hash(replay, host, *pair, logged[pair]):
                return ReplayCheck(
                    name="compaction-hash", has_passed=True, detail=f"the hash that {host} logged at revision {pair[0]}"
                )
    return not_checked("no member has logged one")


async def _check_live_hash(replay: Replay, sequence: WalSequence, wal: WalAccess) -> ReplayCheck:
    """Compare the hash at the end of the replay with that of the member whose own WAL was read last."""

    def not_checked(reason: str) -> ReplayCheck:
        return ReplayCheck(name="live-hash", has_passed=False, detail=f"a live member's HashKV: {reason}")

    source, revision = sequence.used[-1] if sequence.used else None, replay.machine.revision
    facts = wal.facts_by_host.get(source.host) if source and source.kind is WalPlace.LIVE else None
    if not wal.cluster or not facts:
        return not_checked("the WAL is not that of a running member")
    if facts.member.cluster_id != replay.cluster_id:
        return not_checked(f"{facts.host} does not respond")
    if facts.volume.database_bytes > MAX_AUTO_COMPARE_BYTES:
        return not_checked("hashing such a large database would block its writes")
    live = await query_hash_kv(wal.cluster, facts, revision)
    if isinstance(live, ResponseError):
        return not_checked(f"{facts.host}: {live}")
    if not await _require_same_hash(replay, facts.host, revision, live.compacted_revision, live.hash_kv):
        return not_checked("no key exists")
    return ReplayCheck(name="live-hash", has_passed=True, detail=f"the HashKV of {facts.host} at revision {revision}")


async def _require_same_hash(replay: Replay, host: str, revision: int, compacted: int, reported: int) -> bool:
    """Return True if the hashes are equal, and False if they cannot be compared. Raises RefusedError if they differ."""
    computed = await asyncio.to_thread(hash_kv, replay, revision, compacted)
    if computed not in (None, reported):
        raise RefusedError(
            f"the replay differs from the real cluster: at revision {revision} its HashKV is {computed}, but that of "
            f"{host} is {reported}; the snapshot may be from a member that had diverged, so try another backup"
        )
    return computed is not None
