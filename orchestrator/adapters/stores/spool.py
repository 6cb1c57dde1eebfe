"""A private folder on the laptop in which a file arrives; it is removed when the command ends."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import shutil
import stat
import subprocess
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import BinaryIO

from orchestrator.core.text import format_size
from orchestrator.errors import OrchestratorError, UsageError, suggest_external, suggest_retry

_PREFIX = "spool-"
_SWEEPER = 'read -r _ || command -p rm -rf -- "$1"'
"""When this process ends, in whatever way, the standard input of this shell ends."""


def private_file(path: Path) -> BinaryIO:
    """Open a new file that only its owner can read. An old one is deleted: it may be a link, or another user's."""
    path.unlink(missing_ok=True)
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")


class Spool:
    """A folder for part files, created if missing. All methods raise UsageError if it is not writable."""

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise refused(path, error) from error

    def part(self, name: str) -> Path:
        """Return the path of the bytes received so far, a name that is never taken for a backup."""
        return self.path / f"{name}.part"

    def free_bytes(self) -> int:
        """Return the free space on the directory's disk."""
        return shutil.disk_usage(self.path).free

    def why_no_room(self, size_bytes: int) -> str:
        """Say why a file of that size does not fit; empty if it does."""
        free = self.free_bytes()
        return (
            f"it has {format_size(size_bytes)}, but {self.path} has {format_size(free)} free"
            if size_bytes > free
            else ""
        )

    async def receive(
        self, name: str, chunks: AsyncIterator[bytes], moved: Callable[[int], None], most_bytes: int | None = None
    ) -> str:
        """Write the part file and return its sha256. ``moved`` receives the number of bytes so far. Raises
        OrchestratorError if more than ``most_bytes`` arrive."""
        part = self.part(name)
        digest, done = hashlib.sha256(), 0
        try:
            with private_file(part) as file:
                async for chunk in chunks:
                    done += len(chunk)
                    if most_bytes is not None and done > most_bytes:
                        raise OrchestratorError(
                            f"{name} is longer than its announced size, {most_bytes} bytes", suggest_retry()
                        )
                    file.write(chunk)
                    digest.update(chunk)
                    moved(done)
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            raise refused(part, error) from error
        return digest.hexdigest()

    def discard(self, name: str) -> None:
        """Delete a part file, if there is one."""
        self.part(name).unlink(missing_ok=True)


@contextlib.contextmanager
def passing_spool(below: Path) -> Iterator[Spool]:
    """A spool that is removed at the end, even if the command is killed. What a power cut has left goes first.

    What they contain holds every Secret of a cluster. Each is locked by its command while that runs.
    """
    Spool(below)
    _refuse_others(below)
    with contextlib.ExitStack() as held:
        with _locked(below, wait=True):  # or else another command removes the new folder before it is locked
            for old in below.glob(f"{_PREFIX}*"):
                with _locked(old) as free:
                    if free:
                        shutil.rmtree(old, ignore_errors=True)
            folder = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=below))
            held.enter_context(_locked(folder))
        argv = ["/bin/sh", "-c", _SWEEPER, "sh", str(folder)]
        sweeper = held.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True))
        try:
            yield Spool(folder)
        finally:
            shutil.rmtree(folder, ignore_errors=True)
            sweeper.kill()


def _refuse_others(folder: Path) -> None:
    """Raises UsageError if another user could replace what is in this folder, such as a checked snapshot."""
    found = folder.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
        raise UsageError(
            f"{folder} can be changed by other users: set TMPDIR to a folder of your own",
            suggest_external("ls", "-ld", str(folder)),
        )


@contextlib.contextmanager
def _locked(folder: Path, *, wait: bool = False) -> Iterator[bool]:
    """Return whether this process now owns the folder; False if another process does, or the folder is gone. With
    ``wait``, wait for the other process."""
    try:
        handle = os.open(folder, os.O_RDONLY)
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


def refused(path: Path, error: OSError) -> UsageError:
    return UsageError(f"cannot write {path}: {error.strerror}")
