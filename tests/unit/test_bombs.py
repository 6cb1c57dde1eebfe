"""Small answers of a host that stand for much memory, or for work without end."""

from __future__ import annotations

import gzip
import tracemalloc
from collections.abc import Callable

import pytest

from orchestrator.core.cost.live_keys import KEYS_MAX, PAGE_KEYS, Page, read_page, refuse_endless
from orchestrator.core.hosts.view import MasterView
from orchestrator.core.snapshots.salvage import read_candidate
from orchestrator.etcd.members import AnswerError
from orchestrator.etcd.wal import WalError
from tests.unit.etcd.test_wal import NAME

KEY = (b"/registry/pods/a/b", 1)


def read_log(content: bytes) -> object:
    return read_candidate(MasterView("master-1"), f"{NAME}\n".encode() + content)


@pytest.mark.parametrize("read", [read_page, read_log])
def test_packed_answer_takes_little_memory(read: Callable[[bytes], object]) -> None:
    bomb = gzip.compress(b"\xff" * (64 << 20), 1)
    tracemalloc.start()
    try:
        with pytest.raises((AnswerError, WalError)):
            read(bomb)
        assert tracemalloc.get_traced_memory()[1] < 16 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(
    ("keys", "of_keys", "before"), [(1, 2, 0), (PAGE_KEYS, 10**18, 0), (PAGE_KEYS, PAGE_KEYS + 1, KEYS_MAX)]
)
def test_pages_without_end_are_refused(keys: int, of_keys: int, before: int) -> None:
    with pytest.raises(AnswerError):
        refuse_endless(Page((KEY,) * keys, 1, b"further", of_keys), before)


def test_only_the_last_page_is_short() -> None:
    refuse_endless(Page((KEY,) * PAGE_KEYS, 1, b"further", PAGE_KEYS + 1), 0)
    refuse_endless(Page((KEY,), 1, None, 1), PAGE_KEYS)
