"""A snapshot on the laptop's disk. It is mapped, never read into memory."""

from __future__ import annotations

import mmap
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from orchestrator.errors import RefusedError, UsageError, suggest_external
from orchestrator.etcd.bbolt import CorruptError, Database
from orchestrator.etcd.keyspace import Keyspace, survey
from orchestrator.etcd.live import Consumer
from orchestrator.etcd.snapshot import (
    Digest,
    Reading,
    SnapshotError,
    body_bytes,
    digest,
    read_snapshot,
    refuse_strange_size,
)
from orchestrator.etcd.verify import Verification, verify


def open_snapshot(
    path: Path,
    *consumers: Consumer,
    allow_unhashed: bool = False,
    progress: Callable[[int], None] | None = None,
) -> Reading:
    """Read a snapshot; every live key is passed to the consumers. ``progress`` receives the number of bytes hashed.

    Raises UsageError if there is no file, SnapshotError (exit 3) if it is not whole.
    """
    buffer = _mapped(path)
    hashing = _Hashing(buffer, progress)
    hashing.start()
    try:
        return read_snapshot(buffer, *consumers, allow_unhashed=allow_unhashed, hashed_by=hashing.result)
    except SnapshotError as error:
        raise SnapshotError(error.fault, f"snapshot {path}: {error.message}; {error.remedy}") from error
    finally:
        hashing.join()


def open_keys(path: Path, progress: Callable[[int], None], skipped: list[str] | None = None) -> Keyspace:
    """Find every key of a snapshot. The file is not verified: that takes ten times longer.

    ``progress`` receives the number of bytes read. Raises UsageError if there is no file, RefusedError if its keys
    cannot be read. With ``skipped``, damaged pages are listed there instead.
    """
    buffer = _mapped(path)
    try:
        refuse_strange_size(buffer)
        body = buffer[: body_bytes(len(buffer))]
        with suppress(CorruptError):  # the careful walk takes twice as long
            return survey(Database(body), report=progress)
        return survey(Database(body, skipped), report=progress)
    except (CorruptError, SnapshotError) as error:
        raise RefusedError(
            f"snapshot {path}: {error}", suggest_external("orchestrator", "snapshot", "verify", str(path))
        ) from error


class _Hashing(threading.Thread):
    """Computes the digest while the pages are walked: hashlib releases the GIL."""

    def __init__(self, buffer: memoryview, progress: Callable[[int], None] | None) -> None:
        super().__init__(daemon=True)
        self._buffer, self._progress = buffer, progress
        self._digest: Digest | None = None

    def run(self) -> None:
        self._digest = digest(self._buffer, self._progress)

    def result(self) -> Digest:
        """Wait for the digest and return it."""
        self.join()
        assert self._digest is not None
        return self._digest


def verify_snapshot(path: Path, progress: Callable[[int], None]) -> Verification:
    """Verify a snapshot file; ``progress`` counts up to twice its size. Raises UsageError if there is no file."""
    buffer = _mapped(path)
    hashing = _Hashing(buffer, progress)
    hashing.start()
    try:
        return verify(buffer, progress, hashing.result)
    finally:
        hashing.join()


def _mapped(path: Path) -> memoryview:
    """Map a file. The map is not closed explicitly, because a traceback may still hold slices of it."""
    try:
        with path.open("rb") as file:
            if path.stat().st_size == 0:  # mmap refuses an empty file
                return memoryview(b"")
            return memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
    except (OSError, ValueError) as error:
        text = error.strerror if isinstance(error, OSError) else str(error)
        raise UsageError(f"cannot read the snapshot {path}: {text}", suggest_external("ls", "-l", str(path))) from error
