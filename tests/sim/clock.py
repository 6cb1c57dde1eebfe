"""Virtual time: an event loop that never waits, and its clock."""

import asyncio
import itertools
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context
from datetime import UTC, datetime, timedelta
from heapq import heappop, heappush
from typing import Any, TypeVarTuple

Ts = TypeVarTuple("Ts")
EPOCH = datetime(2026, 11, 22, 3, 0, tzinfo=UTC)
FOREVER_S = 10.0**6
"""About eleven days. No scenario lasts that long, so a task that is still waiting then is stuck."""


class StuckError(AssertionError):
    """Raised if all tasks are waiting and no event can wake any of them."""


class VirtualLoop(asyncio.SelectorEventLoop):
    """A deterministic event loop: tasks run in the order in which they become ready.

    Where asyncio's loop sleeps until the next timer, this loop advances its clock. It also polls for no external input
    and compares timers as tuples, which together save a tenth of the total simulation time.
    """

    _ready: deque[asyncio.Handle]

    def __init__(self) -> None:
        super().__init__()
        self._now_s = 0.0
        self._timers: list[tuple[float, int, asyncio.TimerHandle]] = []
        self._order = itertools.count()

    def time(self) -> float:
        return self._now_s

    def call_at(
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        heappush(self._timers, (when, next(self._order), timer))
        return timer

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        """Do nothing: `_run_once` skips a cancelled timer."""

    def _run_once(self) -> None:
        timers, ready = self._timers, self._ready
        if not ready:
            while timers and timers[0][2].cancelled():
                heappop(timers)
            if not timers or self._now_s > FOREVER_S:
                raise StuckError(f"at {self._now_s:g} s")
            self._now_s = max(self._now_s, timers[0][0])
        while timers and timers[0][0] <= self._now_s:
            ready.append(heappop(timers)[2])
        for _ in range(len(ready)):
            if not (handle := ready.popleft()).cancelled():
                handle._run()


def run_in_virtual_time[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run the coroutine in virtual time, then cancel any remaining tasks. Fail if a task has died unnoticed."""
    results: list[T] = []
    unnoticed: list[dict[str, Any]] = []

    async def main() -> None:
        results.append(await coroutine)

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.get_loop().set_exception_handler(lambda _, context: unnoticed.append(context))
        runner.run(main())  # wrapped, because Runner's signal handler setup takes a repr of the result
    assert not unnoticed
    return results[0]


class VirtualClock:
    """Implement ``ports.Clock`` on the running loop."""

    def now_utc(self) -> str:
        return (EPOCH + timedelta(seconds=self.monotonic())).strftime("%Y-%m-%dT%H:%M:%SZ")

    def time(self) -> float:
        return EPOCH.timestamp() + self.monotonic()

    def steady_time(self) -> float:
        return self.time()

    def monotonic(self) -> float:
        return asyncio.get_running_loop().time()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
