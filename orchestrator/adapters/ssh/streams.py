"""Reads the output of a process on a host. Unlike asyncssh's readers, these functions limit how much they read."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator, Callable

import asyncssh

from orchestrator.adapters.ssh.command_text import START_MARKER
from orchestrator.adapters.ssh.sessions import Process

Reader = asyncssh.SSHReader[bytes]
Watcher = Callable[[bytes], None]
"""Receives all output so far whenever more arrives, up to about ``CHUNK_BYTES``."""

CHUNK_BYTES = 256 << 10
"""How much to read from a stream at a time."""
MAX_DIAGNOSTIC_BYTES = 1 << 20
"""The size limit for diagnostic text: a command's stderr, or whatever login scripts print before the command starts."""


class OutputTooLongError(OSError):
    """A host sent more output than the limit allows.

    This is an OSError, so that code that handles a broken connection also handles this error.
    """

    def __init__(self, max_bytes: int) -> None:
        super().__init__(f"its output has more than {max_bytes >> 20} MiB")


async def read_to_end(
    stream: Reader, max_bytes: int, already_read: bytes = b"", watcher: Watcher | None = None
) -> bytes:
    """Read a stream to its end, and return its data appended to ``already_read``. Raises OutputTooLongError."""
    buffer = io.BytesIO()  # `getvalue` returns the content without copying it
    buffer.write(already_read)
    while True:
        if watcher and buffer.tell() <= CHUNK_BYTES:
            watcher(buffer.getvalue())
        if not (chunk := await stream.read(CHUNK_BYTES)):
            return buffer.getvalue()
        if buffer.tell() + len(chunk) > max_bytes:
            raise OutputTooLongError(max_bytes)
        buffer.write(chunk)


async def read_split_at_marker(
    stream: Reader, max_bytes: int, already_read: bytes = b"", watcher: Watcher | None = None
) -> tuple[bytes, bytes | None]:
    """Read a stream to its end, and return the data before the start marker and the data after it.

    The start marker is the fixed line that every command prints first, so the data before it comes from login scripts
    or sudo. The second value is None if there is no marker. Raises OutputTooLongError.
    """
    while START_MARKER.encode() not in already_read:
        if not (chunk := await stream.read(CHUNK_BYTES)):
            return already_read, None
        if len(already_read) > MAX_DIAGNOSTIC_BYTES:
            raise OutputTooLongError(MAX_DIAGNOSTIC_BYTES)
        already_read += chunk
    before, _, after = already_read.partition(START_MARKER.encode())
    return before, await read_to_end(stream, max_bytes, after, watcher)


async def read_lines_as_words(process: Process) -> AsyncIterator[list[str]]:
    """Yield each line of a process's standard output as a list of words.

    The iteration also stops at an incomplete line. asyncssh returns such a line when unread data fills the channel's
    window. asyncssh's own iterator would loop forever in that case.
    """
    while (line := await process.stdout.readline()).endswith(b"\n"):
        yield line.decode("utf-8", "replace").split()


async def wait_and_read_stderr(process: Process) -> bytes:
    """Wait for a process to exit, discard its standard output and return its stderr. Raises OutputTooLongError."""
    _, stderr = await asyncio.gather(
        read_to_end(process.stdout, MAX_DIAGNOSTIC_BYTES), read_to_end(process.stderr, MAX_DIAGNOSTIC_BYTES)
    )
    await process.wait_closed()
    return stderr
