"""Store backups and read snapshots in S3, Google Cloud Storage or Azure, through the optional library obstore.

obstore takes the credentials, region and endpoint from the environment or from the machine's cloud identity. This
program never supplies them.
"""

import contextlib
import math
import posixpath
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

import obstore
from obstore.exceptions import BaseError, PermissionDeniedError, UnauthenticatedError
from obstore.store import ObjectStore

from orchestrator.adapters.stores.listing import ArchivedFileError, InvalidKeyError, list_stored_backups
from orchestrator.adapters.stores.object_client import (
    StoreTimeouts,
    check_credential_files,
    demands_checksum,
    describe_store_error,
    download,
    is_amazon,
    is_denied,
    is_offline,
    open_client,
)
from orchestrator.adapters.stores.read_back import WrongContentError, unverified_upload_error, verify_upload
from orchestrator.core.backups.catalog import (
    CHECKSUM_SUFFIX,
    MAX_CHECKSUM_BYTES,
    MAX_METADATA_BYTES,
    METADATA_SUFFIX,
    OFFLINE_FAULT,
    BackupMetadata,
    FileFingerprint,
    NameTakenError,
    StoredBackup,
    backup_file_names,
    format_metadata,
    metadata_path_for,
)
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.locations import CREDENTIALS_HINTS, ObjectStoreLocation
from orchestrator.core.text import printable
from orchestrator.errors import LoginError, OrchestratorError, UsageError, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import Progress

if TYPE_CHECKING:
    from obstore import ObjectMeta, PutResult

_PART_BYTES = 5 << 20
"""The size of each part of a multipart upload.

This is the smallest size that S3 accepts, because a whole part must be sent again if the connection breaks. With S3's
maximum of 10,000 parts, an upload can have 48 GiB.
"""
_CONCURRENT_PARTS = 4
_PART_RETRIES = 20
_MAX_SINGLE_BYTES = 5 << 30
"""The largest upload that S3 accepts in one request."""
_UPLOAD_HINT = "allow s3:PutObject; if the bucket requires encryption headers, set AWS_SERVER_SIDE_ENCRYPTION"

_METADATA_SERVICE = "169.254.169.254"
"""The address of the instance metadata service, from which a cloud machine gets its identity."""

_PAGE_KEYS = 1000
_AFTER_SLASH = chr(ord("/") + 1)
_INVALID_KEY = re.compile(r'(?:Path|Error parsing Path) "(.*?)"(?: contained empty path segment|: Encountered illegal)')

_Put = Callable[[ObjectStore], Awaitable["PutResult"]]


class ObjectStoreFiles:
    """A location in an object store.

    The class implements ``ports.BackupStore`` for a key prefix, and ``ports.StoredSnapshot`` for a single object.
    The constructor raises UsageError if the environment lacks a setting. All methods may raise LoginError or
    OrchestratorError.
    """

    def __init__(self, location: ObjectStoreLocation, limits: StoreTimeouts | None = None) -> None:
        self.progress_label = str(location)
        self._location, self._limits = location, limits or StoreTimeouts()
        self.is_write_only = self.keeps_versions = False
        # Some other servers reject a checksum header, so it is sent only if an error shows that they require it.
        self._sends_checksum = is_amazon(location)
        check_credential_files(location)
        with self._translated_errors(f"cannot use {location}"):
            self._store = open_client(location, self._limits.stalled_s, self._limits.pause_s)

    @cached_property
    def _downloader(self) -> ObjectStore:
        return open_client(self._location, None, self._limits.pause_s)

    async def store(self, name: str, part: Path, metadata: BackupMetadata, progress: Progress) -> str:
        """Upload the local file ``part`` as a backup, then upload its metadata, and return the backup's address.

        An object appears only once it is complete, and counts as a backup only once its metadata exists.
        """
        key = self._key(f"{name}{METADATA_SUFFIX}")
        with self._translated_errors(f"cannot store {self._location.child(name + metadata.suffix)}"):
            await self._require_absent(key)
        address = await self.store_companion(f"{name}{metadata.suffix}", part, metadata.file, progress)
        with self._translated_errors(f"{address} is stored and verified, but its metadata cannot be written"):
            content = format_metadata(metadata).encode()
            await self._upload(key, content, lambda client: obstore.put_async(client, key, content))
        return address

    async def store_companion(
        self, file: str, part: Path, expected: FileFingerprint | SnapshotFacts, progress: Progress
    ) -> str:
        """Upload the local file ``part`` under the name ``file``, and return its address.

        The upload is verified by reading it back, and an existing object is never overwritten. Write-only credentials
        allow neither check.
        """
        address, key = self._location.child(file), self._key(file)
        with self._translated_errors(f"cannot store {address}"):
            await self._require_absent(key)
            await self._upload(
                key,
                part,
                lambda client: obstore.put_async(
                    client, key, _read_chunks(part, progress), chunk_size=_PART_BYTES, max_concurrency=_CONCURRENT_PARTS
                ),
            )
        try:
            await verify_upload(self._download(key), expected, self._location)
        except WrongContentError:
            with self._translated_errors(f"{address} differs from the sent file, and cannot be removed"):
                await obstore.delete_async(self._store, key)
            raise
        except (BaseError, OSError) as error:
            if not is_denied(error):
                raise unverified_upload_error(str(address), expected, describe_store_error(error)) from error
            self.is_write_only = True
        return str(address)

    async def _upload(self, key: str, content: Path | bytes, put: _Put) -> None:
        """Upload with ``put`` or, if the bucket denies that, in one request that cannot overwrite an object.

        A policy against overwrites requires `If-None-Match`, which obstore cannot send with a multipart upload.
        """
        size_bytes = len(content) if isinstance(content, bytes) else content.stat().st_size  # noqa: ASYNC240
        try:
            await self._send(put, self._limits.part_s)
        except BaseError as error:
            if self._location.scheme != "s3" or not is_denied(error):
                raise
            refusal = f"the store refused: {describe_store_error(error)}; {_UPLOAD_HINT}"
            denial = LoginError(f"cannot store s3://{self._location.bucket}/{key}: {refusal}")
            if size_bytes > _MAX_SINGLE_BYTES:
                raise denial from error
            try:
                await self._send(
                    lambda client: obstore.put_async(client, key, content, mode="create", use_multipart=False),
                    self._limits.part_s * math.ceil(size_bytes / (_PART_BYTES * _CONCURRENT_PARTS)),
                    retries=2,
                )
            except BaseError as second_error:
                if is_denied(second_error) or "NotImplemented" in str(second_error):
                    raise denial from error
                raise

    async def _send(self, put: _Put, timeout_s: float, retries: int = _PART_RETRIES) -> None:
        """Upload, and upload again with a checksum if the bucket requires one."""
        client = open_client(self._location, timeout_s, self._limits.pause_s, retries, checksum=self._sends_checksum)
        try:
            version = (await put(client))["version"]
            # Google numbers every object, even in a bucket without versioning.
            self.keeps_versions = version not in (None, "null") and self._location.scheme != "gs"
        except BaseError as error:
            if self._sends_checksum or self._location.scheme != "s3" or not demands_checksum(error):
                raise
            self._sends_checksum = True
            await self._send(put, timeout_s, retries)

    async def _require_absent(self, key: str) -> None:
        try:
            await obstore.head_async(self._store, key)
        # Without the permission to list, S3 reports a missing object as "access denied".
        except FileNotFoundError, PermissionDeniedError:
            return
        raise NameTakenError(f"{self._location.scheme}://{self._location.bucket}/{key}")

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        return await list_stored_backups(self, cluster)

    async def list_files(self, subdirectory: str = "", after: str = "") -> list[ListedFile]:
        files, _ = await self._list(subdirectory, after)
        return files

    async def list_subdirectories(self, subdirectory: str) -> list[str]:
        _, directories = await self._list(subdirectory)
        return directories

    async def _list(self, subdirectory: str, after: str = "") -> tuple[list[ListedFile], list[str]]:
        """Return the files and the subdirectories below a prefix."""
        prefix = self._key(subdirectory).rstrip("/")
        with self._translated_errors(f"cannot list the backups in {self._location}"):
            if after:
                return await self._list_after(prefix, after)
            try:
                listing = await obstore.list_with_delimiter_async(self._store, prefix or None)
            except BaseError as error:
                if not _INVALID_KEY.search(str(error)):
                    raise
                return await self._list_after(prefix, _AFTER_SLASH)  # this skips `PREFIX//NAME`
        directories = [posixpath.basename(directory) for directory in listing["common_prefixes"]]
        return [_listed_file(entry) for entry in listing["objects"]], directories

    async def _list_after(self, prefix: str, after: str) -> tuple[list[ListedFile], list[str]]:
        """Obstore takes either an offset or a delimiter. So start again behind a subdirectory that fills a page."""
        start = posixpath.join(prefix, "")
        files = []
        directories = set()
        pages = obstore.list(self._store, prefix or None, offset=start + after, chunk_size=_PAGE_KEYS)
        while page := await anext(pages, None):
            for entry in page:
                name, is_directory, _ = entry["path"].removeprefix(start).partition("/")
                if is_directory:
                    directories.add(name)
                else:
                    files.append(_listed_file(entry))
            if is_directory:
                offset = start + name + _AFTER_SLASH
                pages = obstore.list(self._store, prefix or None, offset=offset, chunk_size=_PAGE_KEYS)
        return files, sorted(directories)

    async def read_head(self, name: str, size_bytes: int) -> bytes:
        with self._translated_errors(f"cannot read {self._location.child(name)}"):
            chunks = download(self._downloader, self._key(name), self._limits, size_bytes)
            return b"".join([chunk async for chunk in chunks])

    async def remove(self, file: str, *, with_archive: bool = True) -> None:
        with self._translated_errors(f"cannot remove {self._location.child(file)}"):
            for name in backup_file_names(file, with_archive=with_archive):
                try:
                    await obstore.delete_async(self._store, self._key(name))
                except FileNotFoundError:
                    continue
                except BaseError as error:
                    if not is_denied(error):
                        raise
                    raise LoginError(
                        f"the store forbids deleting {self._location.child(name)}: {describe_store_error(error)}; "
                        "omit --keep and --keep-days, and let a lifecycle rule of the bucket expire old backups"
                    ) from error

    async def size_bytes(self) -> int:
        """Return the size of the object at this location. Raises UsageError if there is none."""
        with self._translated_errors(f"cannot read {self._location}"):
            return (await obstore.head_async(self._store, self._location.key))["size"]

    async def chunks(self) -> AsyncIterator[bytes]:
        with self._translated_errors(f"cannot read {self._location}"):
            async for chunk in self._download(self._location.key):
                yield chunk

    async def read_metadata(self) -> bytes:
        if key := metadata_path_for(self._location.key):
            with contextlib.suppress(BaseError, OSError):
                if (await obstore.head_async(self._store, key))["size"] <= MAX_METADATA_BYTES:
                    return bytes(await (await obstore.get_async(self._store, key)).bytes_async())
        return b""

    async def checksums(self) -> bytes | None:
        """Return the content of the checksum file next to the snapshot.

        Return None if there is no such file, and empty bytes if the file is too large.
        """
        key = f"{self._location.key}{CHECKSUM_SUFFIX}"
        with self._translated_errors(f"cannot read {self._location}{CHECKSUM_SUFFIX}"):
            try:
                size_bytes = (await obstore.head_async(self._store, key))["size"]
            # Without the permission to list, S3 reports a missing object as "access denied".
            except FileNotFoundError, PermissionDeniedError:
                return None
            return b"".join([chunk async for chunk in self._download(key)]) if size_bytes <= MAX_CHECKSUM_BYTES else b""

    def _download(self, key: str) -> AsyncIterator[bytes]:
        return download(self._downloader, key, self._limits)

    def _key(self, name: str) -> str:
        return posixpath.join(self._location.key, name)

    @contextlib.contextmanager
    def _translated_errors(self, context: str) -> Iterator[None]:
        hint = CREDENTIALS_HINTS[self._location.scheme]
        try:
            yield
        except FileNotFoundError as error:
            raise UsageError(f"{context}: no such {'bucket' if 'NoSuchBucket' in str(error) else 'object'}") from error
        except (BaseError, OSError) as error:
            if is_offline(error):
                raise ArchivedFileError(f"{context}: {OFFLINE_FAULT}") from error
            if key := _INVALID_KEY.search(str(error)):
                raise InvalidKeyError(
                    f"{context}: the key {printable(key[1])} is not a valid path; rename it"
                ) from error
            if isinstance(error, PermissionDeniedError | UnauthenticatedError):
                raise LoginError(f"{context}: the store refused: {describe_store_error(error)}; {hint}") from error
            if _METADATA_SERVICE in str(error):  # obstore tries this service last, if it finds no other credentials
                raise LoginError(f"{context}: no credentials in the environment; {hint}") from error
            raise OrchestratorError(f"{context}: {describe_store_error(error)}", suggest_retry()) from error


def _listed_file(entry: ObjectMeta) -> ListedFile:
    return ListedFile(posixpath.basename(entry["path"]), entry["size"], entry["last_modified"].timestamp())


async def _read_chunks(part: Path, progress: Progress) -> AsyncIterator[bytes]:
    done_bytes = 0
    with part.open("rb") as file:
        while chunk := file.read(_PART_BYTES):
            yield chunk
            done_bytes += len(chunk)
            progress(done_bytes)
