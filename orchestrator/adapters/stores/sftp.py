"""Store backups and read snapshots on another host over SFTP.

The operator's ssh_config determines the route to that host. Its host key is checked in the same way as for a host of
the inventory.
"""

import contextlib
import posixpath
import stat
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import asyncssh

from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.route import resolve_login_endpoint
from orchestrator.adapters.ssh.scope import current_scope
from orchestrator.adapters.stores.listing import MissingFileError, list_stored_backups
from orchestrator.adapters.stores.read_back import WrongContentError, unverified_upload_error, verify_upload
from orchestrator.core.backups.catalog import (
    CHECKSUM_SUFFIX,
    MAX_CHECKSUM_BYTES,
    MAX_METADATA_BYTES,
    METADATA_SUFFIX,
    BackupMetadata,
    FileFingerprint,
    NameTakenError,
    StoredBackup,
    backup_file_names,
    format_metadata,
    metadata_path_for,
)
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.locations import SftpLocation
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
from orchestrator.reasons import CONNECTION_LOST, reason_for

_CHUNK_BYTES = 4 << 20
"""How much to transfer at a time. asyncssh splits a chunk into concurrent requests, so it costs one round trip."""


@contextlib.asynccontextmanager
async def open_sftp(location: SftpLocation) -> AsyncIterator[SftpFiles]:
    """Connect to an SFTP location and yield access to its files. Raises UnreachableError, LoginError or UsageError."""
    async with contextlib.AsyncExitStack() as stack:
        connection = Connection.shared(resolve_login_endpoint(location.login), Timeouts(), current_scope(stack))
        try:
            await connection.open()
            client = await stack.enter_async_context(await (await connection.ensure_connected()).start_sftp_client())
        except SshError as error:
            error_class = LoginError if error.failure is Failure.LOGIN else UnreachableError
            raise error_class(error.detail, suggest_external("sftp", location.login)) from error
        except (asyncssh.Error, OSError) as error:
            raise UnreachableError(
                f"{location}: SFTP is not available: {reason_for(error, CONNECTION_LOST)}",
                suggest_external("sftp", location.login),
            ) from error
        yield SftpFiles(client, location)


class SftpFiles:
    """A location on an SFTP server.

    The class implements ``ports.BackupStore`` for a directory, and ``ports.StoredSnapshot`` for a single file.
    """

    is_write_only = keeps_versions = False

    def __init__(self, client: asyncssh.SFTPClient, location: SftpLocation) -> None:
        self.progress_label = str(location)
        self._client = client
        self._location = location
        self._base_path = location.path.removeprefix("~/") or "."  # a relative path starts at the home directory

    async def store(self, name: str, part: Path, metadata: BackupMetadata, progress: Progress) -> str:
        """Upload and verify the local file ``part`` as a backup, write its metadata file, and return its address."""
        return await self._upload(name, f"{name}{metadata.suffix}", part, metadata.file, progress, metadata)

    async def store_companion(self, file: str, part: Path, expected: FileFingerprint, progress: Progress) -> str:
        """Upload and verify ``part``, a backup's extra file such as its secrets archive, and return its address."""
        return await self._upload(file, file, part, expected, progress)

    async def _upload(
        self,
        name: str,
        file_name: str,
        part: Path,
        expected: FileFingerprint | SnapshotFacts,
        progress: Progress,
        metadata: BackupMetadata | None = None,
    ) -> str:
        """Upload the local file ``part``, and return its address on the server.

        The file is written to `NAME.part` and verified by reading it back. Then the metadata, if any, is written, and
        the file is renamed to ``file_name``.
        """
        path, part_path = self._path(file_name), self._path(f"{name}.part")
        with self._translated_errors(f"{self._location}: cannot store {file_name}"):
            await self._make_directory()
            final_paths = [path, self._path(f"{name}{METADATA_SUFFIX}")]
            try:  # The part file reserves the name.
                file = await self._client.open(part_path, "xb", attrs=asyncssh.SFTPAttrs(permissions=0o600))
            except asyncssh.SFTPError:  # Version 3 of the protocol has no code for an existing file.
                await self._require_absent(part_path, *final_paths)
                raise
            try:
                await self._require_absent(*final_paths)
                await self._write(file, part, progress)
            except BaseException:
                await self._discard(part_path)
                raise
        address = str(self._location.child(f"{name}.part"))
        try:
            await verify_upload(self._read_chunks(part_path), expected, self._location)
        except WrongContentError:
            await self._discard(part_path)
            raise
        except (asyncssh.Error, OSError) as error:
            raise unverified_upload_error(address, expected, reason_for(error, CONNECTION_LOST)) from error
        with self._translated_errors(f"{address} is stored and verified, but cannot be renamed to {file_name}"):
            if metadata:
                await self._write_metadata_file(name, metadata)
            await self._rename(part_path, path)
        return str(self._location.child(file_name))

    async def _require_absent(self, *paths: str) -> None:
        for path in paths:
            if await self._client.exists(path):
                raise NameTakenError(self._location.child(posixpath.basename(path)))

    async def _discard(self, path: str) -> None:
        with contextlib.suppress(asyncssh.Error, OSError):
            await self._client.remove(path)

    async def _make_directory(self) -> None:
        if not await self._client.exists(self._base_path):
            await self._client.makedirs(self._base_path, asyncssh.SFTPAttrs(permissions=0o700), exist_ok=True)

    async def _write(self, file: asyncssh.SFTPClientFile, part: Path, progress: Progress) -> None:
        done_bytes = 0
        async with file:
            with part.open("rb") as source:
                while chunk := source.read(_CHUNK_BYTES):
                    await file.write(chunk)
                    done_bytes += len(chunk)
                    progress(done_bytes)
            await _flush(file)

    async def _write_metadata_file(self, name: str, metadata: BackupMetadata) -> None:
        path = self._path(f"{name}{METADATA_SUFFIX}")
        async with self._client.open(path, "wb", attrs=asyncssh.SFTPAttrs(permissions=0o600)) as file:
            await file.write(format_metadata(metadata).encode())
            await _flush(file)

    async def _rename(self, old: str, new: str) -> None:
        """Rename a file. SFTP's standard rename refuses to overwrite an existing file."""
        await self._client.rename(old, new)

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        """Return the backups of the given cluster, or of all clusters, sorted by name."""
        return await list_stored_backups(self, cluster)

    async def list_files(self, subdirectory: str = "", after: str = "") -> list[ListedFile]:
        entries = await self._list_entries(subdirectory)
        files = []
        for name, attributes in entries.items():
            mode = attributes.permissions or stat.S_IFREG  # a server may omit any attribute
            if stat.S_ISREG(mode) and name > after:
                files.append(ListedFile(name, attributes.size or 0, attributes.mtime or 0))
        return files

    async def list_subdirectories(self, subdirectory: str) -> list[str]:
        entries = await self._list_entries(subdirectory)
        return [name for name, attributes in entries.items() if stat.S_ISDIR(attributes.permissions or 0)]

    async def _list_entries(self, subdirectory: str) -> dict[str, asyncssh.SFTPAttrs]:
        """Return the attributes of a directory's entries by name. A link has those of its target."""
        directory = self._path(subdirectory)
        entries = {}
        with self._translated_errors(f"{self._location}: cannot list the backups"):
            for entry in await self._client.readdir(directory):
                name = _decode_name(entry.filename)
                if name in (".", ".."):
                    continue
                path = posixpath.join(directory, name)
                entries[name] = entry.attrs
                if stat.S_ISLNK(entry.attrs.permissions or 0) and await self._client.exists(path):
                    entries[name] = await self._client.stat(path)
        return entries

    async def read_head(self, name: str, size_bytes: int) -> bytes:
        with self._translated_errors(f"cannot read {self._location.child(name)}"):
            async with self._client.open(self._path(name), "rb") as file:
                if size_bytes > _CHUNK_BYTES:  # asyncssh would send requests far beyond the file's end
                    size_bytes = min(size_bytes, (await file.stat()).size or size_bytes)
                content = await file.read(size_bytes)
        assert isinstance(content, bytes)
        return content

    async def remove(self, file: str, *, with_archive: bool = True) -> None:
        with self._translated_errors(f"{self._location}: cannot remove {file}"):
            for name in backup_file_names(file, with_archive=with_archive):
                with contextlib.suppress(asyncssh.SFTPNoSuchFile):
                    await self._client.remove(self._path(name))

    async def size_bytes(self) -> int:
        """Return the size of the file at this location. Raises UsageError if there is none."""
        with self._translated_errors(f"cannot read {self._location}"):
            attrs = await self._client.stat(self._base_path)
        if not stat.S_ISREG(attrs.permissions or stat.S_IFREG):
            raise UsageError(f"{self._location} is not a file")
        return attrs.size or 0

    async def chunks(self) -> AsyncIterator[bytes]:
        with self._translated_errors(f"cannot read {self._location}"):
            async for chunk in self._read_chunks(self._base_path):
                yield chunk

    async def _read_chunks(self, path: str) -> AsyncIterator[bytes]:
        async with self._client.open(path, "rb") as file:
            while chunk := await file.read(_CHUNK_BYTES):
                assert isinstance(chunk, bytes)
                yield chunk

    async def read_metadata(self) -> bytes:
        if path := metadata_path_for(self._base_path):
            with contextlib.suppress(asyncssh.Error, OSError):
                async with self._client.open(path, "rb") as file:
                    content = await file.read(MAX_METADATA_BYTES)
                    assert isinstance(content, bytes)
                    return content
        return b""

    async def checksums(self) -> bytes | None:
        """Return the content of the checksum file next to the snapshot.

        Return None if there is no such file, and empty bytes if access to the file is denied.
        """
        path = f"{self._base_path}{CHECKSUM_SUFFIX}"
        with self._translated_errors(f"cannot read {self._location}{CHECKSUM_SUFFIX}"):
            if not await self._client.isfile(path):
                return None
            try:
                async with self._client.open(path, "rb") as file:
                    content = await file.read(MAX_CHECKSUM_BYTES)
            except asyncssh.SFTPPermissionDenied:
                return b""
        assert isinstance(content, bytes)
        return content

    def _path(self, name: str) -> str:
        return posixpath.join(self._base_path, name)

    @contextlib.contextmanager
    def _translated_errors(self, context: str) -> Iterator[None]:
        try:
            yield
        except asyncssh.SFTPNoSuchFile as error:
            raise MissingFileError(
                f"{context}: {error.reason}", suggest_external("sftp", self._location.login)
            ) from error
        except (asyncssh.Error, OSError) as error:
            is_lost = isinstance(error, asyncssh.SFTPConnectionLost | asyncssh.SFTPNoConnection)
            is_refusal = isinstance(error, asyncssh.SFTPError) and not is_lost  # such as a full disk, or no permission
            next_step = suggest_external("sftp", self._location.login) if is_refusal else suggest_retry()
            raise OrchestratorError(f"{context}: {reason_for(error, CONNECTION_LOST)}", next_step) from error


async def _flush(file: asyncssh.SFTPClientFile) -> None:
    """Flush the file to the server's disk, if the server supports `fsync@openssh.com`."""
    with contextlib.suppress(asyncssh.SFTPOpUnsupported):
        await file.fsync()


def _decode_name(name: str | bytes) -> str:
    return name if isinstance(name, str) else name.decode("utf-8", "replace")
