"""The end of a write-ahead log. `tests/integration/templates/test_salvage.py` reads the logs of real etcds."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orchestrator.etcd.wal import WalEnd, WalError, commit_frame, read_wal_end
from tests.unit.etcd.wal_files import NAME

STATE = WalEnd(term=3, index=120, committed=118, state_term=3, vote=-7)


def file(*states: WalEnd) -> bytes:
    """The first records of a log: each commits up to the index of one state."""
    content = b""
    for state in states:
        crc = read_wal_end(NAME, [content]).crc if content else 0
        content += commit_frame(replace(state, crc=crc, committed=0))
    return content + bytes(64)


def test_record_commits_the_newest_entry() -> None:
    end = read_wal_end(NAME, [file(STATE)])
    assert (end.committed, end.state_term, end.vote) == (120, 3, -7)
    assert end.offset % 8 == 0
    assert commit_frame(WalEnd(index=120, committed=120)) == b""


def test_new_file_without_an_entry_ends_before_its_first_index() -> None:
    end = read_wal_end(NAME, [file(STATE)])
    assert (end.term, end.index) == (3, 0x63)


def test_damaged_record_ends_the_log_before_it() -> None:
    whole = file(STATE, WalEnd(term=4, index=130, state_term=4))
    first = read_wal_end(NAME, [file(STATE)])
    torn = bytearray(whole)
    torn[first.offset + 14] ^= 1
    assert read_wal_end(NAME, [whole]).committed == 130
    assert read_wal_end(NAME, [bytes(torn)]) == first


@pytest.mark.parametrize("name", ["", "0.tmp", "../0000000000000001-0000000000000064.wal", f"{NAME}\n"])
def test_other_names_are_refused(name: str) -> None:
    with pytest.raises(WalError, match="is not a file of a write-ahead log"):
        read_wal_end(name, [file(STATE)])


@given(st.binary(max_size=200), st.integers(0, 100), st.binary(max_size=8))
@example(b"", 0, b"")
def test_hostile_bytes_raise_nothing_else(content: bytes, start: int, more: bytes) -> None:
    good = bytearray(file(STATE))
    good[start : start + len(more)] = more
    for told in (content, bytes(good)):
        with contextlib.suppress(WalError):
            read_wal_end(NAME, [told])


def test_pieces_may_end_anywhere() -> None:
    whole = file(STATE, WalEnd(term=4, index=130, state_term=4))
    assert read_wal_end(NAME, (bytes([byte]) for byte in whole)) == read_wal_end(NAME, [whole])
