"""Reading the end of a WAL. `tests/integration/templates/test_salvage.py` covers WALs written by real etcd."""

import contextlib
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orchestrator.etcd.wal import WalEnd, WalError, commit_frame, length_without_zeros, read_wal_end
from tests.unit.etcd.wal_files import NAME

STATE = WalEnd(term=3, index=120, committed=118, state_term=3, vote=-7)


def wal_bytes(*states: WalEnd) -> bytes:
    """Return a WAL file with one record per state, each committing up to that state's index."""
    content = b""
    for state in states:
        crc = read_wal_end(NAME, [content]).crc if content else 0
        content += commit_frame(replace(state, crc=crc, committed=0))
    return content + bytes(64)


def test_record_commits_the_newest_entry() -> None:
    end = read_wal_end(NAME, [wal_bytes(STATE)])
    assert (end.committed, end.state_term, end.vote) == (120, 3, -7)
    assert end.offset % 8 == 0
    assert commit_frame(WalEnd(index=120, committed=120)) == b""


def test_new_file_without_an_entry_ends_before_its_first_index() -> None:
    end = read_wal_end(NAME, [wal_bytes(STATE)])
    assert (end.term, end.index) == (3, 0x63)


def test_wal_ends_before_damaged_record() -> None:
    whole = wal_bytes(STATE, WalEnd(term=4, index=130, state_term=4))
    first = read_wal_end(NAME, [wal_bytes(STATE)])
    torn = bytearray(whole)
    torn[first.offset + 14] ^= 1
    assert read_wal_end(NAME, [whole]).committed == 130
    assert read_wal_end(NAME, [bytes(torn)]) == first


@pytest.mark.parametrize("name", ["", "0.tmp", "../0000000000000001-0000000000000064.wal", f"{NAME}\n"])
def test_other_names_are_refused(name: str) -> None:
    with pytest.raises(WalError, match="is not a file of a write-ahead log"):
        read_wal_end(name, [wal_bytes(STATE)])


@given(st.binary(max_size=200), st.integers(0, 100), st.binary(max_size=8))
@example(b"", 0, b"")
def test_arbitrary_bytes_raise_only_wal_error(content: bytes, start: int, more: bytes) -> None:
    good = bytearray(wal_bytes(STATE))
    good[start : start + len(more)] = more
    for data in (content, bytes(good)):
        with contextlib.suppress(WalError):
            read_wal_end(NAME, [data])


def test_result_is_independent_of_chunk_boundaries() -> None:
    whole = wal_bytes(STATE, WalEnd(term=4, index=130, state_term=4))
    assert read_wal_end(NAME, (bytes([byte]) for byte in whole)) == read_wal_end(NAME, [whole])


@pytest.mark.parametrize("data_bytes", [0, 1, 65_536, 65_537])
@pytest.mark.parametrize("zero_bytes", [0, 1, 65_536, 200_000])
def test_only_the_zeros_at_the_end_are_not_counted(data_bytes, zero_bytes):
    data = b"\1".rjust(data_bytes, b"\0")[:data_bytes]

    assert length_without_zeros(memoryview(data + bytes(zero_bytes))) == data_bytes
