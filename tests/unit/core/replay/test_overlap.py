"""A WAL with the ids and the term of a snapshot is replayed only if its entries can have made that snapshot."""

import random

import pytest

from harness import wal
from orchestrator.core.replay.overlap import has_last_puts
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.state import ReplayPosition, snapshot_buckets
from orchestrator.etcd.snapshot import ParsedSnapshot


def create(key: bytes) -> bytes:
    return wal.kubernetes_write(key, b"value", 0)


def put(key: bytes) -> bytes:
    return wal.put(key, b"value")


def snapshot_after(requests: list[bytes]) -> ParsedSnapshot:
    replay, _ = wal.replay_requests(wal.base_snapshot([(b"old", b"value")]), requests)
    return wal.open_buckets(snapshot_buckets(replay, ReplayPosition(replay.index, replay.machine.revision)))


def segment(requests: list[bytes]) -> bytes:
    return wal.encode_segments(wal.committed(wal.numbered(requests)))[0]


def stop_reason(in_snapshot: list[bytes], in_wal: list[bytes]) -> str:
    replay = Replay(snapshot_after(in_snapshot), wal.MemoryScratch())
    sequence, _ = wal.read_copies(replay, {"wal": {wal.segment_name(): segment([*in_wal, put(b"next")])}})
    return sequence.stop_reason


DELETE_OLD = wal.kubernetes_write(b"old", None, 2)
FORKS = {
    "snapshot ends with a deletion": ([put(b"a"), DELETE_OLD], [put(b"x"), put(b"y")]),
    "same last write": ([put(b"a"), put(b"b")], [put(b"x"), put(b"b")]),
    "other order": ([put(b"a"), put(b"b"), b""], [put(b"b"), put(b"a"), b""]),
    "few creations": ([create(b"a"), create(b"b")], [create(b"x"), create(b"y")]),
    "update is missing": ([put(b"a"), b""], [wal.kubernetes_write(b"old", b"new", 2), b""]),
    "deletion is missing": ([put(b"a"), b""], [DELETE_OLD, b""]),
}


@pytest.mark.parametrize(("in_snapshot", "in_wal"), FORKS.values(), ids=FORKS.keys())
def test_wal_with_other_writes_is_refused(in_snapshot: list[bytes], in_wal: list[bytes]) -> None:
    assert "its entries do not lead to the snapshot" in stop_reason(in_snapshot, in_wal)


def test_own_wal_is_accepted_whichever_requests_failed() -> None:
    requests = [put(b"a"), create(b"a"), create(b"b"), wal.grant(7), wal.revoke(7), wal.put(b"b", b"", 7)]
    requests += [wal.compact(3), wal.alarm(1), wal.alarm(1, is_raised=False), wal.kubernetes_write(b"c", b"", 0, 7)]
    requests += [wal.kubernetes_write(b"a", value, expected) for value in (None, b"new") for expected in (0, 3, 4)]
    for seed in range(100):
        history = [put(b"a"), *random.Random(seed).choices(requests, k=10)]
        assert stop_reason(history, history) == "", seed


def test_wal_may_have_grown_since_the_database_was_copied() -> None:
    history = [put(b"a"), put(b"b")]
    assert has_last_puts(snapshot_after(history), memoryview(segment(history + [put(b"later")] * 100)))


@pytest.mark.parametrize(("in_wal", "is_found"), [([put(b"a"), b""], True), ([put(b"x")], False), ([b""], False)])
def test_database_ahead_of_a_wal_must_have_its_last_puts(in_wal: list[bytes], is_found: bool) -> None:
    database = snapshot_after([put(b"a"), put(b"b"), put(b"c")])
    assert has_last_puts(database, memoryview(segment(in_wal))) == is_found
