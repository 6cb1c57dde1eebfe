"""Reads the output of a process on a host. Unlike asyncssh's readers, these functions limit how much they read."""

import asyncio
import io
import re
from collections.abc import AsyncIterator, Callable

import asyncssh

from orchestrator.adapters.ssh.command_text import START_MARKER

Process = asyncssh.SSHClientProcess[bytes]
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


class CallOutput:
    """One call's part of a stream. It ends with a mark that no output contains, and three digits of exit status.

    Attributes:
        exit_code: None until the end has been read, and also if the stream has ended without the mark.
    """

    def __init__(self, stream: Reader, end_mark: bytes) -> None:
        self.exit_code: int | None = None
        self._stream = stream
        self._end = re.compile(re.escape(end_mark) + rb"(\d{3})")
        self._end_bytes = len(end_mark) + 3
        self._first_byte = end_mark[:1]
        self._held_back = b""

    async def read(self, size_bytes: int) -> bytes:
        """Return the next bytes, or none at the end."""
        data = b""
        while not data and self.exit_code is None:
            chunk = await self._stream.read(size_bytes)
            if not chunk:
                break
            data = self._without_end(self._held_back + chunk)
        return data

    def _without_end(self, data: bytes) -> bytes:
        if end := self._end.search(data):
            self.exit_code = int(end[1])
            return data[: end.start()]
        cut = data.rfind(self._first_byte, -self._end_bytes)  # the end may have arrived in part
        if cut < 0:
            cut = len(data)
        self._held_back = data[cut:]
        return data[:cut]


async def read_to_end(stream: Reader | CallOutput, max_bytes: int, watcher: Watcher | None = None) -> bytes:
    """Read a stream to its end, and return its data. Raises OutputTooLongError."""
    buffer = io.BytesIO()  # `getvalue` returns the content without copying it
    while True:
        if watcher and buffer.tell() <= CHUNK_BYTES:
            watcher(buffer.getvalue())
        if not (chunk := await stream.read(CHUNK_BYTES)):
            return buffer.getvalue()
        if buffer.tell() + len(chunk) > max_bytes:
            raise OutputTooLongError(max_bytes)
        buffer.write(chunk)


async def read_past_marker(stream: Reader) -> tuple[bytes, bytes | None]:
    """Read up to the start marker. Return the data before it, and as much as has already arrived after it.

    The data before the marker comes from login scripts or sudo. The second value is None if the stream ends without a
    marker. Raises OutputTooLongError.
    """
    data = b""
    while START_MARKER.encode() not in data:
        if not (chunk := await stream.read(CHUNK_BYTES)):
            return data, None
        if len(data) > MAX_DIAGNOSTIC_BYTES:
            raise OutputTooLongError(MAX_DIAGNOSTIC_BYTES)
        data += chunk
    before, _, after = data.partition(START_MARKER.encode())
    return before, after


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
