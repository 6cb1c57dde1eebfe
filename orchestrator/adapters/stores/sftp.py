"""Files on another host over SFTP: backups stored there, and snapshots read from there.

The route to that host is the operator's ssh_config. Its host key is checked in the same way as for a host of the
inventory, and the only login is by key.
"""

from __future__ import annotations

import contextlib
import posixpath
import stat
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import asyncssh

from orchestrator.adapters.ssh.connection import Connection, NoAnswerError, Timeouts
from orchestrator.adapters.ssh.route import Endpoint, named
from orchestrator.adapters.stores.read_back import WrongContentError, compare, unverified
from orchestrator.core.backups.catalog import (
    FACTS_ENDING,
    MOST_FACTS_BYTES,
    BackupMetadata,
    FileFacts,
    StoredBackup,
    belongs,
    beside,
    facts_text,
    files_of,
    kept,
)
from orchestrator.core.backups.checksums import CHECKSUM_ENDING, MOST_CHECKSUM_BYTES
from orchestrator.core.backups.locations import Sftp
from orchestrator.core.model.outcome import Failure
from orchestrator.errors import (
    LoginError,
    OrchestratorError,
    UnreachableError,
    UsageError,
    suggest_external,
    suggest_retry,
)
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import Progress

_PIECE_BYTES = 4 << 20
"""asyncssh sends a piece as many concurrent requests: on a slow route each piece costs one round trip."""


@contextlib.asynccontextmanager
async def open_sftp(place: Sftp) -> AsyncIterator[SftpFiles]:
    """Connect to a place. Raises UnreachableError, LoginError or UsageError."""
    async with contextlib.AsyncExitStack() as stack:
        line = _line(named(place.login), stack)
        try:
            await line.open()
            client = await stack.enter_async_context(await (await line.connection()).start_sftp_client())
        except NoAnswerError as error:
            kind = LoginError if error.failure is Failure.LOGIN else UnreachableError
            raise kind(error.detail, suggest_external("sftp", place.login)) from error
        except (asyncssh.Error, OSError) as error:
            raise UnreachableError(
                f"{place}: SFTP is not available: {error}", suggest_external("sftp", place.login)
            ) from error
        yield SftpFiles(client, place)


def _line(endpoint: Endpoint, stack: contextlib.AsyncExitStack) -> Connection:
    """Open a line so that a bastion is closed after the lines through it."""
    line = Connection(endpoint, _line(endpoint.via, stack) if endpoint.via else None, Timeouts())
    stack.push_async_callback(line.close)
    return line


class SftpFiles:
    """Implements ``ports.BackupStore`` for a folder, and ``ports.StoredSnapshot`` for a single file."""

    def __init__(self, client: asyncssh.SFTPClient, place: Sftp) -> None:
        self.progress_label = str(place)
        self._client = client
        self._place = place
        self._folder = place.path.removeprefix("~/") or "."  # a relative path starts at the home folder

    async def store(self, name: str, part: Path, facts: BackupMetadata, progress: Progress) -> str:
        return await self._keep(name, f"{name}{facts.ending}", part, facts.file, progress, facts)

    async def store_companion(self, file: str, part: Path, facts: FileFacts, progress: Progress) -> str:
        return await self._keep(file, file, part, facts, progress)

    async def _keep(
        self,
        name: str,
        file_name: str,
        part: Path,
        sent: FileFacts | SnapshotFacts,
        progress: Progress,
        facts: BackupMetadata | None = None,
    ) -> str:
        path, arriving = self._path(file_name), self._path(f"{name}.part")
        with self._translated_errors(f"{self._place}: cannot keep {file_name}"):
            await self._make_folder()
            if await self._client.exists(path):
                raise OrchestratorError(f"{self._place.child(file_name)} already exists", suggest_retry())
            private = asyncssh.SFTPAttrs(permissions=0o600)
            file = await self._client.open(arriving, "xb", attrs=private)  # never touches another process's part file
            try:
                await self._write(file, part, progress)
            except BaseException:
                await self._discard(arriving)
                raise
        address = str(self._place.child(f"{name}.part"))
        try:
            await compare(self._pieces(arriving), sent, self._place)
        except WrongContentError:
            await self._discard(arriving)
            raise
        except (asyncssh.Error, OSError) as error:
            raise unverified(address, sent, str(error)) from error
        with self._translated_errors(f"{address} is stored and verified, but cannot become {file_name}"):
            if facts:
                await self._put_facts(name, facts)
            await self._rename(arriving, path)
        return str(self._place.child(file_name))

    async def _discard(self, path: str) -> None:
        with contextlib.suppress(asyncssh.Error, OSError):
            await self._client.remove(path)

    async def _make_folder(self) -> None:
        if not await self._client.exists(self._folder):
            await self._client.makedirs(self._folder, asyncssh.SFTPAttrs(permissions=0o700), exist_ok=True)

    async def _write(self, file: asyncssh.SFTPClientFile, part: Path, progress: Progress) -> None:
        done = 0
        async with file:
            with part.open("rb") as source:
                while piece := source.read(_PIECE_BYTES):
                    await file.write(piece)
                    done += len(piece)
                    progress(done)
            await _flush(file)

    async def _put_facts(self, name: str, facts: BackupMetadata) -> None:
        path = self._path(f"{name}{FACTS_ENDING}")
        async with self._client.open(path, "wb", attrs=asyncssh.SFTPAttrs(permissions=0o600)) as file:
            await file.write(facts_text(facts).encode())
            await _flush(file)

    async def _rename(self, old: str, new: str) -> None:
        """Rename without overwriting another file: SFTP's own rename refuses that."""
        await self._client.rename(old, new)

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        found = []
        with self._translated_errors(f"{self._place}: cannot list the backups"):
            for entry in await self._client.readdir(self._folder):
                file = _text(entry.filename)
                if belongs(file, cluster):
                    found.append(kept(file, entry.attrs.size or 0, await self._read_facts(beside(file))))
        return tuple(sorted(found, key=lambda it: it.name))

    async def _read_facts(self, name: str) -> bytes:
        try:
            async with self._client.open(self._path(name), "rb") as file:
                content = await file.read()
        except asyncssh.SFTPNoSuchFile:
            return b""
        assert isinstance(content, bytes)
        return content

    async def remove(self, file: str) -> None:
        with self._translated_errors(f"{self._place}: cannot remove {file}"):
            for name in files_of(file):
                with contextlib.suppress(asyncssh.SFTPNoSuchFile):
                    await self._client.remove(self._path(name))

    async def size_bytes(self) -> int:
        """Return the size of the single file that the place names. Raises UsageError if there is none."""
        with self._translated_errors(f"cannot read {self._place}"):
            attrs = await self._client.stat(self._folder)
        if not stat.S_ISREG(attrs.permissions or stat.S_IFREG):
            raise UsageError(f"{self._place} is not a file")
        return attrs.size or 0

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yield the single file that the place names."""
        with self._translated_errors(f"cannot read {self._place}"):
            async for piece in self._pieces(self._folder):
                yield piece

    async def _pieces(self, path: str) -> AsyncIterator[bytes]:
        async with self._client.open(path, "rb") as file:
            while piece := await file.read(_PIECE_BYTES):
                assert isinstance(piece, bytes)
                yield piece

    async def read_metadata(self) -> bytes:
        """Return the facts beside the single file that the place names; empty if they cannot be read."""
        if path := beside(self._folder):
            with contextlib.suppress(asyncssh.Error, OSError):
                async with self._client.open(path, "rb") as file:
                    content = await file.read(MOST_FACTS_BYTES)
                    assert isinstance(content, bytes)
                    return content
        return b""

    async def checksums(self) -> bytes | None:
        """Return the checksum file beside the single file that the place names."""
        path = f"{self._folder}{CHECKSUM_ENDING}"
        with self._translated_errors(f"cannot read {self._place}{CHECKSUM_ENDING}"):
            if not await self._client.isfile(path):
                return None
            try:
                async with self._client.open(path, "rb") as file:
                    content = await file.read(MOST_CHECKSUM_BYTES)
            except asyncssh.SFTPPermissionDenied:
                return b""
        assert isinstance(content, bytes)
        return content

    def _path(self, name: str) -> str:
        return posixpath.join(self._folder, name)

    @contextlib.contextmanager
    def _translated_errors(self, what: str) -> Iterator[None]:
        try:
            yield
        except asyncssh.SFTPNoSuchFile as error:
            raise UsageError(f"{what}: {error.reason}", suggest_external("sftp", self._place.login)) from error
        except (asyncssh.Error, OSError) as error:
            raise OrchestratorError(f"{what}: {error}", suggest_retry()) from error


async def _flush(file: asyncssh.SFTPClientFile) -> None:
    """Flush to the disk, if the server offers that (`fsync@openssh.com`)."""
    with contextlib.suppress(asyncssh.SFTPOpUnsupported):
        await file.fsync()


def _text(name: str | bytes) -> str:
    return name if isinstance(name, str) else name.decode("utf-8", "replace")
