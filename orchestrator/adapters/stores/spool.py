"""Spools: private directories on the operator's machine that receive downloads.

A download is written to a part file (`NAME.part`). A temporary spool is deleted when the command exits.
"""

import contextlib
import fcntl
import os
import shutil
import stat
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import BinaryIO

import platformdirs

from orchestrator.adapters.file_status import is_file
from orchestrator.core.text import format_size
from orchestrator.errors import OrchestratorError, UsageError, suggest_external, suggest_retry

_PREFIX = "spool-"
_CLEANUP_SCRIPT = 'read -r _ || command -p rm -rf -- "$1"'
"""Deletes the directory `$1` when the shell's standard input closes, which happens even if this process is killed."""
_PARTS_CLEANUP_SCRIPT = 'read -r _ || command -p rm -f -- "$1"*.part "$1"*.part.packing'
_STALE_PART_S = 86400


class NoRoomError(UsageError):
    """No temporary directory can take a file. The message says why, for each of them."""


def create_private_file(path: Path, *, in_place: bool = False) -> BinaryIO:
    """Create and open a file that only its owner can read.

    An existing file is deleted first, because it could be a symbolic link or belong to another user. ``in_place`` is
    for a path that the operator has named, which may be a pipe, a link or a mount point.
    """
    if not in_place:
        path.unlink(missing_ok=True)
    if_existing = os.O_TRUNC if in_place else os.O_EXCL
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | if_existing, 0o600)
    is_redirection = path.match("/dev/std*") or path.match("/dev/fd/*")  # the shell has opened it, perhaps on a log
    if in_place and is_file(path) and not is_redirection:
        with contextlib.suppress(OSError):  # another user's file, or a file system without modes
            os.fchmod(descriptor, 0o600)
    return os.fdopen(descriptor, "wb")


class Spool:
    """A directory for part files. It is created if it is missing. Raises UsageError if it cannot be created."""

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise cannot_write_error(path, error) from error

    def part_path(self, name: str) -> Path:
        """Return the path of a download's part file. Its suffix keeps it from being mistaken for a backup."""
        return self.path / f"{name}.part"

    def free_bytes(self) -> int:
        return shutil.disk_usage(self.path).free

    def disk_space_problem(self, size_bytes: int) -> str:
        """Return a message if a file of this size does not fit on the disk, or else an empty string."""
        free_bytes = self.free_bytes()
        if size_bytes <= free_bytes:
            return ""
        return f"it needs {format_size(size_bytes)}, but {self.path} has {format_size(free_bytes)} free"

    async def receive(
        self, name: str, chunks: AsyncIterator[bytes], progress: Callable[[int], None], max_bytes: int | None = None
    ) -> None:
        """Write the chunks to the part file.

        ``progress`` is called with the number of bytes written so far. Raises OrchestratorError if more than
        ``max_bytes`` arrive.
        """
        part = self.part_path(name)
        done_bytes = 0
        try:
            with create_private_file(part) as file:
                async for chunk in chunks:
                    done_bytes += len(chunk)
                    if max_bytes is not None and done_bytes > max_bytes:
                        raise OrchestratorError(
                            f"{name} is longer than its announced size, {max_bytes} bytes", suggest_retry()
                        )
                    file.write(chunk)
                    progress(done_bytes)
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            raise cannot_write_error(part, error) from error

    def discard(self, name: str) -> None:
        self.part_path(name).unlink(missing_ok=True)

    @contextlib.contextmanager
    def cleaning_up(self, prefix: str) -> Iterator[None]:
        """Delete the part files whose names begin with ``prefix`` if this process is killed."""
        with _cleaner(_PARTS_CLEANUP_SCRIPT, self.path / prefix):
            yield

    def discard_stale(self, cluster: str) -> None:
        """Delete the part files of a cluster's backups that a power failure has left. Another backup may be running."""
        for path in self.path.glob(f"{cluster}-{'[0-9]' * 8}t{'[0-9]' * 6}z*.part*"):
            with contextlib.suppress(OSError):
                status = path.lstat()
                is_ours = status.st_uid == os.geteuid() and path.name.endswith((".part", ".part.packing"))
                if is_ours and status.st_mtime < time.time() - _STALE_PART_S:
                    path.unlink()


@contextlib.contextmanager
def _cleaner(script: str, path: Path) -> Iterator[None]:
    argv = ["/bin/sh", "-c", script, "sh", str(path)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True) as cleaner:
        try:
            yield
        finally:
            cleaner.kill()


@contextlib.contextmanager
def temporary_spool(parent: Path) -> Iterator[Spool]:
    """Yield a spool under ``parent`` that is deleted afterwards, even if this process is killed.

    First delete the spools that a power failure left behind: their snapshots contain every Secret.
    Spools that are still in use are kept; the command that uses a spool holds a lock on it.
    """
    Spool(parent)  # creates the directory
    _require_private(parent)
    with contextlib.ExitStack() as stack:
        # Lock the parent, so that no other command can delete the new spool before the spool itself is locked.
        with _lock_directory(parent, wait=True):
            for leftover in parent.glob(f"{_PREFIX}*"):
                with _lock_directory(leftover) as is_unused:
                    if is_unused:
                        shutil.rmtree(leftover, ignore_errors=True)
            directory = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=parent))
            stack.enter_context(_lock_directory(directory))
        stack.enter_context(_cleaner(_CLEANUP_SCRIPT, directory))
        try:
            yield Spool(directory)
        finally:
            shutil.rmtree(directory, ignore_errors=True)


def _require_private(directory: Path) -> None:
    """Raise UsageError if another user could replace a file in this directory, such as an already verified snapshot."""
    status = directory.lstat()
    if not stat.S_ISDIR(status.st_mode) or status.st_uid != os.geteuid() or status.st_mode & 0o022:
        raise UsageError(
            f"{directory} can be changed by other users: set TMPDIR to a directory of your own",
            suggest_external("ls", "-ld", str(directory)),
        )


@contextlib.contextmanager
def _lock_directory(directory: Path, *, wait: bool = False) -> Iterator[bool]:
    """Try to lock a directory, and yield whether that succeeded.

    Locking fails if the directory does not exist, or if another process holds the lock. With ``wait``, this function
    waits for the other process instead.
    """
    try:
        handle = os.open(directory, os.O_RDONLY)
    except OSError:
        yield False
        return
    try:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        except OSError:
            yield False
        else:
            yield True
    finally:
        os.close(handle)


def cannot_write_error(path: Path, error: OSError) -> UsageError:
    return UsageError(f"cannot write {path}: {error.strerror}")


def private_spool(size_bytes: int = 0) -> AbstractContextManager[Spool]:
    """Return a context that yields a private temporary spool.

    The spool is under TMPDIR if that is set. Otherwise it is in the user's cache directory, because /tmp is often held
    in memory. Given a file's size, it is in the first of the two that has room, or else raises NoRoomError.
    """
    parents = [platformdirs.user_cache_path("orchestrator")]
    if tmpdir := os.environ.get("TMPDIR"):
        parents.insert(0, Path(tmpdir) / "orchestrator")
    return _spool_with_room(parents, size_bytes) if size_bytes else temporary_spool(parents[0])


@contextlib.contextmanager
def _spool_with_room(parents: Iterable[Path], size_bytes: int) -> Iterator[Spool]:
    problems = []
    for parent in parents:
        with contextlib.ExitStack() as stack:
            try:
                spool = stack.enter_context(temporary_spool(parent))
            except UsageError as error:
                problems.append(error.message)
                continue
            except OSError as error:
                problems.append(cannot_write_error(parent, error).message)
                continue
            free_bytes = spool.free_bytes()
            if size_bytes <= free_bytes:
                yield spool
                return
            problems.append(f"{parent} has {format_size(free_bytes)} free")
    raise NoRoomError(", and ".join(problems))
