"""Store backups in a directory on the laptop.

A backup first arrives under a temporary name, as a part file (`NAME.part`). Each finished backup has a metadata file
next to it. Only the owner can read the files.
"""

import contextlib
import os
import shutil
import stat
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from orchestrator.adapters.file_status import exists, is_directory, is_file
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.stores.atomic_file import move_into_place
from orchestrator.adapters.stores.listing import MissingFileError
from orchestrator.adapters.stores.spool import Spool, cannot_write_error, create_private_file
from orchestrator.adapters.user_file import read_file
from orchestrator.core.backups.catalog import (
    MAX_METADATA_BYTES,
    BackupMetadata,
    FileFingerprint,
    NameTakenError,
    StoredBackup,
    backup_file_names,
    describe_stored_backup,
    format_metadata,
    is_backup_of,
    metadata_path_for,
)
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.writers import describe_writer
from orchestrator.core.text import to_int
from orchestrator.errors import UsageError
from orchestrator.ports import Progress

_CHUNK_BYTES = 1 << 20


class LocalDirectory:
    """A directory on the laptop that is only read; implements ``ports.ReadableDirectory``."""

    def __init__(self, path: Path) -> None:
        self.path = path

    async def list_files(self, subdirectory: str = "", after: str = "") -> list[ListedFile]:
        directory = self.path / subdirectory
        with _read_errors(directory):
            stats = {path.name: path.stat() for path in directory.iterdir() if path.name > after and is_file(path)}
        return [ListedFile(name, status.st_size, status.st_mtime) for name, status in stats.items()]

    async def list_subdirectories(self, subdirectory: str) -> list[str]:
        directory = self.path / subdirectory
        with _read_errors(directory):
            return [path.name for path in directory.iterdir() if is_directory(path)]

    async def read_head(self, name: str, size_bytes: int) -> bytes:
        path = self.path / name
        with _read_errors(path), path.open("rb") as file:
            return file.read(min(size_bytes, path.stat().st_size))


class BackupDirectory(LocalDirectory):
    """A directory of backups on the laptop, which is created if it is missing; implements ``ports.BackupStore``.

    A backup is normally downloaded straight into this directory, so storing it only takes a rename.

    Attributes:
        progress_label: Empty, because there is no upload whose progress could be shown.
    """

    progress_label = ""
    is_write_only = keeps_versions = False

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.spool = Spool(path)

    async def store(self, name: str, part: Path, metadata: BackupMetadata, progress: Progress) -> str:
        """Write the metadata file, give the part file its final name, and return the backup's path."""
        return str(self._store(name, part, metadata))

    def _store(self, name: str, part: Path, metadata: BackupMetadata) -> Path:
        path = self.path / f"{name}{metadata.suffix}"
        metadata_path = Path(metadata_path_for(str(path)))
        if exists(path):
            raise NameTakenError(path)
        try:
            # This reserves the name. A hard link would too, but not every file system has them.
            descriptor = os.open(metadata_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        except FileExistsError as error:
            raise NameTakenError(metadata_path) from error
        except OSError as error:
            raise cannot_write_error(path, error) from error
        try:
            with os.fdopen(descriptor, "wb") as file:
                file.write(format_metadata(metadata).encode())
                file.flush()
                os.fsync(file.fileno())
            move_into_place(self._ensure_in_directory(part), path)
        except OSError as error:
            if not exists(path):
                metadata_path.unlink()
            raise cannot_write_error(path, error) from error
        return path

    async def store_companion(self, file: str, part: Path, expected: FileFingerprint, progress: Progress) -> str:
        """Move ``part``, a backup's extra file such as its secrets archive, to the name ``file``. Return its path."""
        path = self.path / file
        try:
            move_into_place(self._ensure_in_directory(part), path)
        except OSError as error:
            raise cannot_write_error(path, error) from error
        return str(path)

    def _ensure_in_directory(self, part: Path) -> Path:
        """Return the part file's path in this directory. If the file is elsewhere, copy it here first.

        A part file in a temporary directory may be on another filesystem, so it cannot simply be renamed.
        """
        if part.parent == self.path:
            return part
        copy_path = self.spool.part_path(part.name)
        try:
            with part.open("rb") as source, create_private_file(copy_path) as copy:
                shutil.copyfileobj(source, copy, _CHUNK_BYTES)
                copy.flush()
                os.fsync(copy.fileno())
        except BaseException:
            copy_path.unlink(missing_ok=True)
            raise
        return copy_path

    async def list_backups(self, cluster: str = "") -> tuple[StoredBackup, ...]:
        return list_local_backups(self.path, cluster)

    async def remove(self, file: str, *, with_archive: bool = True) -> None:
        """Delete a backup file, its metadata file and its secrets archive."""
        for name in backup_file_names(file, with_archive=with_archive):
            (self.path / name).unlink(missing_ok=True)


def list_local_backups(directory: Path, cluster: str = "") -> tuple[StoredBackup, ...]:
    """Return the backups in a directory on the laptop, optionally only those of one cluster. Raises UsageError."""
    try:
        paths = sorted(path for path in directory.iterdir() if is_backup_of(path.name, cluster))
        return tuple(
            describe_stored_backup(
                path.name,
                path.stat().st_size,
                _read_metadata_file(Path(metadata_path_for(str(path)))),
                int(path.stat().st_mtime),
            )
            for path in paths
        )
    except OSError as error:
        next_step = suggest_listing(Path(error.filename or directory))
        raise UsageError(f"cannot read {error.filename}: {error.strerror}", next_step) from error


def find_other_writer(file: Path) -> str | None:
    """Return who else could have written the file, or a directory above it. The outermost cause comes first."""
    # In a user namespace, root's directories appear with another owner.
    users = {0, os.getuid(), Path("/").stat().st_uid, to_int(os.environ.get("SUDO_UID", ""))}
    groups = {0, os.getgid(), to_int(os.environ.get("SUDO_GID", ""))}
    for path in reversed((file, *file.absolute().parents, file.resolve(), *file.resolve().parents)):
        with _read_errors(path):
            status = path.lstat()
        open_bits = 0o002 if status.st_gid in groups else 0o022
        is_sticky = stat.S_ISDIR(status.st_mode) and status.st_mode & stat.S_ISVTX
        is_open = status.st_mode & open_bits and not (is_sticky or path.is_symlink())
        if is_open or status.st_uid not in users:
            return describe_writer(f"{path} has owner uid {status.st_uid}, mode {stat.S_IMODE(status.st_mode):o}")
    return None


class LocalSnapshot:
    """A snapshot file on the laptop; implements ``ports.StoredSnapshot``."""

    def __init__(self, path: Path) -> None:
        self._path = path

    async def size_bytes(self) -> int:
        with _read_errors(self._path):
            return self._path.stat().st_size

    async def chunks(self) -> AsyncIterator[bytes]:
        with _read_errors(self._path), self._path.open("rb") as file:
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk

    async def read_metadata(self) -> bytes:
        """Return the content of the snapshot's metadata file, or empty bytes if it cannot be read."""
        name = metadata_path_for(str(self._path))
        return _read_metadata_file(Path(name)) if name else b""


@contextlib.contextmanager
def _read_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except (FileNotFoundError, NotADirectoryError) as error:
        raise MissingFileError(f"cannot read {path}: {error.strerror}") from error
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}") from error


def _read_metadata_file(path: Path) -> bytes:
    try:
        return read_file(path, MAX_METADATA_BYTES)
    except OSError:
        return b""
