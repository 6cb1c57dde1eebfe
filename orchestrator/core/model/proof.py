"""The result of a successful proof, which verifies by hash that etcd members hold the expected data."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Proof:
    """The hash (etcd's HashKV) that one member, or every member of a cluster, has at one revision.

    The proof of a whole restore has the snapshot's revision and hash, and no ``compacted_revision``.

    Attributes:
        compacted_revision: The revision of the member's last compaction, on which the hash also depends.
        members: In the proof of a whole restore, the proof of each member, by host.
        late: For each host whose hash at the snapshot's revision was unavailable, the reason. These hosts were verified
            by comparison with the other members instead.
    """

    cluster_id: str
    revision: int
    hash_kv: int
    compacted_revision: int | None = None
    members: Mapping[str, Proof] = field(default_factory=dict)
    late: Mapping[str, str] = field(default_factory=dict)

    def as_texts(self) -> dict[str, str]:
        """Return the proof as a flat mapping of strings, for the journal and the JSON output.

        The key of a member's value is the host and the field's name, such as `master-1 hash_kv`.
        """
        texts = {"cluster_id": self.cluster_id, **self._hash_texts()}
        for host, member in self.members.items():
            late = {"late": self.late[host]} if host in self.late else {}
            values = {**member._hash_texts(), **late, "cluster_id": member.cluster_id}
            texts |= {f"{host} {name}": value for name, value in values.items()}
        return texts

    def _hash_texts(self) -> dict[str, str]:
        numbers = {"revision": self.revision, "hash_kv": self.hash_kv, "compacted_revision": self.compacted_revision}
        return {name: str(number) for name, number in numbers.items() if number is not None}
