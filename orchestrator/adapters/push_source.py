"""Content that can be pushed (uploaded) to a host: a local file, bytes in memory, or a file on another host.

Each class implements ``ports.PushSource``.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator
from pathlib import Path

from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import HASH_S
from orchestrator.ports import HostReadError, Remote

CHUNK_BYTES = 1024 * 1024
MAX_INLINE_BYTES = 3 << 20
"""The size limit for content that is sent inside a single SSH call. A call is compressed and a stream is not, so this
leaves room for the largest plan that is not packed."""


class FileSource:
    """A local file. If the file changes during a push, the final sha256 check fails."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._size_bytes = path.stat().st_size
        self._sha256_by_length: dict[int, str] = {}

    @property
    def size_bytes(self) -> int:
        """The size that the file had when this object was created."""
        return self._size_bytes

    async def chunks(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the bytes from ``offset`` on, in chunks of at most 1 MiB."""
        with self._path.open("rb") as file:
            file.seek(offset)
            while chunk := await asyncio.to_thread(file.read, CHUNK_BYTES):
                yield chunk

    async def sha256(self, length: int) -> str:
        """Return the sha256 of the first ``length`` bytes.

        The result is cached, because the same length is often requested for several hosts.
        """
        if length not in self._sha256_by_length:
            self._sha256_by_length[length] = await asyncio.to_thread(self._hash_prefix, length)
        return self._sha256_by_length[length]

    def _hash_prefix(self, length: int) -> str:
        digest = hashlib.sha256()
        with self._path.open("rb") as file:
            while length and (chunk := file.read(min(CHUNK_BYTES, length))):
                digest.update(chunk)
                length -= len(chunk)
        return digest.hexdigest()


class BytesSource:
    def __init__(self, content: bytes) -> None:
        self._content = content

    @property
    def size_bytes(self) -> int:
        return len(self._content)

    @property
    def inline_text(self) -> str:
        """The content as text, or an empty string if the content is not text or does not fit into a single SSH call.

        Pushing such text takes one round trip instead of four.
        """
        if len(self._content) > MAX_INLINE_BYTES or b"\0" in self._content:
            return ""
        try:
            return self._content.decode()
        except UnicodeDecodeError:
            return ""

    async def chunks(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the bytes from ``offset`` on, as a single chunk."""
        yield self._content[offset:]

    async def sha256(self, length: int) -> str:
        return hashlib.sha256(self._content[:length]).hexdigest()


class RemoteSource:
    """A file on another host. Its bytes pass through this machine without being stored here.

    ``head_script`` is the text of `head.sh`, which hashes the start of a file. ``sha256`` is the hash of the whole
    file, if it is already known.
    """

    def __init__(self, remote: Remote, path: str, size_bytes: int, head_script: str, sha256: str = "") -> None:
        self._remote = remote
        self._path = path
        self._size_bytes = size_bytes
        self._head_script = head_script
        self._sha256 = sha256

    @property
    def size_bytes(self) -> int:
        return self._size_bytes

    async def chunks(self, offset: int) -> AsyncIterator[bytes]:
        """Yield the bytes from ``offset`` on. Earlier bytes are read and discarded. Raises HostReadError."""
        async for chunk in self._remote.read(self._path, self._size_bytes):
            if offset < len(chunk):
                yield chunk[offset:]
            offset = max(0, offset - len(chunk))

    async def sha256(self, length: int) -> str:
        """Return the sha256 of the first ``length`` bytes, computed on the file's host. Raises HostReadError."""
        if length == self._size_bytes and self._sha256:
            return self._sha256
        values: dict[str, str | tuple[str, ...]] = {"path": self._path, "bytes": str(length), "hashed": "yes"}
        script = Script(file="observe/head.sh", values=values, timeout_s=HASH_S)
        output = await self._remote.query(script.command(self._head_script))
        if output.exit_code != 0:
            raise HostReadError(f"{self._remote.name}: cannot hash {self._path}: {output.reason}")
        return output.text.split()[0]
