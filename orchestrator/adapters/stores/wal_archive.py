"""List the WAL archive in a backup directory on a master, or in a copy of one."""

import posixpath
from collections.abc import Iterable, Mapping

from orchestrator.adapters.stores.wal_copy import list_wal_copy
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.wal_archive import (
    ARCHIVE_DIRECTORY,
    ArchiveFile,
    WalArchive,
    copied_archive,
    parse_archive,
    wal_base,
)
from orchestrator.core.model.call import Script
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
