"""Whether the newest backup of a cluster is what its facts file has recorded. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core.backups.catalog import StoredBackup, newest_of
from orchestrator.errors import NextStep, RefusedError


def strict_newest_of(
    found: Iterable[StoredBackup], cluster: str, place: str, following: NextStep, now_s: float
) -> StoredBackup:
    """Like ``newest_of``, but raises RefusedError if the newest backup is not good. A restore takes the one before it;
    whoever asks how the backups are must learn of it."""
    own = [it for it in found if not it.facts or it.facts.cluster == cluster]
    newest = max(own, key=lambda it: (it.taken_at_s, not it.good), default=None)
    if newest and not newest.good:
        raise RefusedError(f"the newest backup is incomplete: {newest.file} in {place}: {newest.fault}", following)
    return newest_of(own, cluster, place, following, now_s)


def other_file(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """What to raise if the snapshot with this sha256, unpacked, is not the one that was stored as that backup."""
    return _other(address) if backup.facts and backup.facts.snapshot.sha256 != sha256 else None


def other_packed_file(backup: StoredBackup, address: str, sha256: str) -> RefusedError | None:
    """The same for the file as it is stored: compressed or encrypted."""
    return _other(address) if backup.facts and backup.facts.file.sha256 != sha256 else None


def _other(address: str) -> RefusedError:
    return RefusedError(f"{address} is not the file that was stored: its facts file has another sha256")
