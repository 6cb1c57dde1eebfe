"""After a failure, an attempt finds out whether a newer attempt has taken over."""

import asyncio

import pytest

from orchestrator.engine import fence
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.errors import LockedError
from tests.support import builders


class Master:
    """A stand-in for a connection, which returns the name of an attempt or hangs."""

    def __init__(self, attempt):
        self.attempt = attempt

    async def read(self, path, max_bytes):
        if self.attempt is None:
            await asyncio.Event().wait()
        yield self.attempt


async def test_hung_master_does_not_hide_a_newer_attempt() -> None:
    remotes = {"master-1": Master(None), "master-2": Master(b"1-a1b2c3"), "master-3": Master(b"2-d4e5f6")}
    with pytest.raises(LockedError, match="master-3"):
        await fence.Fence(builders.plan(), "1-a1b2c3", remotes, SharedDeadline(0.2)).raise_if_fenced()
