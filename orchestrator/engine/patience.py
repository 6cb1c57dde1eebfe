"""How long to wait for a worker. A connection's own limits take minutes, and no master may wait that long."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Any, TypeVar

from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.timeouts import BRIEFLY_SILENT_S, SILENT_S, WORKERS_S
from orchestrator.ports import Remote, Uplink

_Result = TypeVar("_Result")
_TICKS = 5
"""The limit is counted in this many parts. While the laptop is too busy to listen, at most one of them passes."""


@dataclass(slots=True)
class Patience:
    """The one limit that all workers share. It begins again with every answer, so it does not depend on their number.

    Attributes:
        uplink: Tells whether a host waits for its turn on the link. That time does not count.
        is_asking: Whether the operator is typing a password, which does not count either.
    """

    limit_s: float = WORKERS_S
    uplink: Uplink | None = None
    is_asking: Callable[[], bool] = lambda: False
    _answers: int = 0

    async def wait(self, host: str, work: Awaitable[_Result]) -> _Result | None:
        """Return the result of short work on a worker. Cancel it and return None if the limit passes."""
        task = asyncio.ensure_future(work)
        quiet_ticks = 0
        try:
            while quiet_ticks < _TICKS:
                answers = self._answers
                await asyncio.wait((task,), timeout=self.limit_s / _TICKS)
                if task.done():
                    self._answers += 1
                    return task.result()
                is_quiet = answers == self._answers and not self._is_held_up(host)
                quiet_ticks = quiet_ticks + 1 if is_quiet else 0
            return None
        finally:
            task.cancel()

    def _is_held_up(self, host: str) -> bool:
        return self.is_asking() or (self.uplink is not None and self.uplink.is_waiting(host))

    def failure(self, host: str) -> Output:
        """Return what stands for the answer of a worker that has missed the limit."""
        detail = f"{host}: no answer within {self.limit_s:g} s"
        return Output(None, failure=Failure.TIMEOUT, detail=detail, limit_s=self.limit_s)


def time_limit(uplink: Uplink | None, host: str, limit_s: float) -> AbstractAsyncContextManager[object]:
    """Like `asyncio.timeout`, but without the time in which the host waits for the laptop's link."""
    return uplink.timeout(host, limit_s) if uplink else asyncio.timeout(limit_s)


async def while_responding(remote: Remote, work: Awaitable[_Result]) -> _Result | None:
    """Return the result of work that may take long. Cancel it and return None if the host falls silent."""
    task = asyncio.ensure_future(work)
    watch = asyncio.ensure_future(_wait_until_silent(remote))
    awaited: set[asyncio.Future[Any]] = {task, watch}
    try:
        await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
        return task.result() if task.done() else watch.result()
    finally:
        task.cancel()
        watch.cancel()


async def _wait_until_silent(remote: Remote) -> None:
    responds = True
    while responds:
        await asyncio.sleep(BRIEFLY_SILENT_S)
        output = await remote.query(Command(("true",), give_up_s=SILENT_S))
        responds = not output.failure
