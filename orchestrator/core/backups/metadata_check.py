"""Check that the newest backup of a cluster matches its metadata."""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core.backups.catalog import StoredBackup, newest_of
from orchestrator.errors import NextStep, RefusedError


def strict_newest_of(
    backups: Iterable[StoredBackup], cluster: str, location: str, list_command: NextStep, now_s: float
) -> StoredBackup:
    """Return the newest backup like ``newest_good_backup``, but raise RefusedError if that backup is not good.

    A restore falls back to an older backup, whereas a check of the backups must report the problem.
    """
    candidates = [backup for backup in backups if not backup.facts or backup.facts.cluster == cluster]
    newest = max(candidates, key=lambda backup: (backup.taken_at_s, not backup.good), default=None)
    if newest and not newest.good:
        raise RefusedError(
            f"the newest backup is incomplete: {newest.file} in {location}: {newest.fault}", list_command
        )
    return newest_of(candidates, cluster, location, list_command, now_s)


def other_file(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """Return an error if the sha256 of the decrypted, uncompressed snapshot differs from the backup's metadata."""
    return _mismatch_error(address) if backup.facts and backup.facts.snapshot.sha256 != sha256 else None


def other_packed_file(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """Return an error if the sha256 of the stored, possibly compressed or encrypted file differs from the metadata."""
    return _mismatch_error(address) if backup.facts and backup.facts.file.sha256 != sha256 else None


def _mismatch_error(address: str) -> RefusedError:
    return RefusedError(f"{address} is not the file that was stored: its metadata file records a different sha256")
