"""List the copy of a WAL archive, in a local directory, over SFTP or in an object store. This needs no key."""

import posixpath
import re
from collections.abc import Collection
from dataclasses import replace

from orchestrator.adapters.stores.listing import MissingFileError, map_concurrently
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.wal_archive import ARCHIVE_DIRECTORY
from orchestrator.core.backups.wal_pieces import PIECES_DIRECTORY, SERIES_PATTERN
from orchestrator.core.replay.sources import list_segments
from orchestrator.ports import ReadableDirectory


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
