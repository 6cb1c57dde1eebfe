"""Sessions on one host, over as many connections as its sshd asks for."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

import asyncssh

from orchestrator.adapters.ssh.connection import Connection, NoAnswerError, Timeouts
from orchestrator.adapters.ssh.ready import Process
from orchestrator.core.model.outcome import Failure

MOST_CONNECTIONS = 4
"""To a host with one session a connection: a heartbeat, a transfer, and two questions meanwhile."""


class Sessions:
    """Starts commands. ``refused`` is called if sshd refuses a session: it should end sessions that only wait."""

    def __init__(self, line: Connection, patience: Timeouts, refused: Callable[[], None]) -> None:
        self._first = line
        self._lines = [line]
        self._most = MOST_CONNECTIONS
        self._patience = patience
        self._refused = refused

    async def start(self, command_line: str) -> Process:
        """Start a command. If sshd refuses, try the connections in turn: a session may have ended meanwhile.

        Raises NoAnswerError, or asyncssh's errors.
        """
        give_up, turn = time.monotonic() + self._patience.unanswered_s, 0
        while True:
            line = self._lines[turn % len(self._lines)]
            turn += 1
            if (connection := await self._connection(line)) is None:
                continue
            try:
                async with asyncio.timeout(self._patience.connect_timeout_s):
                    return await connection.create_process(command_line, encoding=None)
            except asyncssh.ChannelOpenError:
                self._refused()
                if connection.is_closed() or time.monotonic() > give_up:
                    raise
            except TimeoutError as error:
                line.abort()
                name = line.endpoint.name
                raise NoAnswerError(Failure.UNREACHABLE, f"{name}: the connection no longer answers") from error
            if turn >= len(self._lines) and len(self._lines) < self._most:
                self._lines.append(line.another())
            else:
                await asyncio.sleep(0.05)

    async def _connection(self, line: Connection) -> asyncssh.SSHClientConnection | None:
        """Return a line's connection; None if the host allows no more of them. Raises NoAnswerError for the first."""
        try:
            return await line.connection()
        except NoAnswerError:
            if line is self._first:
                raise
            if line in self._lines:
                self._lines.remove(line)
            self._most = len(self._lines)
            return None

    def abort(self) -> None:
        """Drop connections that do not answer."""
        for line in self._lines:
            line.abort()

    async def close(self) -> None:
        await asyncio.gather(*(line.close() for line in self._lines))
