"""List and read many files of any kind of directory. A store can be far away, so the requests overlap."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.backups.catalog import (
    MAX_METADATA_BYTES,
    StoredBackup,
    describe_stored_backup,
    is_backup_of,
    metadata_path_for,
)
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.errors import OrchestratorError, RefusedError, UsageError, suggest_retry
from orchestrator.ports import ReadableDirectory

_CONCURRENT_REQUESTS = 32


class ArchivedFileError(RefusedError):
    """The store keeps this file offline, as in Glacier, until someone requests it."""


class MissingFileError(UsageError):
    """A file or a directory does not exist."""


class InvalidKeyError(UsageError):
    """A listing has reached a key that the library cannot represent, such as one with `//`."""


async def map_concurrently[Item, Result](
    request: Callable[[Item], Awaitable[Result]], items: Iterable[Item]
) -> list[Result]:
    """Return the results in order. The first failure cancels the other requests."""
    slots = asyncio.Semaphore(_CONCURRENT_REQUESTS)

    async def in_turn(item: Item) -> Result:
        async with slots:
            return await request(item)

    tasks = [asyncio.create_task(in_turn(item)) for item in items]
    try:
        return await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


async def list_cluster_files(directory: ReadableDirectory, cluster: str) -> dict[str, ListedFile]:
    """Return the directory's files by name: all, or at least those that are named after the cluster."""
    try:
        files = await directory.list_files()
    except InvalidKeyError:
        if not cluster:
            raise
        files = await directory.list_files(after=f"{cluster}-")
    return {file.name: file for file in files}


async def list_stored_backups(directory: ReadableDirectory, cluster: str) -> tuple[StoredBackup, ...]:
    """Return the backups of a cluster, or of all clusters, sorted by name. Raises OrchestratorError."""
    files = await list_cluster_files(directory, cluster)
    names = sorted(name for name in files if is_backup_of(name, cluster))
    return tuple(await describe_backups(directory, names, files))


async def describe_backups(
    directory: ReadableDirectory, names: Sequence[str], files: Mapping[str, ListedFile], *, are_first: bool = True
) -> list[StoredBackup]:
    """Read the metadata of these backups. One that cannot be read is not good, but does not affect the others.

    Raises OrchestratorError if the connection fails, or if these ``are_first`` and the store refuses them all.
    """
    refusals = []

    async def describe(name: str) -> StoredBackup:
        try:
            return await describe_backup(directory, files[name], files)
        except OrchestratorError as error:
            if error.next_step == suggest_retry():
                raise
            refusals.append(error)
            return unreadable_backup(files[name], error)

    backups = await map_concurrently(describe, names)
    if are_first and refusals and not any(backup.metadata for backup in backups):
        raise refusals[0]
    return backups


async def describe_backup(
    directory: ReadableDirectory, file: ListedFile, files: Mapping[str, ListedFile]
) -> StoredBackup:
    """Read the backup's metadata file, if it is among ``files``. Raises OrchestratorError."""
    backup = describe_stored_backup(file.name, file.size_bytes, b"")
    metadata = files.get(metadata_path_for(file.name))
    if not metadata or not metadata.size_bytes:
        return backup
    try:
        text = await directory.read_head(metadata.name, min(metadata.size_bytes, MAX_METADATA_BYTES))
        backup = describe_stored_backup(file.name, file.size_bytes, text)
        # By default, a lifecycle rule of S3 moves only the files above 128 KB. A listing does not show which.
        await _require_online(directory, file)
    except ArchivedFileError:
        return replace(backup, good=False, is_offline=True)
    return backup


async def _require_online(directory: ReadableDirectory, file: ListedFile) -> None:
    try:
        await directory.read_head(file.name, 1)
    except ArchivedFileError:
        raise
    except OrchestratorError:  # a monitor may be allowed to read only the metadata
        return


def unreadable_backup(file: ListedFile, error: OrchestratorError) -> StoredBackup:
    backup = describe_stored_backup(file.name, file.size_bytes, b"")
    return replace(backup, metadata_error=f"unreadable ({error.message})")
