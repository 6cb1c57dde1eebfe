"""Shells that are started on a host in advance and wait for a script.

SSH needs one round trip to open a session and another to start a command. If both are done in advance, a call takes a
single round trip. This shortens the cluster's downtime during a restore over a slow network.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Awaitable, Callable

import asyncssh

from orchestrator.adapters.ssh.connection import SshError

Process = asyncssh.SSHClientProcess[bytes]


class ReadyShells:
    """The shells that wait for a script on one host. ``start`` is a function that starts one, or raises SshError."""

    def __init__(self, start: Callable[[], Awaitable[Process]]) -> None:
        self._start = start
        self._target_count = 0
        self._shells: deque[asyncio.Task[Process]] = deque()

    def keep(self, count: int) -> None:
        """Keep ``count`` shells waiting from now on."""
        self._target_count = count
        while len(self._shells) < self._target_count:
            self._shells.append(asyncio.ensure_future(self._start()))

    async def take(self) -> Process | None:
        """Take a waiting shell and start a replacement. Return None if no shell is waiting."""
        shell = None
        while self._shells and shell is None:
            with contextlib.suppress(SshError):
                process = await self._shells.popleft()
                shell = None if process.is_closing() else process  # skip a shell whose connection has broken
        self.keep(self._target_count)
        return shell

    def drop(self) -> None:
        """Close the waiting shells and stop replacing them, for example because the host allows only a few sessions."""
        self._target_count = 0
        while self._shells:
            task = self._shells.popleft()
            task.add_done_callback(_close_if_started)
            task.cancel()


def _close_if_started(task: asyncio.Future[Process]) -> None:
    if not task.cancelled() and not task.exception():
        task.result().close()
