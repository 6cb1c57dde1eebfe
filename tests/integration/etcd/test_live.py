"""Scanning the live keys of snapshots saved by a real etcd."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness import snapshots
from harness.kubernetes_objects import pair_of
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.etcd import live
from orchestrator.etcd.bbolt import CorruptError

VALUES = {
    "/registry/a": b"one",
    "/registry/empty": b"",
    "/registry/long": b"\x2a\x00" * 100_000,
    "/registry/" + "k" * 127: b"behind a key of more than 127 bytes",
    "k": b"\x00",
}


class Collector:
    """Records every key, value and revision that the scan yields."""

    def __init__(self) -> None:
        self.pairs: dict[str, bytes] = {}
        self.revisions: list[int] = []

    def add(self, user_key: bytes, pair: memoryview, mod_revision: int) -> None:
        assert user_key.decode() not in self.pairs
        self.pairs[user_key.decode()] = live.read_value(pair)
        self.revisions.append(mod_revision)


def test_scan_yields_newest_value_of_each_live_key(tmp_path: Path) -> None:
    (member,) = snapshots.members("one")
    with snapshots.running(member, tmp_path / "data"):
        for key in VALUES:
            snapshots.put(member, key, b"older")
        snapshots.put(member, "/registry/gone", b"gone")
        snapshots.delete(member, "/registry/gone")
        for key, value in VALUES.items():
            snapshots.put(member, key, value)
        path = snapshots.save(member, tmp_path / "snapshot.db")
    first, second = Collector(), Collector()
    open_snapshot(path, first, second)
    assert first.pairs == second.pairs == VALUES
    newest = 1 + 2 * len(VALUES) + 2  # etcd starts at 1
    assert first.revisions == list(range(newest - len(VALUES) + 1, newest + 1))


@given(st.binary(max_size=40))
def test_arbitrary_entry_yields_value_or_corrupt_error(entry: bytes) -> None:
    for candidate in (entry, b"\x0a\x01k" + entry, b"\x0a\x01k\x10\x02\x18\x02\x20\x01" + entry):
        try:
            assert live.read_value(memoryview(candidate)) in candidate
        except CorruptError:
            continue


@given(st.binary(min_size=1, max_size=300), st.binary(max_size=300), st.integers(1, (1 << 63) - 1))
def test_value_round_trips(key: bytes, value: bytes, revision: int) -> None:
    assert live.read_value(pair_of(key, value, revision)) == value


def test_long_key_is_not_mistaken_for_value() -> None:
    key = b"\x2a\x01" * 100
    assert live.read_value(pair_of(key, b"value", 5)) == b"value"


def test_value_past_the_end_is_corrupt() -> None:
    with pytest.raises(CorruptError, match="past the end"):
        live.read_value(memoryview(b"\x0a\x01k\x10\x02\x2a\x05abc"))
