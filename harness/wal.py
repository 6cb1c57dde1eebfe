"""Build and replay write-ahead logs (WALs) in memory."""

import io
from datetime import datetime

from orchestrator.core.changes.inference import WriteInference
from orchestrator.core.replay.pieces import SegmentContent
from orchestrator.core.replay.reading import WalSequence
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource, list_segments
from orchestrator.etcd import wal, wire
from orchestrator.etcd.bbolt_writer import DatabaseWriter
from orchestrator.etcd.history import KeyVersion, revision_key
from orchestrator.etcd.snapshot import read_snapshot
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalOwner, read_last_position, read_owner

CLUSTER, BASE_INDEX, TERM = 0xC1, 10, 2
"""The cluster of ``base_snapshot``, whose members have the ids 1 to 3, and its Raft position."""
START_S = datetime.fromisoformat("2030-01-31T14:00:00Z").timestamp()


class MemoryScratch:
    def __init__(self):
        self._content, self._view = bytearray(), memoryview(b"")
        self.write = self._content.extend

    def view(self):
        if len(self._view) != len(self._content):
            self._view = memoryview(bytes(self._content))
        return self._view


def segment_name(sequence=0, first_index=0):
    return f"{sequence:016x}-{first_index:016x}.wal"


def entry_record(entry):
    return wal.ENTRY, wire.encode((1, entry.kind), (2, entry.term), (3, entry.raft_index), (4, entry.data))


def commit_record(index, term=TERM):
    return wal.STATE, wire.encode((1, term), (2, 1), (3, index))


def committed(entries):
    """Return the records of entries that are each committed at once."""
    return [
        record for entry in entries for record in (entry_record(entry), commit_record(entry.raft_index, entry.term))
    ]


def encode_segments(*record_lists, member=1, cluster=CLUSTER):
    """Return the consecutive segments that hold these lists of (type, data) records."""
    segments, crc = [], 0
    for records in record_lists:
        frames = []
        for kind, data in ((wal.CRC, b""), (wal.METADATA, wire.encode((1, member), (2, cluster))), *records):
            frame, crc = wal.encode_frame(kind, data, crc)
            frames.append(frame)
        segments.append(b"".join(frames))
    return segments


def numbered(requests, first_index=BASE_INDEX + 1, term=TERM):
    return [RaftEntry(index, term, NORMAL, data) for index, data in enumerate(requests, first_index)]


def put(key, value, lease=0):
    return wire.encode((4, wire.encode((1, key), (2, value), (3, lease))))


def kubernetes_write(key, value, expected_revision, lease=0):
    """Return the transaction with which an API server creates, updates or, without a value, deletes an object."""
    compare = wire.encode((2, 2), (3, key), (6, expected_revision))
    write = (3, wire.encode((1, key))) if value is None else (2, wire.encode((1, key), (2, value), (3, lease)))
    return wire.encode(
        (6, wire.encode((1, compare), (2, wire.encode(write)), (3, wire.encode((1, wire.encode((1, key)))))))
    )


def stored_object(kind, name, *, is_marked=False, body=b"", api_version=b"v1"):
    """Return a Kubernetes object in Protocol Buffers, with a deletion timestamp if it is marked."""
    metadata = wire.encode((1, name), *([(9, wire.encode((1, int(START_S))))] if is_marked else []))
    type_meta = wire.encode((1, api_version), (2, kind))
    return b"k8s\0" + wire.encode((1, type_meta), (2, wire.encode((1, metadata)) + body))


def stored_lease(name, time_s):
    spec = wire.encode((2, wire.encode((4, wire.encode((1, int(time_s)))))))
    return stored_object(b"Lease", name, body=spec, api_version=b"coordination.k8s.io/v1")


def snapshot_bytes(buckets, transaction=5):
    """Return a database without a sha256 trailer."""
    pages = io.BytesIO()
    writer = DatabaseWriter(pages.write, 4096)
    for name, entries in buckets.items():
        writer.add_bucket(name, entries)
    return writer.finish(transaction) + pages.getvalue()


def open_buckets(buckets):
    return read_snapshot(memoryview(snapshot_bytes(buckets)), allow_unhashed=True)


def base_buckets(values=(), **others):
    """Return the buckets of a snapshot that has these (key, value) pairs at the revisions 2, 3, and so on."""
    keys = [
        (revision_key(revision), KeyVersion(key, revision, revision, 1, value).encode())
        for revision, (key, value) in enumerate(values, 2)
    ]
    return {
        b"key": keys,
        b"meta": [(b"consistent_index", BASE_INDEX.to_bytes(8, "big")), (b"term", TERM.to_bytes(8, "big"))],
        b"members": [(b"%d" % member, b'{"peerURLs":["http://m%d"]}' % member) for member in (1, 2, 3)],
    } | {name.encode(): entries for name, entries in others.items()}


def base_snapshot(values=(), **others):
    return open_buckets(base_buckets(values, **others))


def read_copies(consumer, copies, kinds=None, is_enough=None):
    """Feed a consumer from WALs given as {directory: {file: content}}. Return the sequence and the fetched files."""
    sources, fetched = [], []
    for directory, files in copies.items():
        kind, last = (kinds or {}).get(directory, WalPlace.LIVE), files[max(files)]
        ends = (None, None) if kind is WalPlace.ARCHIVE else (read_owner(last[:256]), read_last_position(last))
        sources.append(WalSource("", directory, kind, list_segments(files), *ends))
    sequence = WalSequence(sources, consumer, is_enough)
    while step := sequence.next_segment():
        fetched.append((step[0].directory, step[1].sequence))
        sequence.feed(SegmentContent(memoryview(copies[step[0].directory][step[1].file])))
    return sequence, fetched


def replay_requests(base, requests):
    """Replay one member's WAL with these committed requests. Return the replay and its sequence."""
    replay = Replay(base, MemoryScratch())
    (segment,) = encode_segments(committed(numbered([b"", *requests], BASE_INDEX)))
    return replay, read_copies(replay, {"wal": {segment_name(): segment}})[0]


def wal_files(*record_lists, **owner):
    """Return {file: content} for consecutive segments, each named for the entry that follows the previous one."""
    files, first_index = {}, 0
    for sequence, segment in enumerate(encode_segments(*record_lists, **owner)):
        files[segment_name(sequence, first_index)] = segment
        indexes = [wire.integer(memoryview(data), 3) for kind, data in record_lists[sequence] if kind == wal.ENTRY]
        first_index = indexes[-1] + 1 if indexes else first_index
    return files


def grant(lease, ttl_s=60):
    return wire.encode((8, wire.encode((1, ttl_s), (2, lease))))


def revoke(lease):
    return wire.encode((9, wire.encode((1, lease))))


def compact(revision):
    return wire.encode((7, wire.encode((1, revision))))


def alarm(kind, *, is_raised=True, member=1):
    return wire.encode((10, wire.encode((1, 1 if is_raised else 2), (2, member), (3, kind))))


def infer(entries, *, allows_gaps=False):
    """Return the writes that are inferred from these entries, for all keys."""
    inference = WriteInference(MemoryScratch(), lambda _: True, entries[0].raft_index - 1, 3, allows_gaps)
    for entry in entries:
        inference.feed(entry, WalOwner("1", "c1"))
    return inference.finish()


class ApiServer:
    """Records the requests of an API server that starts with these objects. Each method returns the new revision."""

    def __init__(self, values=()):
        self.values, self.requests, self.revision = list(values), [], len(values) + 1
        self._revisions = {key: revision for revision, (key, _) in enumerate(values, 2)}

    def write(self, path, value):
        """Create, update or, without a value, delete the object below `/registry/`."""
        key = f"/registry/{path}".encode()
        self.requests.append(kubernetes_write(key, value, self._revisions.get(key, 0)))
        self.revision += 1
        self._revisions[key] = 0 if value is None else self.revision
        return self.revision

    def save(self, path, content=b"", *, is_marked=False):
        return self.write(path, sample_object(path, content, is_marked=is_marked))

    def delete(self, path):
        return self.write(path, None)

    def renew(self, seconds, name="kube-scheduler"):
        """Renew a Lease this long after ``START_S``."""
        return self.write(f"leases/kube-system/{name}", stored_lease(name.encode(), START_S + seconds))

    def replay(self):
        replay, sequence = replay_requests(base_snapshot(self.values), self.requests)
        assert sequence.stop_reason == ""
        return replay

    def infer(self):
        return infer(numbered(self.requests))


def sample_object(path, content=b"", *, is_marked=False):
    """Return the Namespace, or else the ConfigMap with this content, that is stored below `/registry/`."""
    kind = b"Namespace" if path.startswith("namespaces/") else b"ConfigMap"
    data = wire.encode((2, wire.encode((1, b"content"), (2, content)))) if content else b""
    return stored_object(kind, path.rpartition("/")[2].encode(), is_marked=is_marked, body=data)


def deleted_shop():
    """Return an API server on which the namespace `shop` is deleted. The base has the revisions up to 4."""
    paths = ("namespaces/kube-system", "namespaces/shop", "configmaps/shop/old")
    server = ApiServer([(f"/registry/{path}".encode(), sample_object(path)) for path in paths])
    server.renew(0)  # revision 5
    server.renew(2)
    server.save("configmaps/shop/prices", b"cheap")  # 7
    server.renew(60)
    server.save("configmaps/shop/prices", b"expensive")  # 9
    server.renew(120)
    server.save("namespaces/shop", is_marked=True)  # 11
    server.delete("configmaps/shop/old")
    server.delete("configmaps/shop/prices")
    server.delete("namespaces/shop")  # 14
    server.renew(180)
    server.renew(182)  # 16
    return server
