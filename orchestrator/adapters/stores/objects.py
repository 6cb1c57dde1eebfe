"""Objects of S3, Google Cloud Storage and Azure through one library, obstore: an optional part of the installation.

The library takes credentials, region and endpoint from the environment, or from the machine's own identity; never
from us.
"""

from __future__ import annotations

import contextlib
import posixpath
from collections.abc import AsyncIterator, Iterator
from functools import cached_property
from pathlib import Path

import obstore
from obstore.exceptions import BaseError, PermissionDeniedError, UnauthenticatedError
from obstore.store import ObjectStore

from orchestrator.adapters.stores.object_client import Limits, cause_of, download, open_client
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
from orchestrator.core.backups.locations import Objects
from orchestrator.errors import LoginError, OrchestratorError, UsageError, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import Progress

_PIECE_BYTES = 5 << 20
"""The part size of an upload, the smallest that S3 accepts: a cut repeats a whole part. 10,000 parts hold 48 GiB."""
_AT_ONCE = 4
_PART_RETRIES = 20
_HOW = "docs/backup.md lists what the environment must hold"

_METADATA = "169.254.169.254"
"""Where a machine of a cloud finds its own identity."""


class ObjectFiles:
    """Implements ``ports.BackupStore`` below a prefix, and ``ports.StoredSnapshot`` for a single object.

    Raises UsageError if the environment lacks a setting; all methods raise LoginError or OrchestratorError.
    """

    def __init__(self, place: Objects, limits: Limits | None = None) -> None:
        self.progress_label = str(place)
        self._place, self._limits = place, limits or Limits()
        with self._translated_errors(f"cannot use {place}"):
            self._store = open_client(place, self._limits.stalled_s, self._limits.pause_s)

    @cached_property
    def _uploader(self) -> ObjectStore:
        return open_client(self._place, self._limits.part_s, self._limits.pause_s, _PART_RETRIES)

    @cached_property
    def _downloader(self) -> ObjectStore:
        return open_client(self._place, None, self._limits.pause_s)

    async def store(self, name: str, part: Path, facts: BackupMetadata, progress: Progress) -> str:
        """Upload the object, then its facts: an object exists only when it is whole, and counts only with its facts."""
        address = await self.store_companion(f"{name}{facts.ending}", part, facts.file, progress)
        with self._translated_errors(f"{address} is stored and verified, but its metadata cannot be written"):
            await obstore.put_async(self._store, self._key(f"{name}{FACTS_ENDING}"), facts_text(facts).encode())
        return address

    async def store_companion(self, file: str, part: Path, facts: FileFacts | SnapshotFacts, progress: Progress) -> str:
        address, key = self._place.child(file), self._key(file)
        with self._translated_errors(f"cannot keep {address}"):
            await self._refuse_existing(key)
            pieces = _pieces(part, progress)
            await obstore.put_async(self._uploader, key, pieces, chunk_size=_PIECE_BYTES, max_concurrency=_AT_ONCE)
        try:
            await compare(self._read(key), facts, self._place)
        except WrongContentError:
            with self._translated_errors(f"{address} differs from the sent file, and cannot be removed"):
                await obstore.delete_async(self._store, key)
            raise
        except (BaseError, OSError) as error:
            raise unverified(str(address), facts, cause_of(error)) from error
        return str(address)

    async def _refuse_existing(self, key: str) -> None:
        try:
            await obstore.head_async(self._store, key)
        except FileNotFoundError:
            return
        raise OrchestratorError(f"{self._place.scheme}://{self._place.bucket}/{key} already exists", suggest_retry())

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        found = []
        with self._translated_errors(f"cannot list the backups in {self._place}"):
            async for page in obstore.list(self._store, self._place.key or None):
                for entry in page:
                    folder, file = posixpath.split(entry["path"])
                    if folder == self._place.key and belongs(file, cluster):
                        found.append(kept(file, entry["size"], await self._read_facts(beside(file))))
        return tuple(sorted(found, key=lambda it: it.name))

    async def _read_facts(self, name: str) -> bytes:
        try:
            return bytes(await (await obstore.get_async(self._store, self._key(name))).bytes_async())
        except FileNotFoundError:
            return b""

    async def remove(self, file: str) -> None:
        with self._translated_errors(f"cannot remove {self._place.child(file)}"):
            for name in files_of(file):
                with contextlib.suppress(FileNotFoundError):
                    await obstore.delete_async(self._store, self._key(name))

    async def size_bytes(self) -> int:
        """Return the size of the single object that the place names. Raises UsageError if there is none."""
        with self._translated_errors(f"cannot read {self._place}"):
            return (await obstore.head_async(self._store, self._place.key))["size"]

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yield the single object that the place names."""
        with self._translated_errors(f"cannot read {self._place}"):
            async for piece in self._read(self._place.key):
                yield piece

    async def read_metadata(self) -> bytes:
        """Return the facts beside the single object that the place names; empty if they cannot be read."""
        if key := beside(self._place.key):
            with contextlib.suppress(BaseError, OSError):
                if (await obstore.head_async(self._store, key))["size"] <= MOST_FACTS_BYTES:
                    return bytes(await (await obstore.get_async(self._store, key)).bytes_async())
        return b""

    async def checksums(self) -> bytes | None:
        """Return the checksum file beside the single object that the place names."""
        key = f"{self._place.key}{CHECKSUM_ENDING}"
        with self._translated_errors(f"cannot read {self._place}{CHECKSUM_ENDING}"):
            try:
                size_bytes = (await obstore.head_async(self._store, key))["size"]
            except (FileNotFoundError, PermissionDeniedError):  # S3 denies a missing key to those who may not list
                return None
            return b"".join([piece async for piece in self._read(key)]) if size_bytes <= MOST_CHECKSUM_BYTES else b""

    def _read(self, key: str) -> AsyncIterator[bytes]:
        return download(self._downloader, key, self._limits)

    def _key(self, name: str) -> str:
        return posixpath.join(self._place.key, name)

    @contextlib.contextmanager
    def _translated_errors(self, what: str) -> Iterator[None]:
        try:
            yield
        except FileNotFoundError as error:
            raise UsageError(f"{what}: no such {'bucket' if 'NoSuchBucket' in str(error) else 'object'}") from error
        except (PermissionDeniedError, UnauthenticatedError) as error:
            raise LoginError(f"{what}: the store refused: {cause_of(error)}; {_HOW}") from error
        except (BaseError, OSError) as error:
            if _METADATA in str(error):  # the last resort of the library, which finds no credentials elsewhere
                raise LoginError(f"{what}: no credentials in the environment; {_HOW}") from error
            raise OrchestratorError(f"{what}: {cause_of(error)}", suggest_retry()) from error


async def _pieces(part: Path, progress: Progress) -> AsyncIterator[bytes]:
    done = 0
    with part.open("rb") as file:
        while piece := file.read(_PIECE_BYTES):
            yield piece
            done += len(piece)
            progress(done)
