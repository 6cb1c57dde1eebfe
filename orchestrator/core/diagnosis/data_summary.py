"""Summarize what a database holds, so that the candidates for a restore can be compared."""

import hashlib
import struct
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache

from orchestrator.core.times import to_unix_time
from orchestrator.etcd import wire
from orchestrator.etcd.live import read_value
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.kubernetes.fields import (
    METADATA,
    PROTOBUF_PREFIX,
    SPEC,
    ObjectError,
    open_envelope,
    read_creation_time,
)
from orchestrator.kubernetes.mirror_pods import MIRROR_ANNOTATION

_SELF_RENEWING = (
    "events/",
    "leases/",
    "masterleases/",
    "peerserverleases/",
    "ranges/",
    "services/endpoints/default/kubernetes/",
    "endpointslices/default/kubernetes/",
)
"""The keys that a control plane rewrites constantly. They differ even between copies of the same cluster."""
_WITH_STATUS = ("minions/", "pods/", "deployments/", "replicasets/", "daemonsets/", "statefulsets/")
_MAX_REVISIONS_PER_S = 1000
"""A faster rise is the revision bump of a restore."""
_COMPACTION_KEY = b"compact_rev_key"
_MANAGED_FIELDS = 17  # of ObjectMeta
_VERSION = struct.Struct("QI8s")
"""An object's revision, a checksum of all that is stored, and a hash without its status. Tuples take more memory."""
_interned = cache(str)
"""All candidates share one copy of each key."""


@dataclass(frozen=True, slots=True)
class DataSummary:
    """Databases with the same ``digest`` have the same objects, apart from their status."""

    facts: SnapshotFacts
    objects: int
    digest: int
    versions: Mapping[str, bytes] = field(default_factory=dict, compare=False, repr=False)
    kube_system_created_s: float = 0
    """In seconds since 1970; 0 if that is unknown."""

    def writes_missing_from(self, other: DataSummary) -> list[str]:
        """Return the objects that this data has written or deleted since the last write that both have.

        A write that the other data has since overwritten may be listed too: only the live objects are compared.
        """
        fork = self._last_shared_revision(other)
        written = []
        for key, version in self.versions.items():
            revision, _, content = _VERSION.unpack(version)
            has_same_content = other.versions.get(key, b"").endswith(content)
            if revision > fork and not has_same_content:
                written.append(key)
        # An object that is unchanged there since the fork was here too, so this data has deleted it.
        absent = other.versions.keys() - self.versions.keys()
        deleted = [key for key in absent if _revision_of(other.versions[key]) <= fork]
        return written + sorted(f"{key} (deleted)" for key in deleted)

    def leads_to(self, other: DataSummary, *, by_deletion: bool) -> bool:
        """Return whether the other data looks like a later state of this history, which has seen all of its writes.

        A restore either uses the revisions after its snapshot again for other writes, or jumps over them. With
        ``by_deletion``, an object that the other data lacks counts as deleted there.
        """
        rise = other.facts.revision - self.facts.revision
        plausible_rise = (other.date_s - self.date_s) * _MAX_REVISIONS_PER_S
        if not (self.date_s and 0 < rise < plausible_rise):
            return False
        lacks_objects = not self.versions.keys() <= other.versions.keys()
        if lacks_objects and not by_deletion:
            return False
        return self.differs_only_by_later_writes(other)

    def differs_only_by_later_writes(self, other: DataSummary) -> bool:
        """Return whether both share a write, and each object that differs there was written after this data's end."""
        if not self._last_shared_revision(other):
            return False
        differing = (version for key, version in other.versions.items() if self.versions.get(key) != version)
        return all(_revision_of(version) > self.facts.revision for version in differing)

    def _last_shared_revision(self, other: DataSummary) -> int:
        shared = (version for key, version in self.versions.items() if other.versions.get(key) == version)
        return max((_revision_of(version) for version in shared), default=0)

    def possible_deletions(self, other: DataSummary) -> list[str]:
        """Return what this data may have deleted. A snapshot's last writes look like the first after its restore."""
        absent = sorted(other.versions.keys() - self.versions.keys())
        earlier = (key for key in absent if _revision_of(other.versions[key]) < self.facts.revision)
        return [f"{key} (deleted, or never created)" for key in earlier]

    @property
    def date_s(self) -> float:
        """When a kubelet last reported; 0 if none has. Unlike a file's time, a copy or a restore keeps it."""
        renewal = self.facts.newest_renewal_utc
        return to_unix_time(renewal) if renewal else 0


class DataSummaryReader:
    """Receives a database's live keys, in any order."""

    def __init__(self, prefix: str) -> None:
        self._prefix = f"{prefix.rstrip('/')}/"
        self._contents = ContentsReader()
        self._versions: dict[str, bytes] = {}
        self._digest = 0
        self._kube_system_created_s = 0.0

    def add(self, user_key: bytes, pair: memoryview, mod_revision: int) -> None:
        self._contents.add(user_key, pair, mod_revision)
        path = user_key.decode(errors="replace").removeprefix(self._prefix) + "/"
        if user_key == _COMPACTION_KEY or path.startswith(_SELF_RENEWING):
            return
        value = read_value(pair)
        if path == "namespaces/kube-system/":
            self._kube_system_created_s = _created_s(value)
        if path.startswith("pods/kube-system/") and MIRROR_ANNOTATION.encode() in value:
            return  # kubelet recreates it after each edit of a manifest, so it is no reason to keep a copy
        if path.startswith(_WITH_STATUS):
            value = _without_status(value)
        content = hashlib.sha256(user_key + b"\0" + value).digest()
        self._digest += int.from_bytes(content)
        self._versions[_interned(path[:-1])] = _VERSION.pack(mod_revision, zlib.crc32(pair), content)

    def result(self, facts: SnapshotFacts) -> DataSummary:
        facts = self._contents.result().with_cluster_facts(facts)
        return DataSummary(facts, len(self._versions), self._digest, self._versions, self._kube_system_created_s)


def _revision_of(version: bytes) -> int:
    revision: int = _VERSION.unpack(version)[0]
    return revision


def _created_s(value: bytes) -> float:
    try:
        created = read_creation_time(value)
    except ObjectError:  # it may be encrypted
        return 0
    return created.timestamp() if created else 0


def _without_status(value: bytes) -> bytes:
    """Also drop managedFields, which timestamp the status. A value that cannot be decoded is kept whole."""
    if not value.startswith(PROTOBUF_PREFIX):
        return value
    try:
        _, body = open_envelope(value)
        metadata = wire.fields(wire.nested(body, METADATA.number))
        kept = [(number, content) for number, content in metadata if number != _MANAGED_FIELDS]
        return wire.encode(*kept) + wire.nested(body, SPEC.number)
    except ObjectError, wire.WireError:
        return value
