"""Write files on the laptop so that a reader, even after a power failure, never finds half of one."""

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from orchestrator.adapters.stores.spool import create_private_file

_WRITE_FAILURES = (errno.EIO, errno.ENOSPC, errno.EDQUOT)


@contextmanager
def atomic_file(path: Path, *, part: Path | None = None, mode: int | None = None) -> Iterator[BinaryIO]:
    """Yield a file that replaces ``path`` if the block succeeds. Raises OSError.

    Until then it is at ``part``, by default `PATH.part`. Without a ``mode``, only its owner can read it.
    """
    part = part or path.with_name(f"{path.name}.part")
    try:
        with create_private_file(part) as file:
            yield file
            file.flush()
            if mode is not None:
                os.fchmod(file.fileno(), mode)
            os.fsync(file.fileno())
        move_into_place(part, path)
    except BaseException:
        with suppress(OSError):
            part.unlink()
        raise


def move_into_place(part: Path, path: Path) -> None:
    """Rename a file whose content is already synced, and make the new name durable. Raises OSError."""
    part.replace(path)
    try:
        _sync_directory(path.parent)
    except OSError as error:
        # CIFS and WSL's /mnt/c cannot sync a directory, and a write-only directory cannot be opened. Their error
        # numbers vary, and the file is complete all the same.
        if error.errno in _WRITE_FAILURES:
            raise


def _sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
