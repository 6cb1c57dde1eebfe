"""Read an operator's own copy of kubeadm's `pki` or of /etc/kubernetes, a tar or a directory, into memory."""

import posixpath
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO

from orchestrator.adapters.file_status import is_file
from orchestrator.adapters.stores.bounded_archives import walk_tar
from orchestrator.adapters.stores.codec import UNPACK_ERRORS, open_decompressed
from orchestrator.core.backups.host_files import MAX_HOST_FILES_BYTES, FileKind, HostFile
from orchestrator.core.backups.pki_copy import PkiCopy, recognize_copy
from orchestrator.reasons import InvalidValueError

_MAX_FILE_BYTES = 1 << 20
"""Larger files are skipped: the snapshot itself, or the databases that upgrades leave in /etc/kubernetes/tmp."""
_MAX_FILES = 10_000
_PLACES = (".", "pki", "kubernetes/pki", "etc/kubernetes/pki")


def read_copy(path: Path) -> PkiCopy | None:
    """Return None unless the path is such a copy, and can be read."""
    address = str(path.absolute())
    with suppress(OSError, ValueError):
        if is_file(path):
            with path.open("rb") as file:
                return read_tar_copy(file, address)
        if any(is_file(path / place / "ca.crt") for place in _PLACES):
            return recognize_copy(address, _bounded(_directory_files(path)))
    return None


def read_tar_copy(file: IO[bytes], address: str) -> PkiCopy | None:
    try:
        return recognize_copy(address, _bounded(_tar_files(file)))
    except UNPACK_ERRORS:
        return None


def _tar_files(file: IO[bytes]) -> Iterator[HostFile]:
    for entry, content in walk_tar(open_decompressed(file)):
        if content and entry.size <= _MAX_FILE_BYTES:
            path = posixpath.normpath(f"/{entry.name.lstrip('/')}")
            yield HostFile(path, FileKind.FILE, entry.mode, content=content.read())


def _directory_files(directory: Path) -> Iterator[HostFile]:
    for path in directory.rglob("*"):
        status = path.lstat()
        # A link would lead to a file of the laptop.
        is_regular = is_file(path) and not path.is_symlink()
        if is_regular and status.st_size <= _MAX_FILE_BYTES:
            yield HostFile(f"/{path.relative_to(directory)}", FileKind.FILE, status.st_mode, content=path.read_bytes())


def _bounded(files: Iterable[HostFile]) -> Iterator[HostFile]:
    total_bytes = 0
    for count, file in enumerate(files):
        total_bytes += len(file.path) + len(file.content)
        if count > _MAX_FILES or total_bytes > MAX_HOST_FILES_BYTES:
            raise InvalidValueError("it is too large")
        yield file
