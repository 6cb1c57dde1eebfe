"""Reads what a process on a host prints. Each reader has a limit, which asyncssh's own have not."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator

import asyncssh

from orchestrator.adapters.ssh.command_text import RUNS
from orchestrator.adapters.ssh.ready import Process

Reader = asyncssh.SSHReader[bytes]

PIECE_BYTES = 256 << 10
WORDS_BYTES = 1 << 20
"""The longest greeting, and the longest standard error."""


class TooLongError(OSError):
    """A host sends more than the answer can have. Whoever handles a broken connection handles this, too."""

    def __init__(self, most_bytes: int) -> None:
        super().__init__(f"its answer has more than {most_bytes >> 20} MiB")


async def read_rest(stream: Reader, most_bytes: int, first: bytes = b"") -> bytes:
    """Read a stream to its end, behind ``first``. Raises TooLongError."""
    rest = io.BytesIO()  # it hands its content over without a copy
    rest.write(first)
    while piece := await stream.read(PIECE_BYTES):
        if rest.tell() + len(piece) > most_bytes:
            raise TooLongError(most_bytes)
        rest.write(piece)
    return rest.getvalue()


async def read_marked(stream: Reader, most_bytes: int, first: bytes = b"") -> tuple[bytes, bytes | None]:
    """Read a stream to its end: what precedes our mark, and what follows it; None without a mark. Raises
    TooLongError."""
    while RUNS.encode() not in first:
        if not (piece := await stream.read(PIECE_BYTES)):
            return first, None
        if len(first) > WORDS_BYTES:
            raise TooLongError(WORDS_BYTES)
        first += piece
    before, _, after = first.partition(RUNS.encode())
    return before, await read_rest(stream, most_bytes, after)


async def reports(process: Process) -> AsyncIterator[list[str]]:
    """Yield the words of each line of standard output.

    A part of a line ends it, too: asyncssh returns one when unread bytes fill the channel's window, and its own
    iterator would go on for ever.
    """
    while (line := await process.stdout.readline()).endswith(b"\n"):
        yield line.decode("utf-8", "replace").split()


async def last_words(process: Process) -> bytes:
    """Wait for the end of a process, and return its standard error. Raises TooLongError."""
    _, said = await asyncio.gather(read_rest(process.stdout, WORDS_BYTES), read_rest(process.stderr, WORDS_BYTES))
    await process.wait_closed()
    return said
