"""Read a local snapshot file. The file is memory-mapped rather than loaded into memory."""

import mmap
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import override
from weakref import WeakSet

from orchestrator.adapters.listing import suggest_listing
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.etcd.bbolt import CorruptError, Database
from orchestrator.etcd.keyspace import Keyspace, scan_keyspace
from orchestrator.etcd.live import KeyConsumer
from orchestrator.etcd.snapshot import (
    FileDigest,
    ParsedSnapshot,
    SnapshotError,
    body_bytes,
    check_size,
    hash_file,
    read_snapshot,
)

_maps: WeakSet[mmap.mmap] = WeakSet()


def open_snapshot(
    path: Path,
    *consumers: KeyConsumer,
    allow_unhashed: bool = False,
    progress: Callable[[int], None] | None = None,
) -> ParsedSnapshot:
    """Read a snapshot, and pass every key that is not deleted to the consumers.

    ``allow_unhashed`` also accepts a file that does not end with a sha256, such as a copy of a member's database.
    ``progress`` is called with the number of bytes hashed so far. Raises UsageError if the file cannot be opened, and
    SnapshotError (exit code 3) if it is truncated or damaged.
    """
    buffer = map_file(path)
    hash_thread = HashThread(buffer, progress)
    hash_thread.start()
    try:
        return read_snapshot(buffer, *consumers, allow_unhashed=allow_unhashed, get_digest=hash_thread.result)
    except SnapshotError as error:
        raise SnapshotError(error.fault, error.reason, error.remedy, str(path)) from error
    finally:
        hash_thread.join()


def open_database(path: Path, *consumers: KeyConsumer) -> ParsedSnapshot:
    """Read a member's own database. It has no sha256 to verify, so its facts have none. Raises as `open_snapshot`."""
    buffer = map_file(path)
    digest = FileDigest(sha256="", hashed=False, intact=False)
    return read_snapshot(buffer, *consumers, allow_unhashed=True, get_digest=lambda: digest)


def index_keys(path: Path, progress: Callable[[int], None], skipped: list[str] | None = None) -> Keyspace:
    """Return an index of all keys in a snapshot. The file is not verified, because that takes ten times as long.

    ``progress`` is called with the number of bytes read so far. Raises UsageError if the file cannot be opened, and
    RefusedError if its keys cannot be read. If a ``skipped`` list is given, a damaged page is not an error: the page is
    skipped, and a description of it is appended to the list.
    """
    buffer = map_file(path)
    try:
        check_size(buffer)
        body = buffer[: body_bytes(len(buffer))]
        with suppress(CorruptError):  # try without skipping first: checking for damaged pages takes twice as long
            return scan_keyspace(Database(body), report=progress)
        return scan_keyspace(Database(body, skipped), report=progress)
    except (CorruptError, SnapshotError) as error:
        raise RefusedError(f"snapshot {path}: {error}", suggest_command("snapshot verify", str(path))) from error


class HashThread(threading.Thread):
    """A thread that hashes the snapshot while the caller reads its pages. hashlib releases the GIL."""

    def __init__(self, buffer: memoryview, progress: Callable[[int], None] | None) -> None:
        super().__init__(daemon=True)
        self._buffer, self._progress = buffer, progress
        self._digest: FileDigest | None = None

    @override
    def run(self) -> None:
        self._digest = hash_file(self._buffer, self._progress)

    def result(self) -> FileDigest:
        self.join()
        assert self._digest is not None
        return self._digest


def map_file(path: Path) -> memoryview:
    """Memory-map a file. The map is never closed explicitly, because a traceback may still hold slices of it."""
    try:
        with path.open("rb") as file:
            if path.stat().st_size == 0:  # mmap refuses an empty file
                return memoryview(b"")
            mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not a regular file"
        raise UsageError(f"cannot read the snapshot {path}: {reason}", suggest_listing(path)) from error
    _maps.add(mapped)
    return memoryview(mapped)


def release_mapped_pages() -> None:
    """Leave the pages that have been read so far to the page cache. The maps stay valid.

    A plan reads up to three databases, which would otherwise all stay in the process's resident memory.
    """
    for mapped in list(_maps):
        mapped.madvise(mmap.MADV_DONTNEED)
