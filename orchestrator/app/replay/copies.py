"""Open a copy of the WAL archive: in a directory on the laptop, over SFTP or in an object store."""

import asyncio
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.replay.segments import find_local_sources
from orchestrator.adapters.stores.directory import find_other_writer
from orchestrator.adapters.stores.wal_archive import list_wal_copy
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.sources.locations import open_directory
from orchestrator.core.backups.catalog import ScheduledBackupMetadata, describe_stored_backup
from orchestrator.core.backups.locations import (
    HostLocation,
    LocalLocation,
    Location,
    ObjectStoreLocation,
    SftpLocation,
    parent_of,
    parse_location,
)
from orchestrator.core.backups.wal_archive import ARCHIVE_DIRECTORY
from orchestrator.core.replay.copies import without_outdated
from orchestrator.core.replay.sources import WalSource, archive_sources
from orchestrator.core.text import printable
from orchestrator.errors import OrchestratorError, UsageError, suggest_command
from orchestrator.ports import ReadableDirectory


@dataclass(frozen=True, slots=True)
class WalCopy:
    """The WALs below ``directory``. ``store`` reads them, unless they are on the laptop.

    Attributes:
        taken_s: For a copy that was found beside a backup, the time of that backup; 0 if that is unknown.
    """

    directory: str
    sources: Sequence[WalSource]
    store: ReadableDirectory | None = None
    taken_s: float = 0


def is_in_store(typed: str) -> bool:
    return isinstance(parse_location(typed), SftpLocation | ObjectStoreLocation)


def absolute_place(typed: str) -> str:
    return typed if is_in_store(typed) else str(Path(typed).absolute())


async def open_named_copy(typed: str, session: Session) -> WalCopy:
    """Open a value of `--wal`: a directory of backups, or the archive in it. Raises OrchestratorError."""
    if not is_in_store(typed):
        return WalCopy(typed, find_local_sources(Path(typed)))
    location = parse_location(typed)
    for archive in (ARCHIVE_DIRECTORY, ""):
        copy = await _list_archive(location, archive, session)
        if copy.sources:
            return copy
    raise UsageError(f"{typed} has no archive of etcd's WAL", suggest_command("backup list", typed))


async def find_copy_beside(backup: ReadableSnapshot, session: Session) -> WalCopy | None:
    """Return the archive in the backup's directory, if there is one. The masters' own WAL does not depend on it."""
    location = parse_location(backup.address)
    if isinstance(location, HostLocation):  # each master lists its own
        return None
    directory = parent_of(location)
    try:
        copy = await _list_archive(directory, ARCHIVE_DIRECTORY, session)
        doubt = await asyncio.to_thread(_find_other_writer, copy) if isinstance(directory, LocalLocation) else None
    except OrchestratorError as error:
        session.warn(f"skipped the WAL in {directory.child(ARCHIVE_DIRECTORY)}: {error.message}")
        return None
    if doubt:
        advice = f"if you trust that user, add --wal {printable(str(directory))}"
        session.warn(f"skipped the WAL in {printable(str(directory.child(ARCHIVE_DIRECTORY)))}: {doubt}; {advice}")
    if doubt or not copy.sources:
        return None
    stored = describe_stored_backup(posixpath.basename(backup.address), 0, backup.metadata)
    own_series = stored.metadata.wal_series if isinstance(stored.metadata, ScheduledBackupMetadata) else ""
    sources = without_outdated(copy.sources, stored.taken_at_s, own_series)
    return replace(copy, sources=[replace(source, is_found=True) for source in sources], taken_s=stored.taken_at_s)


async def _list_archive(location: Location, archive: str, session: Session) -> WalCopy:
    store = await session.cleanup.enter_async_context(open_directory(location, None))
    directory = str(location).rstrip("/")
    names = [file.name for file in await list_wal_copy(store, archive=archive)]
    sources = archive_sources("", f"{directory}/{archive}".rstrip("/"), names)
    sources.sort(key=lambda source: -source.newest_piece_s)  # then the others have little or nothing to add
    return WalCopy(directory, sources, None if isinstance(location, LocalLocation) else store)


def _find_other_writer(copy: WalCopy) -> str | None:
    return next(filter(None, (find_other_writer(Path(path)) for path in _paths_in(copy))), None)


def _paths_in(copy: WalCopy) -> Iterator[str]:
    for source in copy.sources:
        for segment in source.segments:
            yield from map(source.path_of, (*segment.pieces, *segment.spare_pieces))
            if not segment.pieces:
                yield f"{source.directory}/{segment.file}"
