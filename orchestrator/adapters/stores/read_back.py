"""Verify an upload by reading it back.

The stores' own checksums are not used, because SFTP has none and each object store computes them differently.
"""

import hashlib
from collections.abc import AsyncIterator

from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.backups.locations import ObjectStoreLocation, SftpLocation
from orchestrator.errors import OrchestratorError, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts


class WrongContentError(OrchestratorError):
    """The stored file was read completely and differs from the original.

    This is the only error that justifies deleting a finished upload.
    """


async def verify_upload(
    chunks: AsyncIterator[bytes],
    expected: FileFingerprint | SnapshotFacts,
    location: ObjectStoreLocation | SftpLocation,
) -> None:
    """Raise WrongContentError unless the chunks of the stored file have the expected size and sha256."""
    digest, size_bytes = hashlib.sha256(), 0
    async for chunk in chunks:
        digest.update(chunk)
        size_bytes += len(chunk)
    if (size_bytes, digest.hexdigest()) != (expected.size_bytes, expected.sha256):
        raise WrongContentError(
            f"{location}: the stored file differs from the sent one: wrong size or sha256", suggest_retry()
        )


def unverified_upload_error(address: str, expected: FileFingerprint | SnapshotFacts, cause: str) -> OrchestratorError:
    """Return the error for a complete upload that could not be read back."""
    return OrchestratorError(
        f"{address} was uploaded, but cannot be read back: {cause}; "
        f"it is kept, but does not count as a backup; its sha256 must be {expected.sha256}"
    )
