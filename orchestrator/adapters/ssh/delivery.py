"""Sends bytes to a process on a host when the laptop's link has room for them, and finds out when they have arrived."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque

from orchestrator.adapters.ssh.streams import Process
from orchestrator.adapters.uplink import Parcel, Priority, UplinkGate

_PACKET_BYTES = 500
"""What SSH adds to a call and its receipt, through a bastion."""
_PIECES_PER_WINDOW = 4
_NO_HOST = ""
"""An upload stops no host's clock: it may last an hour, in which a call to the same host must still time out."""

_receipts: set[asyncio.Task[None]] = set()  # asyncio keeps only weak references to tasks


async def send(uplink: UplinkGate, host: str, priority: Priority, process: Process, data: bytes) -> asyncio.Task[None]:
    """Write the data in its turn. Return a task that ends when the data has arrived or the process has gone."""
    parcel = await uplink.admit(host, len(data) + _PACKET_BYTES, priority)
    with contextlib.suppress(BrokenPipeError):  # the process has ended, and its output says why
        process.stdin.write(data)
    return _request_receipt(uplink, parcel, process)


class Upload:
    """Streams a file to a process. SSH alone would put 2 MB into the link's queue, ahead of every other call."""

    def __init__(self, uplink: UplinkGate, process: Process) -> None:
        self._uplink = uplink
        self._process = process
        self._unconfirmed: deque[tuple[asyncio.Task[None], int]] = deque()  # receipts and sizes
        self._unconfirmed_bytes = 0

    async def write(self, data: bytes) -> None:
        """Send the data. Raises OSError or one of asyncssh's errors if the process takes no more."""
        offset = 0
        while offset < len(data):
            await self._wait_for_receipts()
            piece = data[offset : offset + self._uplink.window_bytes // _PIECES_PER_WINDOW]
            offset += len(piece)
            parcel = await self._uplink.admit(_NO_HOST, len(piece), Priority.UPLOAD)
            self._process.stdin.write(piece)
            await self._process.stdin.drain()
            self._unconfirmed.append((_request_receipt(self._uplink, parcel, self._process), len(piece)))
            self._unconfirmed_bytes += len(piece)

    async def _wait_for_receipts(self) -> None:
        """Wait until at most a window is unconfirmed. Otherwise a dead host would keep taking turns."""
        while self._unconfirmed_bytes > self._uplink.window_bytes:
            receipt, size_bytes = self._unconfirmed.popleft()
            await asyncio.wait((receipt,))
            self._unconfirmed_bytes -= size_bytes


def _request_receipt(uplink: UplinkGate, parcel: Parcel, process: Process) -> asyncio.Task[None]:
    async def wait() -> None:
        if process.is_closing():
            uplink.forget(parcel)
            return
        connection = process.channel.get_connection()
        # sshd answers a keep-alive once it has read all that came before, however busy the host's shell is. asyncssh
        # has no public way to send one.
        await connection._make_global_request(b"keepalive@openssh.com")
        if connection.is_closed():
            uplink.forget(parcel)
        else:
            uplink.confirm(parcel)

    receipt = asyncio.create_task(wait())
    _receipts.add(receipt)
    receipt.add_done_callback(_receipts.discard)
    return receipt
