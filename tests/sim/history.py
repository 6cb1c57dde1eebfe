"""The data of one etcd member, reduced to what a restore can distinguish."""

import json
import zlib
from dataclasses import dataclass, replace
from functools import lru_cache

OLD, RESTORED, HALF, EMPTY = "old", "restored", "half-restored", "empty"


@dataclass(frozen=True, slots=True)
class MemberHistory:
    """All writes since the cluster was created. The revision is the number of writes plus ``bumped``.

    ``log`` names the raft log that contains the writes. Two members with different logs must never serve at the same
    time, even if their cluster ids are equal. ``bumped`` is the amount by which restores have raised the revision.
    """

    cluster_id: str
    log: str
    writes: tuple[str, ...]
    compacted: int = -1
    bumped: int = 0

    @property
    def revision(self) -> int:
        return len(self.writes) + self.bumped

    def hash_kv(self, revision: int) -> int:
        """Return a hash of the writes up to the revision, the compaction and the bump, as etcd does."""
        return zlib.crc32(json.dumps([self.compacted, self.bumped, self.writes[: revision - self.bumped]]).encode())

    def write(self, *texts: str) -> MemberHistory:
        return replace(self, writes=(*self.writes, *texts))

    def with_log(self, log: str) -> MemberHistory:
        """Return the same data in another raft log."""
        return self if log == self.log else replace(self, log=log)

    def can_hash(self, revision: int) -> bool:
        """Return True if etcd can hash this revision, which must exist and must not be compacted.

        A server whose tool supports bumping can also hash the compacted revision itself (etcd 3.6,
        server/storage/mvcc/kvstore.go, hashByRev; also 3.5.16).
        """
        oldest = self.compacted if self.bumped else self.compacted + 1
        return oldest <= revision <= self.revision

    def hash_response(self, revision: int) -> dict[str, object]:
        """Return the HashKV response of the peer port."""
        return {
            "header": {"revision": self.revision},
            "hash": self.hash_kv(revision),
            "compact_revision": self.compacted,
        }

    def compact(self, revision: int) -> MemberHistory:
        return replace(self, compacted=max(self.compacted, revision))

    def bump(self, amount: int) -> MemberHistory:
        """Raise the revision and compact all older ones, as `--bump-revision AMOUNT --mark-compacted` does."""
        bumped = replace(self, bumped=self.bumped + amount)
        return bumped.compact(bumped.revision)

    def latest_value(self, key: str) -> str:
        """Return the newest value of a key. A write is `KEY VALUE`."""
        return next(
            (write.removeprefix(f"{key} ") for write in reversed(self.writes) if write.startswith(f"{key} ")), ""
        )

    def extends(self, older: MemberHistory) -> bool:
        return self.writes[: len(older.writes)] == older.writes


def to_file(history: MemberHistory) -> bytes:
    """Return the content of a database file or a snapshot. The simulator uses one format for both."""
    return json.dumps([history.cluster_id, history.log, history.writes, history.compacted, history.bumped]).encode()


@lru_cache(maxsize=512)
def from_file(content: bytes) -> MemberHistory:
    cluster_id, log, writes, compacted, bumped = json.loads(content)
    return MemberHistory(cluster_id, log, tuple(writes), compacted, bumped)
