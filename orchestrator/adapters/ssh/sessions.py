"""Opens SSH sessions on one host, and adds connections if its sshd limits the sessions per connection.

Shells can be started in advance, to wait for a script. Opening a session, starting a shell and hearing from it take
one round trip each. If these are done in advance, a call takes a single round trip. This shortens the cluster's
downtime during a restore over a slow network.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Awaitable, Callable

import asyncssh

from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.interpreter import MAX_REMEMBERED_BYTES, Interpreter
from orchestrator.adapters.ssh.streams import Process
from orchestrator.core.model.outcome import Failure

MAX_USED_SHELLS = 3
"""How many shells are kept after their calls. A run seldom has more calls to one host at once."""
_OPENING_BYTES = 600
"""About how much is sent to open a session and start its command."""


class ReadyShells:
    """The shells that wait for a script on one host. ``start`` is a function that starts one, or raises SshError."""

    def __init__(self, start: Callable[[], Awaitable[Interpreter]]) -> None:
        self._start = start
        self._target_count = 0
        self._shells: deque[asyncio.Task[Interpreter]] = deque()

    def keep(self, count: int) -> None:
        """Keep ``count`` shells waiting from now on."""
        self._target_count = count
        while len(self._shells) < self._target_count:
            self._shells.append(asyncio.ensure_future(self._start()))

    async def take(self) -> Interpreter | None:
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


def _close_if_started(task: asyncio.Future[Interpreter]) -> None:
    if not task.cancelled() and not task.exception():
        task.result().close()


class UsedShells:
    """The shells on one host that have ended a call, and still have its scripts."""

    def __init__(self) -> None:
        self._shells: list[Interpreter] = []

    def take(self, text: bytes) -> Interpreter | None:
        """Take the shell that lacks the least of the text. Among equals, leave those that remember more."""
        self._shells = [shell for shell in self._shells if not shell.is_closing()]
        if len(self._shells) > 1:
            self._shells.sort(key=lambda shell: (shell.missing_bytes(text), shell.remembered_bytes))
        return self._shells.pop(0) if self._shells else None

    def give_back(self, shell: Interpreter) -> None:
        if shell.remembered_bytes > MAX_REMEMBERED_BYTES:
            shell.close()
            return
        self._shells.append(shell)
        if len(self._shells) > MAX_USED_SHELLS:
            emptiest = min(self._shells, key=lambda shell: shell.remembered_bytes)
            self._shells.remove(emptiest)
            emptiest.close()

    def drop(self) -> None:
        while self._shells:
            self._shells.pop().close()


MAX_CONNECTIONS = 4
"""The limit on connections to one host.

If sshd allows only one session per connection, this is enough for a heartbeat, a file transfer and two other commands.
"""


class SessionOpener:
    """Starts commands on one host, each in its own SSH session.

    ``on_refused`` is called when sshd refuses a session. That callback should close idle sessions.
    """

    def __init__(self, connection: Connection, timeouts: Timeouts, on_refused: Callable[[], None]) -> None:
        self._first_connection = connection
        self._connections = [connection]
        self._max_connections = MAX_CONNECTIONS
        self._timeouts = timeouts
        self._on_refused = on_refused

    async def start(self, command_line: str) -> Process:
        """Start a command and return its process.

        If sshd refuses the session, try the connections in turn, because another session may have ended in the
        meantime. If all of them refuse, add a connection. Raises SshError or one of asyncssh's errors.
        """
        name = self._first_connection.endpoint.name
        uplink = self._first_connection.uplink
        deadline_s = uplink.host_time_s(name) + self._timeouts.reconnect_s
        turn = 0
        while True:
            connection = self._connections[turn % len(self._connections)]
            turn += 1
            if (client := await self._connect(connection)) is None:
                continue
            parcel = await uplink.admit(name, _OPENING_BYTES, connection.priority)
            try:
                async with uplink.timeout(name, self._timeouts.connect_timeout_s):
                    process = await client.create_process(command_line, encoding=None)
            except asyncssh.ChannelOpenError:
                self._on_refused()
                if client.is_closed() or uplink.host_time_s(name) > deadline_s:
                    raise
            except TimeoutError as error:
                connection.abort()
                raise SshError(Failure.UNREACHABLE, f"{name}: the connection stopped responding") from error
            else:
                uplink.confirm(parcel)
                return process
            if turn >= len(self._connections) and len(self._connections) < self._max_connections:
                self._connections.append(connection.clone())
            else:
                await asyncio.sleep(0.05)

    async def _connect(self, connection: Connection) -> asyncssh.SSHClientConnection | None:
        """Return the open asyncssh connection, or None if the host does not accept an additional connection.

        Raises SshError if the connection that fails is the host's first one.
        """
        try:
            return await connection.ensure_connected()
        except SshError:
            if connection is self._first_connection:
                raise
            if connection in self._connections:
                self._connections.remove(connection)
            self._max_connections = len(self._connections)
            return None

    def abort(self) -> None:
        for connection in self._connections:
            connection.abort()

    async def close(self) -> None:
        await asyncio.gather(*(connection.close() for connection in self._connections))
