"""What a snapshot or a member's own data demands of the master that starts on it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.versions import Minor, minor_version, newest_version


@dataclass(frozen=True, slots=True)
class StoredData:
    """The properties of some etcd data. None means that one is unknown.

    Attributes:
        name: What findings call it, such as `the old data`.
        etcd_version: The newest version that it records.
        stored_with: The encryption keys of each resource, as in ``SnapshotFacts``.
        downgrade_to: The target of a downgrade, if one is in progress.
        is_snapshot: Whether it is restored with a new WAL. etcd is stricter about a WAL that it has to replay.
    """

    name: str
    etcd_version: Minor | None = None
    size_bytes: int | None = None
    stored_with: Mapping[str, tuple[str, ...]] | None = None
    kubernetes_version: str | None = None
    downgrade_to: Minor | None = None
    is_snapshot: bool = False


def snapshot_data(snapshot: SnapshotFacts) -> StoredData:
    return StoredData(
        "the snapshot",
        etcd_version=newest_version(snapshot.cluster_version, snapshot.storage_version),
        size_bytes=snapshot.size_bytes,
        stored_with=snapshot.stored_with or {"secrets": snapshot.secret_keys},  # older plans have only `secret_keys`
        downgrade_to=minor_version(snapshot.downgrade_to or ""),
        is_snapshot=True,
    )
