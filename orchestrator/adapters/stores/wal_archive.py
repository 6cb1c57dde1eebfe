"""List the WAL archive in a backup directory on a master, or in a copy of one. This needs no key."""

import posixpath
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from orchestrator.adapters.stores.listing import MissingFileError, map_concurrently
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.wal_archive import (
    ARCHIVE_DIRECTORY,
    ArchiveFile,
    WalArchive,
    copied_archive,
    parse_archive,
    wal_base,
)
from orchestrator.core.backups.wal_pieces import PIECES_DIRECTORY, SERIES_PATTERN
from orchestrator.core.model.call import Script
from orchestrator.core.replay.sources import list_segments
from orchestrator.core.timeouts import QUERY_S
from orchestrator.errors import UsageError
from orchestrator.ports import ReadableDirectory, Remote

_POSITION_BYTES = 100


async def list_master_archive(remote: Remote, directory: str, scripts: Mapping[str, str]) -> WalArchive:
    """Return the archive in a master's backup directory, with the live WAL that continues it. Raises UsageError."""
    script = Script(file="observe/wal_archive.sh", values={"folder": directory}, timeout_s=QUERY_S)
    output = await remote.query(script.command(scripts[script.file]))
    if output.exit_code != 0:
        raise UsageError(f"{remote.name}: cannot list {directory}/{ARCHIVE_DIRECTORY}: {output.reason}")
    return parse_archive(output.text.splitlines())


async def list_copied_archive(directory: ReadableDirectory, backups: Iterable[StoredBackup]) -> WalArchive:
    """Return the histories that these backups name, in a copy of a backup directory. Raises OrchestratorError."""
    histories = {base.history for backup in backups if (base := wal_base(backup))}
    listed = await list_wal_copy(directory, histories)
    files = [ArchiveFile(file.name, file.size_bytes, int(file.modified_s)) for file in listed]
    positions = {}
    for file in files:
        if file.name.endswith("/.next"):
            content = await directory.read_head(f"{ARCHIVE_DIRECTORY}/{file.name}", _POSITION_BYTES)
            positions[posixpath.dirname(file.name)] = content.decode("ascii", errors="replace")
    return copied_archive(files, positions)


async def list_wal_copy(
    backups: ReadableDirectory, histories: Collection[str] | None = None, archive: str = ARCHIVE_DIRECTORY
) -> list[ListedFile]:
    """Return the files in `wal/` beside the backups, of all histories or of these. The names are relative to `wal/`.

    A year has 200,000 pieces, so only those are listed whose segment has no closed file, or is the last closed one.
    Raises OrchestratorError.
    """

    async def directories_in(path: str) -> list[str]:
        try:
            return await backups.list_subdirectories(posixpath.join(archive, path))
        except MissingFileError:
            return []

    async def files_in(path: str) -> list[ListedFile]:
        try:
            files = await backups.list_files(posixpath.join(archive, path))
        except MissingFileError:
            return []
        return [replace(file, name=f"{path}/{file.name}") for file in files]

    async def list_series(name: str) -> list[ListedFile]:
        files = await files_in(name)
        closed = list_segments(file.name.removeprefix(f"{name}/") for file in files if file.size_bytes)
        replaced = {segment.file.partition(".")[0] for segment in closed[:-1]}
        segments = set(await directories_in(f"{PIECES_DIRECTORY}/{name}")) - replaced
        pieces = await map_concurrently(files_in, [f"{PIECES_DIRECTORY}/{name}/{each}" for each in sorted(segments)])
        return [*files, *(piece for listing in pieces for piece in listing)]

    directories = [*await directories_in(""), *await directories_in(PIECES_DIRECTORY)]
    names = {name for name in directories if re.fullmatch(SERIES_PATTERN, name)}
    if histories is not None:
        names = {name for name in names if name.rpartition("-")[0] in histories}
    return [*files for files in await map_concurrently(list_series, sorted(names))]
