"""Opens SSH sessions on one host, and adds connections if its sshd limits the sessions per connection.

Shells can be started in advance, to wait for a script. Opening a session, starting a shell and hearing from it take
one round trip each. If these are done in advance, a call takes a single round trip. This shortens the cluster's
downtime during a restore over a slow network.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable

import asyncssh

from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.interpreter import MAX_REMEMBERED_BYTES, Interpreter
from orchestrator.adapters.ssh.ping import has_closed
from orchestrator.adapters.ssh.streams import Process
from orchestrator.core.model.outcome import Failure

MAX_IDLE_SHELLS = 5
"""A run seldom has more calls to one host at once."""
_OPENING_BYTES = 1600
"""About how much is sent to open a session and start a shell in it."""


class ShellPool:
    """The root shells on one host. ``start`` is a function that starts one, or raises SshError.

    Attributes:
        waiting: How many calls are waiting for a shell.
    """

    def __init__(self, start: Callable[[], Awaitable[Interpreter]]) -> None:
        self.waiting = 0
        self._start = start
        self._spare_count = 0
        self._idle: list[Interpreter] = []
        self._starting: list[asyncio.Task[SshError | None]] = []
        self._has_changed = asyncio.Event()

    def keep_spare(self, count: int) -> None:
        self._spare_count = count
        self._fill()

    def take_idle(self, text: bytes) -> Interpreter | None:
        """Take the shell that lacks the least of the text. Among equals, leave those that remember more."""
        self._idle = [shell for shell in self._idle if not shell.is_closing()]
        if len(self._idle) > 1:
            self._idle.sort(key=lambda shell: (shell.missing_bytes(text), shell.remembered_bytes))
        return self._idle.pop(0) if self._idle else None

    async def take(self, text: bytes) -> Interpreter:
        """Take the first shell that is free. With a slow sudo, a call ends sooner than a new shell starts."""
        self.waiting += 1
        starts: list[asyncio.Task[SshError | None]] = []
        try:
            while not (shell := self.take_idle(text)):
                for start in starts:
                    if start.done() and not start.cancelled() and (error := start.result()):
                        raise error
                self._fill()
                starts = self._starting.copy()
                self._has_changed.clear()
                await self._has_changed.wait()
        finally:
            self.waiting -= 1
        self._fill()
        return shell

    def give_back(self, shell: Interpreter) -> None:
        if shell.remembered_bytes > MAX_REMEMBERED_BYTES:
            shell.close()
            return
        self._idle.append(shell)
        self._has_changed.set()
        if len(self._idle) > MAX_IDLE_SHELLS + self.waiting and (emptiest := self.take_idle(b"")):
            emptiest.close()

    def drop(self) -> None:
        """Close the shells that no call waits for, and keep no spare ones. The host may allow only a few sessions."""
        self._spare_count = 0
        while len(self._idle) > self.waiting:
            self._idle.pop().close()
        while len(self._starting) > self.waiting:
            self._starting.pop().cancel()

    def _fill(self) -> None:
        self._starting = [start for start in self._starting if not start.done()]
        while len(self._idle) + len(self._starting) < max(self.waiting, self._spare_count):
            self._starting.append(asyncio.create_task(self._add_shell()))

    async def _add_shell(self) -> SshError | None:
        try:
            self.give_back(await self._start())
        except SshError as error:
            return error
        finally:
            self._has_changed.set()
        return None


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
            ticket = await uplink.admit(name, _OPENING_BYTES, connection.peer.priority)
            try:
                async with self._acknowledgement():
                    process = await client.create_process(command_line, encoding=None)
            except asyncssh.ChannelOpenError:
                if await has_closed(client) or uplink.host_time_s(name) > deadline_s:
                    raise
                self._on_refused()
            else:
                uplink.confirm(ticket)
                return process
            if turn >= len(self._connections) and len(self._connections) < self._max_connections:
                self._connections.append(connection.clone())
            else:
                await asyncio.sleep(0.05)

    @contextlib.asynccontextmanager
    async def _acknowledgement(self) -> AsyncIterator[None]:
        """Limit the wait for a reply that takes no work. If there is none, drop the connections and raise SshError.

        The limit runs only while pings get replies, so they come from a gateway that has lost the host.
        """
        name = self._first_connection.endpoint.name
        try:
            async with self._first_connection.uplink.timeout(name, self._timeouts.stage_s):
                yield
        except TimeoutError as error:
            self.abort()
            raise SshError(Failure.UNREACHABLE, f"{name}: the connection stopped responding") from error

    async def read_acknowledgement(self, process: Process) -> None:
        """Read one byte. If it is late although pings get replies, race it against a new login. Raises SshError."""
        first = self._first_connection
        try:
            async with first.uplink.timeout(first.endpoint.name, self._timeouts.connect_timeout_s):
                await process.stdout.readexactly(1)
        except TimeoutError:
            with contextlib.ExitStack() as logins:
                for connection in self._connections:
                    connection.start_login()
                    logins.callback(connection.drop_login)
                async with self._acknowledgement():
                    await process.stdout.readexactly(1)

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
            connection.monitor.remove(connection.peer)
            return None

    def abort(self) -> None:
        for connection in self._connections:
            connection.abort()

    async def close(self) -> None:
        await asyncio.gather(*(connection.close() for connection in self._connections))
