"""Search a directory and its subdirectories for backups, and record what is skipped. Retention never uses this."""

import asyncio
import posixpath
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.adapters.stores.file_type import HEAD_BYTES
from orchestrator.adapters.stores.listing import describe_backup, unreadable_backup
from orchestrator.core.backups.catalog import (
    StoredBackup,
    strip_backup_suffix,
)
from orchestrator.core.backups.foreign import (
    ListedFile,
    Skipped,
    SnapshotLikelihood,
    Survey,
    newest_first,
    skip_by_name,
    skip_directory,
)
from orchestrator.errors import OrchestratorError
from orchestrator.ports import ReadableDirectory
lazy from orchestrator.adapters.stores.codec import skip_by_content

_LONG_HEAD_BYTES = 1 << 20
"""bzip2 yields nothing until it has a whole block, of up to 900 kB."""
_MAX_FILES_READ = 100
_MAX_DIRECTORIES = 400
_CONCURRENT_READS = 4


async def survey_directory(
    directory: ReadableDirectory, known: Sequence[StoredBackup] = (), *, reads_content: bool = True
) -> Survey:
    """``known`` are backups whose metadata has been read. Raises OrchestratorError if ``directory`` is unreadable."""
    files, skipped = await _walk(directory)
    files_by_name = {file.name: file for file in files}
    known_by_file = {backup.file: backup for backup in known}
    reads_left = _MAX_FILES_READ if reads_content else 0
    slots = asyncio.Semaphore(_CONCURRENT_READS)

    async def examine(file: ListedFile) -> StoredBackup | Skipped:
        nonlocal reads_left
        if decided := known_by_file.get(file.name) or skip_by_name(file.name):
            return decided
        async with slots:
            # A damaged `.db` counts too, so that an older file does not silently take its place.
            if strip_backup_suffix(file.name):
                return await _describe(directory, file, files_by_name)
            if not reads_left:
                return Skipped(file.name, "not opened", SnapshotLikelihood.UNDECIDED)
            reads_left -= 1
            return await recognise(directory, file)

    results = await asyncio.gather(*map(examine, newest_first(files)))
    backups = tuple(result for result in results if isinstance(result, StoredBackup))
    skipped += [result for result in results if isinstance(result, Skipped)]
    return Survey(backups, tuple(skipped), tuple(files))


async def _walk(directory: ReadableDirectory) -> tuple[list[ListedFile], list[Skipped]]:
    files: list[ListedFile] = []
    skipped: list[Skipped] = []
    pending = deque([""])

    async def visit(path: str) -> None:
        try:
            found = await directory.list_files(path)
            names = await directory.list_subdirectories(path)
        except OrchestratorError as error:
            if not path:
                raise
            skipped.append(Skipped(f"{path}/", error.message, SnapshotLikelihood.UNREADABLE))
            return
        files.extend(replace(file, name=posixpath.join(path, file.name)) for file in found)
        for name in sorted(names, reverse=True):  # if the limit is reached, the oldest dates are skipped
            child = posixpath.join(path, name)
            if skip := skip_directory(child, found):
                skipped.append(skip)
            else:
                pending.append(child)

    remaining = _MAX_DIRECTORIES
    while pending and remaining:
        batch = [pending.popleft() for _ in range(min(len(pending), remaining, _CONCURRENT_READS))]
        remaining -= len(batch)
        await asyncio.gather(*map(visit, batch))
    reason = f"not searched, after {_MAX_DIRECTORIES} other directories"
    skipped += [Skipped(f"{path}/", reason, SnapshotLikelihood.UNREADABLE) for path in pending]
    return files, skipped


async def _describe(directory: ReadableDirectory, file: ListedFile, files: Mapping[str, ListedFile]) -> StoredBackup:
    try:
        return await describe_backup(directory, file, files)
    except OrchestratorError as error:
        return unreadable_backup(file, error)


async def recognise(directory: ReadableDirectory, file: ListedFile) -> StoredBackup | Skipped:
    if not file.size_bytes:
        return Skipped(file.name, "empty")
    try:
        head = await directory.read_head(file.name, min(file.size_bytes, HEAD_BYTES))
        skip = skip_by_content(file, head)
        if skip and skip.prospect is SnapshotLikelihood.UNDECIDED:
            head = await directory.read_head(file.name, min(file.size_bytes, _LONG_HEAD_BYTES))
            skip = skip_by_content(file, head)
    except OrchestratorError as error:
        return Skipped(file.name, error.message, SnapshotLikelihood.UNREADABLE)
    return skip or StoredBackup(file.name, taken_at_s=0, good=False, file=file.name, size_bytes=file.size_bytes)
