"""The WAL reader yields exactly the committed entries, or raises WalError."""

from contextlib import suppress
from itertools import takewhile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.wal import commit_record, committed, encode_segments, entry_record, numbered
from orchestrator.etcd import wal, wal_reader, wire
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalOwner, WalReader, read_last_position, read_owner

ENTRIES = numbered([b"request %d" % number for number in range(5)], 1)
requests = st.lists(st.binary(max_size=40), min_size=1, max_size=8)


def read(*segments, is_last=True):
    reader = WalReader()
    return [
        entry
        for number, segment in enumerate(segments, 1)
        for entry in reader.read(memoryview(segment), is_last=is_last and number == len(segments))
    ]


def segment_of(records):
    return encode_segments(records)[0]


def raft_snapshot(index, term):
    return wal.SNAPSHOT, wire.encode((1, index), (2, term))


def flipped(segment, offset, bit=0):
    return segment[:offset] + bytes((segment[offset] ^ 1 << bit,)) + segment[offset + 1 :]


@given(requests, st.integers(0, 16), st.integers(0, 100))
def test_round_trip_across_segments(datas, cut, zeros):
    entries = numbered(datas, 1)
    first, second = encode_segments(committed(entries)[:cut], committed(entries)[cut:])
    assert read(first, second + bytes(zeros)) == entries


@given(requests, st.data())
def test_any_truncation_yields_a_prefix(datas, data):
    entries = numbered(datas, 1)
    segment = segment_of(committed(entries))
    size = data.draw(st.integers(len(segment_of([])), len(segment)))
    complete = sum(len(segment_of(committed(entries[:count]))) <= size for count in range(1, len(entries) + 1))
    assert read(segment[:size]) == entries[:complete]
    assert read(segment[:size] + bytes(600)) in (entries[:complete], entries[: complete + 1])


def assert_prefix_or_error(segment, entries):
    """A record's type has no checksum, so a flip there can hide an entry. The reader's users refuse the gap."""
    with suppress(WalError):
        result = read(segment)
        assert set(result) <= set(entries)
        unbroken = list(takewhile(lambda pair: pair[0] == pair[1].raft_index, enumerate(result, 1)))
        assert len(unbroken) < len(result) or len(result) >= len(entries) - 1, "only the last record may be torn"


@given(requests, st.data())
def test_any_bit_flip_yields_a_prefix_or_an_error(datas, data):
    entries = numbered(datas, 1)
    segment = segment_of(committed(entries))
    offset, bit = data.draw(st.integers(0, len(segment) - 1)), data.draw(st.integers(0, 7))
    assert_prefix_or_error(flipped(segment, offset, bit), entries)


def test_every_bit_flip_of_one_segment_yields_a_prefix_or_an_error():
    segment = segment_of([*map(entry_record, ENTRIES[:2]), commit_record(1), *committed(ENTRIES[2:3])])
    for offset in range(len(segment)):
        for bit in range(8):
            with suppress(WalError):
                assert set(read(flipped(segment, offset, bit))) <= set(ENTRIES)


@given(st.binary(max_size=200), st.lists(st.tuples(st.integers(0, 6), st.binary(max_size=12)), max_size=5))
def test_arbitrary_bytes_raise_only_wal_error(junk, records):
    for segment in (junk, segment_of(records), segment_of(records) + junk):
        with suppress(WalError):
            read(segment)
        read_owner(segment)
        read_last_position(segment)


def test_overwritten_tail_is_replaced():
    new = RaftEntry(3, 3, NORMAL, b"from the new leader")
    records = [*map(entry_record, ENTRIES), commit_record(2), *committed([new])]
    assert read(segment_of(records)) == [*ENTRIES[:2], new]


def test_uncommitted_entries_are_held_back():
    reader = WalReader()
    segment = segment_of([*map(entry_record, ENTRIES), commit_record(3)])
    assert list(reader.read(memoryview(segment), is_last=True)) == ENTRIES[:3]
    assert (list(reader.pending), reader.owner) == (ENTRIES[3:], WalOwner("1", "c1"))


def test_committed_entry_cannot_be_replaced():
    with pytest.raises(WalError, match="entry 2 replaces a committed one"):
        read(segment_of([*committed(ENTRIES), entry_record(ENTRIES[1])]))


def test_only_the_last_segment_may_be_torn():
    torn = segment_of([*committed(ENTRIES[:4]), entry_record(ENTRIES[4])])[:-12] + bytes(1000)
    assert read(torn) == ENTRIES[:4]
    with pytest.raises(WalError, match="damaged"):
        read(torn, is_last=False)


def test_sector_that_the_disk_skipped_is_a_torn_tail():
    segment = segment_of(committed(numbered([b"first", b"x" * 2000], 1)))
    assert len(read(segment[:512] + bytes(512) + segment[1024:])) == 1


@pytest.mark.parametrize("later_entries", [0, 1, 500])
def test_bad_checksum_before_an_intact_record_is_damage(later_entries):
    segment = segment_of(committed(numbered([b"first", b"damaged", *[b"later"] * later_entries], 1)))
    with pytest.raises(WalError, match="its length or its checksum is wrong"):
        read(flipped(segment, segment.index(b"damaged")))


@pytest.mark.parametrize("later_entries", [1, 500])
def test_bad_length_is_damage_even_if_a_later_value_has_zeros(later_entries):
    entries = numbered([b"first", b"damaged", bytes(1024), *[b"later"] * later_entries], 1)
    frame = len(segment_of(committed(entries[:1])))
    with pytest.raises(WalError, match="damaged"):
        read(flipped(segment_of(committed(entries)), frame + 2, 7))


def test_leaders_snapshot_discards_the_entries_that_never_counted():
    later = numbered([b"later"], 101, term=3)
    records = [*map(entry_record, ENTRIES), commit_record(2), raft_snapshot(100, 3), commit_record(100)]
    assert read(segment_of([*records, *committed(later)])) == [*ENTRIES[:2], *later]
    with pytest.raises(WalError, match="gap: the entries 6 to 100"):
        read(segment_of(records))


def test_leaders_snapshot_inside_the_pending_entries_discards_them():
    records = [*map(entry_record, ENTRIES), commit_record(2), raft_snapshot(4, 3), commit_record(4)]
    assert read(segment_of(records)) == ENTRIES[:2]


@pytest.mark.parametrize("index", [0, 2, 4])
def test_own_snapshot_keeps_the_pending_entries(index):
    records = [*map(entry_record, ENTRIES), commit_record(2), raft_snapshot(index, 2), commit_record(5)]
    assert read(segment_of(records)) == ENTRIES


def test_chain_may_start_anywhere_but_may_not_miss_a_segment():
    first, second, third = encode_segments(committed(ENTRIES[:2]), committed(ENTRIES[2:4]), committed(ENTRIES[4:]))
    assert read(second, third) == ENTRIES[2:]
    with pytest.raises(WalError, match="does not continue the previous segment"):
        read(first, third)


@pytest.mark.parametrize("segment", [b"", bytes(4096), b"not a WAL" * 9])
def test_file_without_records_is_refused(segment):
    assert read_owner(segment) is None
    with pytest.raises(WalError):
        read(segment)


@pytest.mark.parametrize("entry", [(1, 2, 7, b""), (1, 1 << 63, NORMAL, b""), (1 << 63, 2, NORMAL, b"")])
def test_impossible_entry_is_refused(entry):
    with pytest.raises(WalError, match="its type, term or index is invalid"):
        read(segment_of([entry_record(RaftEntry(*entry))]))


def test_pending_entries_are_bounded(monkeypatch):
    monkeypatch.setattr(wal_reader, "_MAX_PENDING_BYTES", 1000)
    assert read(segment_of(committed(ENTRIES))) == ENTRIES
    with pytest.raises(WalError, match="not committed"):
        read(segment_of(list(map(entry_record, ENTRIES))))


def test_tail_search_starts_at_any_frame_boundary():
    segment = segment_of(committed(ENTRIES)) + bytes(64)
    for start in range(0, len(segment_of(committed(ENTRIES[:4]))) + 1, 8):
        assert read_last_position(segment[start:]) == (2, 5)


def test_tail_search_skips_a_torn_entry_and_needs_an_entry():
    assert read_last_position(segment_of([*committed(ENTRIES[:4]), entry_record(ENTRIES[4])])[:-12]) == (2, 4)
    assert read_last_position(segment_of([commit_record(5)])) is None


def test_tail_search_is_not_misled_by_a_wal_inside_a_value():
    inner = segment_of(committed(numbered([b"inner"], 999)))
    for padding in range(8):
        segment = segment_of(committed(numbered([b"x" * padding + inner + b"x" * 5000, b"last"], 1)))
        assert read_last_position(segment[64:]) == (2, 2)


def test_tail_search_stops_after_many_false_starts():
    unchained, _ = wal.encode_frame(*entry_record(ENTRIES[0]), 0)
    assert read_last_position(unchained * 10_000) is None
