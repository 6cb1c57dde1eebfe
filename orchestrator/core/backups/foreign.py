"""Snapshots that other tools have stored. They can have any name, and have no metadata."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from orchestrator.core.backups.catalog import CHECKSUM_SUFFIX, METADATA_SUFFIX, SECRETS_SUFFIX, StoredBackup

_NEVER_SNAPSHOTS = (METADATA_SUFFIX, SECRETS_SUFFIX, CHECKSUM_SUFFIX, ".part", ".partial", ".packing", ".tmp")
"""A backup's companions, and files that are still being written."""


@dataclass(frozen=True, slots=True)
class ListedFile:
    name: str
    size_bytes: int
    modified_s: float


def possible_snapshots(files: Iterable[ListedFile]) -> list[ListedFile]:
    """Return the files whose content is worth a look, the last modified first."""
    possible = [file for file in files if not file.name.startswith(".") and not file.name.endswith(_NEVER_SNAPSHOTS)]
    return sorted(possible, key=lambda file: (file.modified_s, file.name), reverse=True)


def has_own_backups(backups: Iterable[StoredBackup]) -> bool:
    """Return whether this program stored any of these. One with our kind of name but no metadata is incomplete."""
    return any(backup.metadata or backup.taken_at_s for backup in backups)
