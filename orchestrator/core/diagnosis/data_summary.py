"""Summarize what a database holds, so that the candidates for a restore can be compared."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from datetime import datetime

from orchestrator.etcd import wire
from orchestrator.etcd.live import read_value
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.kubernetes.fields import METADATA, PROTOBUF_PREFIX, SPEC, ObjectError, open_envelope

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
_COMPACTION_KEY = b"compact_rev_key"
_MANAGED_FIELDS = 17  # of ObjectMeta


@dataclass(frozen=True, slots=True)
class DataSummary:
    """Databases with the same ``digest`` have the same objects, apart from their status."""

    facts: SnapshotFacts
    objects: int
    digest: int

    @property
    def date_s(self) -> float:
        """When a kubelet last reported; 0 if none has. Unlike a file's time, a copy or a restore keeps it."""
        renewal = self.facts.newest_renewal_utc
        return datetime.fromisoformat(renewal).timestamp() if renewal else 0


class DataSummaryReader:
    """Receives a database's live keys, in any order."""

    def __init__(self, prefix: str) -> None:
        self._prefix = f"{prefix.rstrip('/')}/"
        self._contents = ContentsReader()
        self._objects = 0
        self._digest = 0

    def add(self, user_key: bytes, pair: memoryview, mod_revision: int) -> None:
        self._contents.add(user_key, pair, mod_revision)
        path = user_key.decode(errors="replace").removeprefix(self._prefix) + "/"
        if user_key == _COMPACTION_KEY or path.startswith(_SELF_RENEWING):
            return
        value = read_value(pair)
        if path.startswith(_WITH_STATUS):
            value = _without_status(value)
        self._objects += 1
        self._digest += int.from_bytes(hashlib.sha256(user_key + b"\0" + value).digest())

    def result(self, facts: SnapshotFacts) -> DataSummary:
        return DataSummary(facts.model_copy(update=self._contents.result().cluster_facts), self._objects, self._digest)


def _without_status(value: bytes) -> bytes:
    """Also drop managedFields, which timestamp the status. A value that cannot be decoded is kept whole."""
    if not value.startswith(PROTOBUF_PREFIX):
        return value
    try:
        _, body = open_envelope(value)
        metadata = wire.fields(wire.nested(body, METADATA.number))
        kept = [(number, content) for number, content in metadata if number != _MANAGED_FIELDS]
        return wire.encode(*kept) + wire.nested(body, SPEC.number)
    except (ObjectError, wire.WireError):
        return value
