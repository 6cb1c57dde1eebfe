"""Recognise the snapshots of other tools in a directory, by their content."""

from __future__ import annotations

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.locations import open_directory
from orchestrator.core.backups.catalog import strip_backup_suffix
from orchestrator.core.backups.foreign import ListedFile, possible_snapshots
from orchestrator.core.backups.locations import Location
from orchestrator.errors import OrchestratorError
from orchestrator.ports import ReadableDirectory

_HEAD_BYTES = 1 << 20
"""bzip2 yields nothing until it has a whole block, of up to 900 kB."""
_MAX_FILES_READ = 100
_ENOUGH_SNAPSHOTS = 2
"""A second snapshot already means that the operator has to choose."""


async def find_foreign_snapshots(location: Location, cluster: Cluster | None) -> tuple[list[str], list[str]]:
    """Return the names of the last modified snapshots, and of the files that may or may not contain one."""
    snapshots: list[str] = []
    undecided: list[str] = []
    async with open_directory(location, cluster) as directory:
        for number, file in enumerate(possible_snapshots(await directory.list_files())):
            # A damaged `.db` counts too, so that an older file does not silently take its place.
            answer = True if strip_backup_suffix(file.name) else None
            if answer is None and number < _MAX_FILES_READ:
                answer = await _is_snapshot(directory, file)
            if answer:
                snapshots.append(file.name)
            elif answer is None:
                undecided.append(file.name)
            if len(snapshots) == _ENOUGH_SNAPSHOTS:
                break
    return snapshots, undecided


async def _is_snapshot(directory: ReadableDirectory, file: ListedFile) -> bool | None:
    from orchestrator.adapters.stores.codec import contains_snapshot

    if not file.size_bytes:
        return False
    try:
        head = await directory.read_head(file.name, min(file.size_bytes, _HEAD_BYTES))
    except OrchestratorError:
        return None
    return contains_snapshot(head, is_whole=len(head) == file.size_bytes)
