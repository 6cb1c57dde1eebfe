"""Verify every page of a local snapshot file."""

from collections.abc import Callable
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import HashThread, map_file
from orchestrator.etcd.verify import Verification, verify


def verify_snapshot(path: Path, progress: Callable[[int], None]) -> Verification:
    """Verify a snapshot file. Raises UsageError if it cannot be opened.

    ``progress`` is called with byte counts. The file is hashed and also parsed, so they add up to twice its size.
    """
    buffer = map_file(path)
    hash_thread = HashThread(buffer, progress)
    hash_thread.start()
    try:
        return verify(buffer, progress, hash_thread.result)
    finally:
        hash_thread.join()
