"""Stop waiting for work that must not hold up the run. Whether a host is unreachable is decided by its connection."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field

from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.timeouts import WORKERS_S
from orchestrator.ports import Remote

_TICK_S = 0.5
"""Time is counted in ticks. While the laptop is too busy to listen, at most one of them passes."""


@dataclass(slots=True)
class SharedDeadline:
    """The timeout for a short script that hangs. Every host's reply restarts it, so it fits any number of hosts.

    ``is_held_up`` tells whether a host is waiting for the link, sudo or a password. That time does not count.
    """

    limit_s: float = WORKERS_S
    remotes: Mapping[str, Remote] = field(default_factory=dict)
    is_held_up: Callable[[str], bool] = lambda _: False
    _replies: int = 0

    async def wait[Result](self, host: str, work: Awaitable[Result]) -> Result | None:
        """Return the work's result. Cancel it and return None if the timeout expires or the host is unreachable."""
        replies = self._replies
        waited_s = 0.0

        def is_over() -> bool:
            nonlocal replies, waited_s
            if replies != self._replies:
                replies = self._replies
                waited_s = 0.0
            elif not self.is_held_up(host):
                waited_s += _TICK_S
            return waited_s >= self.limit_s or self._is_unreachable(host)

        result = await _cancel_when(is_over, work)
        self._replies += result is not None
        return result

    def _is_unreachable(self, host: str) -> bool:
        return host in self.remotes and self.remotes[host].is_unreachable

    def failure(self, host: str) -> Output:
        """Return the reason why ``wait`` has returned None."""
        if self._is_unreachable(host):
            return Output(None, failure=Failure.UNREACHABLE, detail=f"{host}: stopped responding")
        detail = f"{host}: no response within {self.limit_s:g} s"
        return Output(None, failure=Failure.TIMEOUT, detail=detail, limit_s=self.limit_s)


async def while_reachable[Result](remote: Remote, work: Awaitable[Result]) -> Result | None:
    """Return the result of work that may take long. Cancel it and return None if the host becomes unreachable."""
    return await _cancel_when(lambda: remote.is_unreachable, work)


async def _cancel_when[Result](is_over: Callable[[], bool], work: Awaitable[Result]) -> Result | None:
    task = asyncio.ensure_future(work)
    try:
        while True:
            await asyncio.wait((task,), timeout=_TICK_S)
            if task.done():
                return task.result()
            if is_over():
                return None
    finally:
        task.cancel()
