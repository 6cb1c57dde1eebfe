"""Snapshots as people keep them: compressed, encrypted or in an archive."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import lzma
import os
import shutil
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, cast

from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.first_bytes import (
    BZIP2,
    GZIP,
    HEAD_BYTES,
    TAR,
    TAR_AT,
    XZ,
    ZIP,
    ZSTANDARD,
    ZSTANDARD_SKIPPABLE,
)
from orchestrator.adapters.stores.spool import private_file, refused
from orchestrator.adapters.zstandard import zstd
from orchestrator.core.backups.catalog import FileFacts, PackedFile
from orchestrator.errors import UsageError
from orchestrator.etcd.bbolt import read_metas

_COMPRESSIONS: dict[bytes, Callable[[Any], Any]] = {
    GZIP: lambda file: gzip.GzipFile(fileobj=file, mode="rb"),
    **dict.fromkeys((ZSTANDARD, *ZSTANDARD_SKIPPABLE), zstd.ZstdFile),
    BZIP2: bz2.BZ2File,
    XZ: lzma.LZMAFile,
}
_PIECE_BYTES = 1 << 20
_BYTES_MAX = 64 << 30
"""No snapshot unpacks to more: etcd advises against databases above 8 GiB."""
_LAYERS_MAX = 8
"""A file can be made that contains itself."""
_READ_BYTES_MAX = 16 << 20
COMPRESSORS: dict[str, tuple[str, Callable[[IO[bytes]], Any]]] = {
    "zstd": (".zst", lambda file: zstd.ZstdFile(file, "w", options={zstd.CompressionParameter.checksum_flag: 1})),
    "gzip": (".gz", lambda file: gzip.GzipFile(fileobj=file, mode="wb", filename="", compresslevel=6)),
}
"""How a backup can be compressed: the ending of its name, and what opens a file to write to."""
_BROKEN = (
    *(EOFError, OSError, zlib.error, lzma.LZMAError, zstd.ZstdError, tarfile.TarError, zipfile.BadZipFile),
    *(RuntimeError, ValueError, OverflowError),  # zipfile's for a password, and for what it does not know; tarfile's
)


@dataclass(frozen=True, slots=True)
class Packing:
    """How to pack a backup before it is stored. ``compression`` is a name in ``COMPRESSORS``, or empty; ``recipients``
    are those of ``age.read_recipients``."""

    compression: str = ""
    recipients: tuple[Any, ...] = ()


def packing_of(compression: str, recipients: Iterable[str]) -> Packing:
    """What the operator asks for. Raises UsageError."""
    if compression and compression not in COMPRESSORS:
        raise UsageError(f"unknown compression {compression!r} (expected {' or '.join(COMPRESSORS)})")
    return Packing(compression, age.read_recipients(recipients))


def pack(part: Path, packing: Packing) -> PackedFile:
    """Replace the file by its packed form: compressed first, then encrypted. Raises UsageError."""
    made, ending = part.with_name(f"{part.name}.packing"), ""
    try:
        if packing.compression:
            ending, opener = COMPRESSORS[packing.compression]
            with part.open("rb") as source, private_file(made) as file, opener(file) as packed:
                shutil.copyfileobj(source, packed, _PIECE_BYTES)
            made.replace(part)
        if packing.recipients:
            private_file(made).close()
            age.encrypt(part, made, packing.recipients)
            made.replace(part)
            ending += ".age"
        with part.open("rb") as file:
            os.fsync(file.fileno())
            sha256 = hashlib.file_digest(file, "sha256").hexdigest()
            return PackedFile(size_bytes=file.tell(), sha256=sha256, ending=ending)
    except OSError as error:
        raise refused(part, error) from error
    finally:
        made.unlink(missing_ok=True)


def write_encrypted(content: bytes, part: Path, recipients: Sequence[Any]) -> FileFacts:
    """Write these bytes encrypted to a new file that only its owner can read. Raises UsageError."""
    try:
        private_file(part).close()
        age.encrypt_bytes(content, part, recipients)
        with part.open("rb") as file:
            os.fsync(file.fileno())
            sha256 = hashlib.file_digest(file, "sha256").hexdigest()
            return FileFacts(size_bytes=file.tell(), sha256=sha256)
    except OSError as error:
        raise refused(part, error) from error


def decrypt(source: Path, part: Path, identity: Path, name: str) -> None:
    """Write what ``source`` contains to ``part``, with a secret key of the file ``identity``. ``name`` is the source's,
    for messages. Raises UsageError."""
    try:
        private_file(part).close()
        age.decrypt(source, part, identity, name)
    except OSError as error:
        raise _unreadable(error, part, f"{name} is damaged, and cannot be decrypted") from error


def unpack(source: Path, part: Path, name: str) -> None:
    """Write the one snapshot that ``source`` contains to ``part``. ``name`` is the source's, for messages. Raises
    UsageError."""
    try:
        with source.open("rb") as file:
            found = 0
            for inside, snapshot in _snapshots(file):
                found += 1
                if found > 1:
                    raise UsageError(f"{name} contains several snapshots, among them {inside}: unpack the right one")
                _write(snapshot, part, name)
            if not found:
                raise UsageError(f"{name} contains no etcd snapshot")
    except _BROKEN as error:
        raise _unreadable(error, part, f"{name} cannot be unpacked") from error


def _unreadable(error: Exception, part: Path, what: str) -> UsageError:
    """What an error says: the disk does not take the part, or something is wrong with the source."""
    if isinstance(error, OSError) and error.errno:
        return refused(part, error)
    return UsageError(f"{what}: {error}")


class _Bounded:
    """A file for libraries that read as many bytes into memory as an archive tells them to."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self.seek, self.tell, self.seekable = file.seek, file.tell, file.seekable

    def read(self, size: int = -1) -> bytes:
        found = self._file.read(size if 0 <= size <= _READ_BYTES_MAX else _READ_BYTES_MAX + 1)
        if len(found) > _READ_BYTES_MAX:
            raise tarfile.ReadError("a name in it, or its list of files, is too long")
        return found


def _snapshots(file: IO[bytes], layer: int = 0) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield every snapshot in a file, however it is packed, with its name in its archive."""
    if layer > _LAYERS_MAX:
        raise tarfile.ReadError(f"it is packed more than {_LAYERS_MAX} times")
    head = file.read(HEAD_BYTES)
    file.seek(0)
    for mark, unpacker in _COMPRESSIONS.items():
        if head.startswith(mark):
            with unpacker(file) as unpacked:
                yield from _snapshots(unpacked, layer + 1)
            return
    if head.startswith(ZIP):
        with zipfile.ZipFile(cast(IO[bytes], _Bounded(file))) as archive:
            for entry in archive.infolist():
                with archive.open(entry) as member:
                    yield from _named(entry.filename, member, layer)
    elif head[TAR_AT:].startswith(TAR):
        with tarfile.open(fileobj=cast(IO[bytes], _Bounded(file)), mode="r:") as tar:
            for each in tar:
                if each.isfile() and (content := tar.extractfile(each)):
                    yield from _named(each.name, content, layer)
    elif any(read_metas(memoryview(head))):
        yield "", file


def _named(name: str, member: IO[bytes], layer: int) -> Iterator[tuple[str, IO[bytes]]]:
    if ".." in name.replace("\\", "/").split("/"):
        raise tarfile.ReadError(f"the path {name!r} in it leads out of it")
    for _, snapshot in _snapshots(member, layer + 1):
        yield name, snapshot


def _write(snapshot: IO[bytes], part: Path, name: str) -> None:
    left = _BYTES_MAX
    with part.open("wb") as file:
        while piece := snapshot.read(min(left + 1, _PIECE_BYTES)):
            left -= len(piece)
            if left < 0:
                raise UsageError(f"{name} unpacks to more than {_BYTES_MAX >> 30} GiB: a snapshot is never that large")
            file.write(piece)
