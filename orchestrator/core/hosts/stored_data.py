"""What a snapshot or a member's own data requires of the master that starts on it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.text import to_int
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.versions import Minor, minor_version, newest_version, split_version
from orchestrator.kubernetes.fields import IDENTITY, encryption_key_name
from orchestrator.kubernetes.registry import parse_key

SNAPSHOT_NAME = "the snapshot"
OLD_DATA_NAME = "the data from before the restore"

_VERSION = re.compile(r"Version([0-9.]{3,9})")
_STORED = re.compile(r"^stored ([!-~]{1,600}) (k8s[ -~]{0,300})$", re.MULTILINE)
_SERVED = re.compile(r"^served ([0-9.]{5,20})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class StoredData:
    """The properties of some etcd data. None means that one is unknown.

    Attributes:
        name: What findings call it, such as `the snapshot`.
        etcd_version: The newest version that it records.
        stored_with: The encryption keys of each resource, as in ``SnapshotFacts``.
        downgrade_to: The target of a downgrade, if one is in progress.
        is_snapshot: Whether it is restored with a new WAL. etcd is stricter about a WAL that it has to replay.
        served_with: The keys that an API server had when it last served this data, as far as they are known.
    """

    name: str
    etcd_version: Minor | None = None
    size_bytes: int | None = None
    stored_with: Mapping[str, tuple[str, ...]] | None = None
    kubernetes_version: str | None = None
    downgrade_to: Minor | None = None
    is_snapshot: bool = False
    served_with: tuple[KeyFingerprint, ...] = ()


def snapshot_data(snapshot: SnapshotFacts) -> StoredData:
    return StoredData(
        SNAPSHOT_NAME,
        etcd_version=newest_version(snapshot.cluster_version, snapshot.storage_version),
        size_bytes=snapshot.size_bytes,
        stored_with=snapshot.stored_with,
        downgrade_to=minor_version(snapshot.downgrade_to or ""),
        is_snapshot=True,
    )


def parse_stored_data(name: str, facts: Mapping[str, str]) -> StoredData | None:
    """Parse the output of `observe/stored_data.sh`. Return None if the host has no data."""
    if "no_data" in facts:
        return None
    objects = facts.get("stored_objects", "")
    is_complete = "end of the database" in objects.splitlines()
    return StoredData(
        name,
        etcd_version=newest_version(*_VERSION.findall(facts.get("stored_versions", ""))),
        size_bytes=to_int(facts.get("stored_bytes", "")) or None,
        stored_with=_keys_by_resource(objects) if is_complete else None,
        kubernetes_version=max(_SERVED.findall(objects), key=lambda text: split_version(text) or (), default=None),
    )


def _keys_by_resource(objects: str) -> dict[str, tuple[str, ...]] | None:
    """Return None if there are no objects, as under another prefix than the expected one."""
    keys: dict[str, set[str]] = {}
    for directory, header in _STORED.findall(objects):
        resource = parse_key(b"/", f"/{directory}name".encode()).resource
        key = encryption_key_name(header.encode())
        keys.setdefault(resource, set()).add(" ".join(key) if key else IDENTITY)
    return {resource: tuple(sorted(names)) for resource, names in keys.items()} or None
