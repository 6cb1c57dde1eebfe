"""Reads the output of a process on a host. Unlike asyncssh's readers, these functions limit how much they read."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator

import asyncssh

from orchestrator.adapters.ssh.command_text import RUNS
from orchestrator.adapters.ssh.ready import Process

Reader = asyncssh.SSHReader[bytes]

PIECE_BYTES = 256 << 10
"""How much to read from a stream at a time."""
WORDS_BYTES = 1 << 20
"""The size limit for diagnostic text: a command's stderr, or whatever login scripts print before the command starts."""


class TooLongError(OSError):
    """A host sent more output than the limit allows.

    This is an OSError, so that code that handles a broken connection also handles this error.
    """

    def __init__(self, most_bytes: int) -> None:
        super().__init__(f"its output has more than {most_bytes >> 20} MiB")


async def read_rest(stream: Reader, most_bytes: int, first: bytes = b"") -> bytes:
    """Read a stream to its end, and return its data appended to ``already_read``. Raises OutputTooLongError."""
    buffer = io.BytesIO()  # `getvalue` returns the content without copying it
    buffer.write(first)
    while chunk := await stream.read(PIECE_BYTES):
        if buffer.tell() + len(chunk) > most_bytes:
            raise TooLongError(most_bytes)
        buffer.write(chunk)
    return buffer.getvalue()


async def read_marked(stream: Reader, most_bytes: int, first: bytes = b"") -> tuple[bytes, bytes | None]:
    """Read a stream to its end, and return the data before the start marker and the data after it.

    The second value is None if there is no marker. Raises OutputTooLongError.
    """
    while RUNS.encode() not in first:
        if not (chunk := await stream.read(PIECE_BYTES)):
            return first, None
        if len(first) > WORDS_BYTES:
            raise TooLongError(WORDS_BYTES)
        first += chunk
    before, _, after = first.partition(RUNS.encode())
    return before, await read_rest(stream, most_bytes, after)


async def reports(process: Process) -> AsyncIterator[list[str]]:
    """Yield each line of a process's standard output as a list of words.

    The iteration also stops at an incomplete line. asyncssh returns one when unread data fills the channel's window,
    and its own iterator would then loop forever.
    """
    while (line := await process.stdout.readline()).endswith(b"\n"):
        yield line.decode("utf-8", "replace").split()


async def last_words(process: Process) -> bytes:
    """Wait for a process to exit, discard its standard output and return its stderr. Raises OutputTooLongError."""
    _, stderr = await asyncio.gather(read_rest(process.stdout, WORDS_BYTES), read_rest(process.stderr, WORDS_BYTES))
    await process.wait_closed()
    return stderr
