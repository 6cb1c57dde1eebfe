"""The state that every member must report after a restore, until the next write or compaction, and its verification."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from orchestrator.etcd.details import Bump
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class RestoredState:
    """The state that every restored etcd member must report.

    It is computed from the snapshot and, if the restore increases etcd's revision, from that revision bump.

    Attributes:
        compacted_revision: The revision of the last compaction, or -1 if there was none.
        hash_kv: etcd's hash of all keys (HashKV) at ``revision``.
        cluster_id: The expected cluster id. It is empty if the distribution's agent does the restore, because the agent
            picks the cluster token and the id is then unpredictable.
    """

    revision: int
    compacted_revision: int
    hash_kv: int
    cluster_id: str = ""

    def as_texts(self) -> dict[str, str]:
        """Return the values as strings, which is the form in which a plan stores them."""
        texts = {name: str(getattr(self, name)) for name in ("revision", "compacted_revision", "hash_kv")}
        return texts | ({"cluster_id": self.cluster_id} if self.cluster_id else {})

    @classmethod
    def from_texts(cls, texts: Mapping[str, str]) -> RestoredState:
        revision, compacted, hash_kv = (int(texts[name]) for name in ("revision", "compacted_revision", "hash_kv"))
        return cls(revision, compacted, hash_kv, texts.get("cluster_id", ""))


def tool_bump(snapshot: SnapshotFacts, bump: Bump | None) -> Bump | None:
    """Return the bump if the restore tool must apply it, or None if the snapshot's copy already includes it."""
    return bump if bump and bump.revision > snapshot.revision else None


def restored_state(snapshot: SnapshotFacts, bump: Bump | None = None, cluster_id: str = "") -> RestoredState:
    """Return the state that members report after a restore from this snapshot with this revision bump."""
    if bump := tool_bump(snapshot, bump):
        return RestoredState(bump.revision, bump.revision, bump.hash_kv, cluster_id)
    return RestoredState(snapshot.revision, snapshot.compacted_revision, snapshot.hash_kv, cluster_id)


@dataclass(frozen=True, slots=True)
class VerifiedHash:
    """The hash (etcd's HashKV) that one member, or every member of a cluster, has at one revision.

    For a whole restore, it has the snapshot's revisions and hash.

    Attributes:
        compacted_revision: The revision of the member's last compaction, on which the hash also depends.
        members: For a whole restore, the verified hash of each member, by host.
        late: For each host whose hash at the snapshot's revision was unavailable, the reason. These hosts were verified
            by comparison with the other members instead.
    """

    cluster_id: str
    revision: int
    hash_kv: int
    compacted_revision: int | None = None
    members: Mapping[str, VerifiedHash] = field(default_factory=dict)
    late: Mapping[str, str] = field(default_factory=dict)

    def as_texts(self) -> dict[str, str]:
        """Return the values as a flat mapping of strings, for the journal and the JSON output.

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
