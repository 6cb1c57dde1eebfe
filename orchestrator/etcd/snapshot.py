"""Reader for a snapshot file, as `etcdctl snapshot save` writes it: a bbolt file and its sha256.

The last 32 bytes, the trailer, are the sha256 of everything before them. The bbolt part is a multiple of 512 bytes
long, so the file's size modulo 512 is 32 with a trailer, and 0 without one, as in a copied ``member/snap/db``.
`etcdutl snapshot status` does not check the hash; this reader refuses a file that is not intact.

Source: etcd v3.6.14 server/etcdserver/api/v3rpc/maintenance.go (writes it), etcdutl/snapshot/v3_snapshot.go (reads
it), server/storage/schema/{bucket,meta,membership,alarm}.go (the buckets).
"""

import hashlib
import json
from collections.abc import Callable, Iterator
from copy import replace
from dataclasses import dataclass
from enum import Enum
from typing import Any

from pydantic import Field

from orchestrator.errors import RefusedError
from orchestrator.etcd import bbolt, keyspace, live, wire
from orchestrator.etcd.bbolt import CorruptError, NoMetaError, read_meta
from orchestrator.etcd.ids import hex_id
from orchestrator.frozen import Frozen, HashNumber

_TRAILER_BYTES, _BLOCK_BYTES = 32, 512
_PIECE_BYTES = 4 * 1024 * 1024
SAVE_AGAIN = "use another backup file, or copy this one again from where it was saved"
_NO_HASH = "the file has no sha256 at its end, like a copied member/snap/db, so a changed value would go unnoticed"
_USE_UNHASHED = "if you have no better backup, use it with `--override unhashed`"
UNHASHED_NOTE = f"{_NO_HASH}; `restore` and `recover` accept it with `--override unhashed`"
_ALARMS = {1: "NOSPACE", 2: "CORRUPT"}


class SnapshotFault(Enum):
    """The reason for refusing a snapshot. Only ``UNHASHED`` can be overridden, because such a file may be intact."""

    EMPTY = "empty"
    FOREIGN = "foreign"  # not an etcd database
    TRUNCATED = "truncated"
    ALTERED = "altered"  # the sha256 does not match the bytes
    UNHASHED = "unhashed"  # no sha256 trailer
    CORRUPT = "corrupt"  # the sha256 matches or is absent, but the pages are malformed


class SnapshotError(RefusedError):
    """The file is not an intact snapshot. Given a ``path``, the message includes it and the remedy.

    ``fault`` is the kind of defect, and ``remedy`` tells the operator what to do.
    """

    def __init__(self, fault: SnapshotFault, reason: str, remedy: str = SAVE_AGAIN, path: str | None = None) -> None:
        self.fault = fault
        self.reason = reason
        self.remedy = remedy
        self.without_path = f"{reason}; {remedy}" if path else reason
        super().__init__(f"snapshot {path}: {self.without_path}" if path else reason)


@dataclass(frozen=True, slots=True)
class FileDigest:
    """The sha256 of a whole file, and whether its trailer matches the bytes before it."""

    sha256: str
    hashed: bool  # the file's size implies a trailer
    intact: bool  # the trailer is the sha256 of the rest; False without a trailer


class SnapshotMember(Frozen):
    """A member of the cluster that the snapshot was taken from.

    etcd 3.5.1 to 3.5.19 never update a member in the database (etcd issue 19557). One that was added to a running
    cluster, as `kubeadm join` does, therefore has no name there, and stays marked as a learner.
    """

    id: str
    name: str
    peer_urls: tuple[str, ...]


class SnapshotFacts(Frozen):
    """The properties of a snapshot that a restore plan depends on.

    Attributes:
        hashed: Whether the file ends with a sha256 trailer.
        revision: The revision that a member serves after the restore. It equals
            `max(last_entry_revision, compacted_revision, 1)`.
        hash_kv: The HashKV that a restored member reports at ``revision``. It is valid until the member compacts past
            ``compacted_revision``. etcd refuses to hash a compacted revision. If ``revision`` is compacted, a member
            reports this hash only when it is queried for its current revision (written as 0).
        live_keys: The number of keys that are not deleted.
        term: The Raft term; None if an etcd before 3.5 saved the snapshot.
        consistent_index: The index of the last Raft entry that was applied to the database.
        stored_with: For each resource, the labels of the keys that encrypt its objects at rest. A label is the provider
            and the key's name, such as `aescbc key1`, and holds no key material. The entry `identity` means that some
            objects are unencrypted.
        auth_enabled: Whether etcd's own authentication is on.
    """

    size_bytes: int
    sha256: str  # of the whole file, including its trailer
    hashed: bool
    page_size_bytes: int
    revision: int
    compacted_revision: int  # -1 if the data was never compacted
    last_entry_revision: int  # the `revision` that `etcdutl snapshot status` prints; 0 if there is no entry
    hash_kv: HashNumber
    key_entries: int  # revisions and tombstones in bucket ``key``
    live_keys: int
    total_entries: int  # entries in all buckets; `snapshot status` of etcd 3.4 and 3.5 prints it as `totalKey`
    members: tuple[SnapshotMember, ...]
    cluster_version: str | None
    storage_version: str | None = None  # None if an etcd before 3.6 wrote the data
    downgrade_to: str | None = None  # target version of a downgrade in progress
    term: int | None
    consistent_index: int | None
    alarms: tuple[str, ...]  # such as "NOSPACE on 8e9e05c52164694d"
    kube_system_uid: str | None = None  # distinguishes one Kubernetes cluster from another
    newest_renewal_utc: str | None = None  # the newest lease renewal, which approximates the snapshot's time
    api_servers: tuple[str, ...] = ()  # addresses of the API servers that used the cluster
    nodes: tuple[str, ...] = ()  # names of the Kubernetes Nodes
    auth_enabled: bool = False
    stored_with: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    managed_by: tuple[str, ...] = ()  # `NAMESPACE/NAME` of the Cluster API clusters that own its Nodes


def migrate_secret_keys(stored: object) -> None:
    """Convert stored `SnapshotFacts` in place. Release 0.1.0 recorded only the encryption keys of Secrets."""
    if not isinstance(stored, dict):
        return
    secret_keys = stored.pop("secret_keys", None)
    if secret_keys and not stored.get("stored_with"):
        stored["stored_with"] = {"secrets": secret_keys}


def body_bytes(size_bytes: int) -> int:
    """Return a file's size without its sha256 trailer, if it has one."""
    return size_bytes - _TRAILER_BYTES * (size_bytes % _BLOCK_BYTES == _TRAILER_BYTES)


@dataclass(frozen=True, slots=True)
class ParsedSnapshot:
    """An intact snapshot: its facts, its database and its keyspace."""

    facts: SnapshotFacts
    database: bbolt.Database
    keys: keyspace.Keyspace


def hash_file(buffer: memoryview, progress: keyspace.ReportBytes | None = None) -> FileDigest:
    """Hash the file in one pass. ``progress`` receives the number of bytes read so far."""
    body = body_bytes(len(buffer))
    hashed = body < len(buffer)
    running = hashlib.sha256()
    for start in range(0, body, _PIECE_BYTES):
        end = min(start + _PIECE_BYTES, body)
        running.update(buffer[start:end])
        if progress:
            progress(end)
    intact = hashed and running.digest() == bytes(buffer[body:])
    running.update(buffer[body:])
    return FileDigest(running.hexdigest(), hashed, intact)


def read_snapshot(
    buffer: memoryview,
    *consumers: live.KeyConsumer,
    allow_unhashed: bool = False,
    get_digest: Callable[[], FileDigest] | None = None,
) -> ParsedSnapshot:
    """Verify the file, read it, and pass every live key to the consumers.

    ``buffer`` should be a read-only ``mmap``; only keys and metadata are copied out of it. A caller that hashes the
    file in parallel passes ``get_digest``, which is called after parsing and returns the digest.

    Raises ``SnapshotError``, in which case the consumers' results must be discarded.
    """
    check_size(buffer)
    try:
        result: ParsedSnapshot | SnapshotError = read_body(buffer[: body_bytes(len(buffer))], *consumers)
    except CorruptError as error:
        result = SnapshotError(SnapshotFault.CORRUPT, f"the file is corrupt: {error}")
    except SnapshotError as error:
        result = error
    file = get_digest() if get_digest else hash_file(buffer)
    if file.hashed and not file.intact:
        raise SnapshotError(SnapshotFault.ALTERED, "the file was altered: it does not match the sha256 at its end")
    if isinstance(result, SnapshotError):
        raise result
    if not file.hashed and not allow_unhashed:
        raise SnapshotError(SnapshotFault.UNHASHED, _NO_HASH, _USE_UNHASHED)
    return replace(result, facts=replace(result.facts, size_bytes=len(buffer), sha256=file.sha256, hashed=file.hashed))


def check_size(buffer: memoryview) -> None:
    """Raise ``SnapshotError`` if the size and the meta pages show that the file is not a complete snapshot."""
    size = len(buffer)
    if size == 0:
        raise SnapshotError(SnapshotFault.EMPTY, "the file is empty")
    try:
        meta = read_meta(buffer)
    except NoMetaError as error:
        raise SnapshotError(SnapshotFault.FOREIGN, f"not an etcd database: {error}") from error
    if size < meta.size_bytes:
        raise SnapshotError(
            SnapshotFault.TRUNCATED, f"the file is truncated: it has {size} bytes, expected at least {meta.size_bytes}"
        )
    if size % _BLOCK_BYTES not in (0, _TRAILER_BYTES):
        raise SnapshotError(
            SnapshotFault.TRUNCATED,
            f"the file is truncated or edited: a snapshot cannot have {size} bytes, with or without a sha256",
        )


def read_body(body: memoryview, *consumers: live.KeyConsumer) -> ParsedSnapshot:
    """Parse the body of a snapshot: the file's bytes, minus the sha256 trailer if the file has one.

    ``read_snapshot`` fills in the size, the sha256 and ``hashed``.

    Raises ``CorruptError``, or ``SnapshotError`` for a bbolt file that etcd did not write.
    """
    database = bbolt.Database(body)
    if keyspace.BUCKET not in database.buckets or b"meta" not in database.buckets:
        raise SnapshotError(SnapshotFault.FOREIGN, "the file is a bbolt database, but not etcd's")
    keys = keyspace.scan_keyspace(database)
    if consumers:
        live.feed_live_keys(keys, *consumers)
    return ParsedSnapshot(read_facts(database, keys), database, keys)


def read_facts(database: bbolt.Database, keys: keyspace.Keyspace) -> SnapshotFacts:
    """Return the facts of a database, without those of its file or of Kubernetes. Raises ``CorruptError``."""
    meta = _values(database, b"meta")
    compacted = max(_revision(meta.get(b"scheduledCompactRev")), _revision(meta.get(b"finishedCompactRev")))
    others = sum(1 for name in database.buckets if name != keyspace.BUCKET for _ in database.entry_offsets(name))
    cluster = _values(database, b"cluster")
    return SnapshotFacts(
        size_bytes=len(database.buffer),
        sha256="",
        hashed=False,
        page_size_bytes=database.meta.page_size,
        revision=max(keys.last_revision, compacted, 1),
        compacted_revision=compacted,
        last_entry_revision=keys.last_revision,
        hash_kv=keyspace.hash_kv(keys, compacted),
        key_entries=keys.entries,
        live_keys=keys.live_keys,
        total_entries=keys.entries + others,
        members=tuple(_members(database)),
        cluster_version=_text(cluster.get(b"clusterVersion")),
        storage_version=_text(meta.get(b"storageVersion")),
        downgrade_to=_downgrade(cluster.get(b"downgrade")),
        term=_number(meta.get(b"term")),
        consistent_index=_number(meta.get(b"consistent_index")),
        alarms=tuple(_alarms(database)),
        auth_enabled=_values(database, b"auth").get(b"authEnabled") == b"\1",
    )


def _values(database: bbolt.Database, bucket: bytes) -> dict[bytes, bytes]:
    return {bytes(key): bytes(value) for key, value in database.entries(bucket)}


def _text(value: bytes | None) -> str | None:
    return value.decode("utf-8", "replace") if value else None


def _downgrade(value: bytes | None) -> str | None:
    try:
        downgrade: Any = json.loads(value or b"{}")
        return str(downgrade["target-version"]) if downgrade.get("enabled") else None
    except ValueError, KeyError, AttributeError, RecursionError:
        return None


def _number(value: bytes | None) -> int | None:
    return None if value is None else int.from_bytes(value[:8], "big")


def _revision(value: bytes | None) -> int:
    return keyspace.NEVER_COMPACTED if value is None else keyspace.main_revision(value)


def _members(database: bbolt.Database) -> Iterator[SnapshotMember]:
    """Read the bucket ``members``: the key is the hex id, the value a JSON object with name and peerURLs."""
    for key, value in database.entries(b"members"):
        try:
            member: Any = json.loads(bytes(value))
            name, peer_urls = member.get("name", ""), member["peerURLs"]
            yield SnapshotMember(id=bytes(key).decode(), name=name, peer_urls=peer_urls)
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
            raise CorruptError(
                f"bucket 'members': {bytes(key).decode('ascii', 'replace')!r} is not a member"
            ) from error


def read_learners(database: bbolt.Database) -> set[str]:
    """Return the ids of the members that have no vote. The database must have passed ``read_snapshot``."""
    members = database.entries(b"members")
    added_as_learners = {bytes(key).decode() for key, value in members if json.loads(bytes(value)).get("isLearner")}
    return added_as_learners - _raft_voters(database)  # the bucket may lack a promotion: see ``SnapshotMember``


def _raft_voters(database: bbolt.Database) -> set[str]:
    """Read the voters from the Raft configuration, which etcd stores as JSON from 3.5 on."""
    try:
        configuration = json.loads(_values(database, b"meta")[b"confState"])
        return set(map(hex_id, configuration["voters"]))
    except ValueError, KeyError, TypeError, RecursionError:
        return set()


def _alarms(database: bbolt.Database) -> Iterator[str]:
    """Read the bucket ``alarm``: the entry's key is an etcdserverpb.AlarmMember (member id, alarm type)."""
    for key, _ in database.entries(b"alarm"):
        try:
            number = wire.integer(key, 2)
            member = hex_id(wire.integer(key, 1) % (1 << 64))
        except wire.WireError as error:
            raise CorruptError(f"bucket 'alarm': {error}") from error
        yield f"{_ALARMS.get(number, f'alarm {number}')} on {member}"
