"""List the WAL archive in a backup directory, on a master or on the laptop."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.file_status import is_directory, is_file
from orchestrator.adapters.listing import suggest_listing
from orchestrator.core.backups.wal_archive import ARCHIVE_DIRECTORY, WalArchive, parse_archive
from orchestrator.core.model.call import Script
from orchestrator.core.timeouts import QUERY_S
from orchestrator.errors import UsageError
from orchestrator.ports import Remote


async def list_master_archive(remote: Remote, directory: str, scripts: Mapping[str, str]) -> WalArchive:
    """Return the archive in a master's backup directory, with the live WAL that continues it. Raises UsageError."""
    script = Script(file="observe/wal_archive.sh", values={"folder": directory}, timeout_s=QUERY_S)
    output = await remote.query(script.command(scripts[script.file]))
    if output.exit_code != 0:
        raise UsageError(f"{remote.name}: cannot list {directory}/{ARCHIVE_DIRECTORY}: {output.reason}")
    return parse_archive(output.text.splitlines())


def list_local_archive(directory: Path) -> WalArchive:
    """Return the archive in a copy of a master's backup directory. Raises UsageError."""
    try:
        lines = list(_describe_files(directory / ARCHIVE_DIRECTORY))
    except OSError as error:
        next_step = suggest_listing(Path(error.filename or directory))
        raise UsageError(f"cannot read {error.filename}: {error.strerror}", next_step) from error
    has_archiver_position = any(line.startswith("next ") for line in lines)
    return replace(parse_archive(lines), is_uploaded_copy=not has_archiver_position)


def _describe_files(archive: Path) -> Iterator[str]:
    """Describe the archive's files in the format that the shell function `list_archive` prints on a master."""
    if not is_directory(archive):
        return
    for series in (path for path in archive.iterdir() if is_directory(path)):
        for path in series.iterdir():
            with suppress(FileNotFoundError):  # a running archiver may remove or rename files
                yield _describe_file(path)


def _describe_file(path: Path) -> str:
    series = path.parent.name
    if path.name == ".lost":
        return f"lost {series}"
    if path.name == ".next" and is_file(path):
        with path.open(encoding="ascii", errors="replace") as file:
            return f"next {series}/{file.read(100).partition(' ')[0]}"
    status = path.stat()
    if path.name.startswith(".hole."):
        return f"hole {series}/{path.name} {int(status.st_mtime)}"
    return f"segment {series}/{path.name} {int(status.st_mtime)} {status.st_size}"
