"""Streams a file to a host no faster than it arrives. SSH alone would queue 2 MB ahead of every other call."""

import asyncio
import contextlib
from collections import deque

import asyncssh

from orchestrator.adapters.ssh.streams import Process
from orchestrator.adapters.uplink import Priority, SendTicket, UplinkGate

_PIECES_PER_WINDOW = 4
_NO_HOST = ""
"""An upload stops no host's clock: it may last an hour, in which a call to the same host must still time out."""


class Upload:
    """Writes to ``process``. An idle ``shell`` on the same connection acknowledges each piece."""

    def __init__(self, uplink: UplinkGate, process: Process, shell: Process) -> None:
        self._uplink = uplink
        self._process = process
        self._shell = shell
        self._unconfirmed: deque[tuple[asyncio.Task[None], int]] = deque()  # receipts and sizes
        self._unconfirmed_bytes = 0

    async def write(self, data: bytes) -> None:
        """Send the data. Raises OSError or one of asyncssh's errors if the process takes no more."""
        offset = 0
        while offset < len(data):
            await self._wait_for_receipts()
            piece = data[offset : offset + self._uplink.window_bytes // _PIECES_PER_WINDOW]
            offset += len(piece)
            ticket = await self._uplink.admit(_NO_HOST, len(piece), Priority.UPLOAD)
            self._process.stdin.write(piece)
            await self._process.stdin.drain()
            self._shell.stdin.write(b"echo\n")
            self._unconfirmed.append((asyncio.create_task(self._await_receipt(ticket)), len(piece)))
            self._unconfirmed_bytes += len(piece)

    async def _wait_for_receipts(self) -> None:
        """Wait until at most a window is unconfirmed. Otherwise a dead host would keep taking turns."""
        while self._unconfirmed_bytes > self._uplink.window_bytes:
            receipt, size_bytes = self._unconfirmed.popleft()
            await asyncio.wait((receipt,))
            self._unconfirmed_bytes -= size_bytes

    async def _await_receipt(self, ticket: SendTicket) -> None:
        with contextlib.suppress(asyncssh.Error, OSError):
            if await self._shell.stdout.read(1):
                self._uplink.confirm(ticket)
        self._uplink.forget(ticket)
