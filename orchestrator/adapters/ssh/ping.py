"""The two signs of life of an SSH connection: bytes that arrive, and the reply to a ping."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import override

import asyncssh


class _EmptySession(asyncssh.SSHClientSession[bytes]):
    @override
    def connection_made(self, chan: asyncssh.SSHClientChannel[bytes]) -> None:
        chan.close()
        raise InterruptedError  # asyncssh would go on to request a shell


async def ping(connection: asyncssh.SSHClientConnection | None) -> bool:
    """Open a session without a command, and return whether sshd has replied. A refusal is a reply too."""
    if connection is None:
        return False
    with contextlib.suppress(asyncssh.Error, OSError):
        await connection.create_session(_EmptySession, encoding=None)
    return not await has_closed(connection)


async def has_closed(connection: asyncssh.SSHClientConnection) -> bool:
    """Tell a broken connection from a refused session. asyncssh raises the same error for both, and closes later."""
    await asyncio.sleep(0)
    return bool(connection.is_closed())


def call_on_bytes(connection: asyncssh.SSHClientConnection, callback: Callable[[], None]) -> None:
    """Wrap the connection's `asyncio.Protocol.data_received`. On a slow link, one SSH packet can take seconds."""
    receive = connection.data_received

    def data_received(data: bytes, datatype: asyncssh.DataType = None) -> None:
        receive(data, datatype)
        callback()

    connection.data_received = data_received  # type: ignore[method-assign]
