"""The private files that a replay or a plan writes. They contain Secrets, so they are created in a temporary spool."""

import hashlib
import mmap
import struct
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from orchestrator.adapters.stores.spool import cannot_write_error, create_private_file
from orchestrator.etcd.bbolt_writer import DatabaseWriter, Pair
from orchestrator.etcd.wal_reader import RaftEntry

_BUFFER_BYTES = 1 << 20
_ENTRY_HEADER = struct.Struct("<QI")  # Raft index, length of the request


class TemporaryScratch:
    """A file without a name, which is appended to and memory-mapped for reading."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self._view = file, memoryview(b"")
        self.write = file.write

    def view(self) -> memoryview:
        if self._file.tell() != len(self._view):
            self._file.flush()
            self._view = memoryview(mmap.mmap(self._file.fileno(), 0, access=mmap.ACCESS_READ))
        return self._view


@contextmanager
def open_scratch(directory: Path) -> Iterator[TemporaryScratch]:
    """Yield a scratch file on the disk of ``directory``. Raises UsageError if that disk fills up."""
    try:
        with tempfile.TemporaryFile(dir=directory, buffering=_BUFFER_BYTES) as file:
            yield TemporaryScratch(file)
    except OSError as error:
        raise cannot_write_error(directory, error) from error


class RequestRecorder:
    """Keeps the requests that a replay has applied, so that a real etcd can apply them again."""

    def __init__(self, scratch: TemporaryScratch) -> None:
        self._scratch = scratch

    def add(self, entry: RaftEntry) -> None:
        self._scratch.write(_ENTRY_HEADER.pack(entry.raft_index, len(entry.data)) + entry.data)

    def requests(self, last_index: int) -> Iterator[bytes]:
        """Yield the recorded requests up to an index."""
        view, offset = self._scratch.view(), 0
        while offset < len(view):
            index, length = _ENTRY_HEADER.unpack_from(view, offset)
            if index > last_index:
                return
            offset += _ENTRY_HEADER.size + length
            yield view[offset - length : offset].tobytes()


def write_snapshot(path: Path, buckets: Mapping[bytes, Iterable[Pair]], page_size: int, transaction: int) -> None:
    """Write a snapshot with its sha256 trailer, readable only by its owner. Raises OSError."""
    with create_private_file(path) as file:
        file.seek(2 * page_size)
        writer = DatabaseWriter(file.write, page_size)
        for name, entries in buckets.items():
            writer.add_bucket(name, entries)
        meta_pages = writer.finish(transaction)
        file.seek(0)
        file.write(meta_pages)
    with path.open("r+b") as file:
        file.write(hashlib.file_digest(file, "sha256").digest())


def write_parts(path: Path, parts: Iterable[bytes | memoryview]) -> str:
    """Write a database and its sha256 trailer, readable only by its owner. Return the file's sha256. Raises OSError."""
    digest = hashlib.sha256()
    with create_private_file(path) as file:
        for part in parts:
            for start in range(0, len(part), _BUFFER_BYTES):
                piece = part[start : start + _BUFFER_BYTES]
                file.write(piece)
                digest.update(piece)
        trailer = digest.digest()
        file.write(trailer)
    digest.update(trailer)
    return digest.hexdigest()
