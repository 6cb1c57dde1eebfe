"""Statistics of a snapshot: what `etcdutl snapshot status` prints, and the effect of a revision bump.

Source: etcd v3.6.14 etcdutl/snapshot/v3_snapshot.go (Status, unsafeBumpBucketsRevision), server/storage/schema
({auth,lease,meta}.go). authpb and leasepb are not parsed, because only the number of entries matters here.
"""

from crc32c import crc32c

from orchestrator.etcd import bbolt, keyspace
from orchestrator.frozen import Frozen, HashNumber


class SnapshotStats(Frozen):
    """Statistics of a snapshot file.

    Attributes:
        status_hash: The hash that `snapshot status` computes over all buckets. It also covers a member's own
            metadata, so snapshots of the same keys from different members have different hashes.
        total_size_bytes: The size that `snapshot status` prints, which excludes the sha256 trailer.
        users: The number of users in etcd's authentication.
        leases: The number of etcd leases, which are not Kubernetes Leases.
    """

    status_hash: int
    total_size_bytes: int
    buckets: dict[str, int]  # number of entries by bucket name
    auth_enabled: bool
    users: int
    roles: int
    leases: int


def read_stats(database: bbolt.Database, keys: keyspace.Keyspace) -> SnapshotStats:
    """Compute the statistics of a database, whose keyspace is ``keys``. Raises ``CorruptError``."""
    counts, digest = {}, 0
    for name in sorted(database.buckets):
        digest, entries = crc32c(name, digest), 0
        if name == keyspace.BUCKET:
            digest, entries = keyspace.hash_all(keys, digest), keys.entries
        else:
            for start, _, end in database.entry_offsets(name):
                digest = crc32c(database.buffer[start:end], digest)
                entries += 1
        counts[name.decode("ascii", "replace")] = entries
    auth = {bytes(key): bytes(value) for key, value in database.entries(b"auth")}
    return SnapshotStats(
        status_hash=digest,
        total_size_bytes=database.meta.size_bytes,
        buckets=counts,
        auth_enabled=auth.get(b"authEnabled") == b"\1",
        users=counts.get("authUsers", 0),
        roles=counts.get("authRoles", 0),
        leases=counts.get("lease", 0),
    )


class Bump(Frozen):
    """The predicted revision and HashKV after a restore that raises the revision by ``amount``."""

    amount: int
    revision: int
    hash_kv: HashNumber


def predict_bump(keys: keyspace.Keyspace, amount: int) -> Bump:
    """Predict a member's revision and HashKV after a restore with `--bump-revision AMOUNT --mark-compacted`.

    The restore adds an entry without key or value at the new revision, and compacts up to it. Only that entry and the
    newest revision of each live key remain. This was checked against etcd 3.5.16 and 3.5.30. Raises ``CorruptError``.
    """
    revision, digest = keys.last_revision + amount, crc32c(keyspace.BUCKET)
    for start, end in keys.live_offsets():
        entry = keys.buffer[start:end]
        if keyspace.user_key(entry[keyspace.REVISION_BYTES :]):  # compaction drops the empty entry of an older bump
            digest = crc32c(entry, digest)
    hash_kv = crc32c(revision.to_bytes(8, "big") + b"_" + bytes(8), digest)
    return Bump(amount=amount, revision=revision, hash_kv=hash_kv)
