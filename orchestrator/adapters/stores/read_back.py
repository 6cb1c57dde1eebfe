"""Reads a stored file back. No checksum of a store is relied on: SFTP has none, and object stores differ."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator

from orchestrator.core.backups.catalog import FileFacts
from orchestrator.core.backups.locations import Objects, Sftp
from orchestrator.errors import OrchestratorError, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts


class WrongContentError(OrchestratorError):
    """The stored file was read to its end and differs. Only this justifies deleting a complete upload."""


async def compare(pieces: AsyncIterator[bytes], sent: FileFacts | SnapshotFacts, place: Objects | Sftp) -> None:
    """Raise WrongContentError if the stored file is not the sent one."""
    digest, done = hashlib.sha256(), 0
    async for piece in pieces:
        digest.update(piece)
        done += len(piece)
    if (done, digest.hexdigest()) != (sent.size_bytes, sent.sha256):
        raise WrongContentError(
            f"{place}: the stored file differs from the sent one: wrong size or sha256", suggest_retry()
        )


def unverified(address: str, sent: FileFacts | SnapshotFacts, cause: str) -> OrchestratorError:
    """Return the error for a complete upload that could not be read back."""
    return OrchestratorError(
        f"{address} was uploaded, but cannot be read back: {cause}; "
        f"it is kept, but does not count as a backup; its sha256 must be {sent.sha256}",
        suggest_retry(),
    )
