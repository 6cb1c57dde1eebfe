"""The first login to a host, which goes on in the background when a command stops waiting for it."""

from __future__ import annotations

import asyncio

from orchestrator.adapters.ssh.connection import Connection
from orchestrator.adapters.ssh.dns import is_dns_name
from orchestrator.adapters.ssh.errors import SshError

_TICK_S = 0.1


class PendingLogin:
    """Opens the connection, and measures how long the host stays silent once its turn has come.

    Attributes:
        task: Ends with the error, or with None once the connection is open.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._silent_ticks = 0
        self.task = asyncio.create_task(self._log_in())

    async def wait(self, *, is_needed: bool) -> None:
        """Wait until the login ends, or the host has been silent for too long. Earlier silence counts."""
        while not self.task.done() and not self.is_overdue(is_needed=is_needed):
            await self._connection.wait_for_first_turn()
            await asyncio.wait((self.task,), timeout=_TICK_S)

    def is_overdue(self, *, is_needed: bool) -> bool:
        silent = self._connection.silent_hop
        return silent is not None and self._silent_ticks * _TICK_S >= silent.patience_s(is_needed=is_needed)

    def describe_silence(self) -> str:
        silent = self._connection.silent_hop or self._connection
        reason = "no response in time" if self.is_overdue(is_needed=True) else "silent so far, and not waited for"
        if silent.endpoint.via and is_dns_name(silent.endpoint.settings.hostname):
            reason += f" (or DNS is slow on {silent.endpoint.via.name})"
        return silent.last_error or f"{silent.endpoint.label}: {reason}"

    async def _log_in(self) -> SshError | None:
        self._connection.start_lookup()
        async with asyncio.TaskGroup() as tasks:
            opening = tasks.create_task(self._open())
            tasks.create_task(self._count_silence(opening))
            return await opening

    async def _open(self) -> SshError | None:
        try:
            await self._connection.open()
        except SshError as error:
            return error
        return None

    async def _count_silence(self, opening: asyncio.Task[SshError | None]) -> None:
        """Count ticks instead of reading a clock: while the laptop is too busy to listen, the host is not to blame."""
        while not opening.done():
            await self._connection.wait_for_first_turn()
            silent = self._connection.silent_hop
            await asyncio.wait((opening,), timeout=_TICK_S)
            is_still_silent = silent is not None and silent is self._connection.silent_hop
            self._silent_ticks = self._silent_ticks + 1 if is_still_silent else 0
