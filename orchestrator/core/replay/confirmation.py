"""Prepare a real etcd to replay the same entries, so that its HashKV confirms the result of our own replay.

This etcd is configured as one of two members, and the other member is never started. It needs no quorum to apply the
committed entries in its WAL. But it never becomes the leader, so it does not expire leases or write on its own.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from itertools import chain

from orchestrator.etcd import wal, wire
from orchestrator.etcd.bbolt import Database
from orchestrator.etcd.bbolt_writer import DatabaseWriter
from orchestrator.etcd.wal_reader import CONF_CHANGE, NORMAL

WAL_FILE = "0000000000000000-0000000000000000.wal"
FINISHED_URL = "unix://replayed:0"
"""The last entry gives the absent member this peer URL. Once `/members` shows it, etcd has applied every entry."""
_ABSENT_ID, _OWN_ID, _CLUSTER_ID = 1, 2, 3
_ADD_MEMBER, _UPDATE_MEMBER = 0, 2  # raftpb.ConfChangeType
_LOGGED_HASH = re.compile(r'"hash":(\d{1,10}),"revision":(\d{1,18}),"compact-revision":(-?\d{1,18})')


def wal_frames(requests: Iterable[bytes]) -> Iterator[bytes]:
    """Yield a WAL that creates the two members and then commits these requests."""
    entries = chain(
        (
            _member_entry(_ADD_MEMBER, _ABSENT_ID, "unix://absent:0"),
            _member_entry(_ADD_MEMBER, _OWN_ID, "unix://peer:0"),
        ),
        ((NORMAL, data) for data in requests),
        (_member_entry(_UPDATE_MEMBER, _ABSENT_ID, FINISHED_URL),),
    )

    def records() -> Iterator[tuple[int, bytes]]:
        yield wal.CRC, b""
        yield wal.METADATA, wire.encode((1, _OWN_ID), (2, _CLUSTER_ID))
        yield wal.SNAPSHOT, wire.encode((1, 0), (2, 0))
        index = 0
        for index, (kind, data) in enumerate(entries, 1):
            yield wal.ENTRY, wire.encode((1, kind), (2, 1), (3, index), (4, data))
        yield wal.STATE, wire.encode((1, 1), (2, 0), (3, index))

    crc = 0
    for kind, data in records():
        frame, crc = wal.encode_frame(kind, data, crc)
        yield frame


def _member_entry(change: int, member: int, peer_url: str) -> tuple[int, bytes]:
    context = json.dumps({"id": member, "peerURLs": [peer_url]}).encode()
    return CONF_CHANGE, wire.encode((1, 0), (2, change), (3, member), (4, context))


def detach_from_cluster(base: Database, append: Callable[[bytes], object]) -> bytes:
    """Clear the members and the Raft position in a copy of a snapshot, as a restore does. Return the new meta pages.

    The changed buckets are appended to the copy. The pages with keys, leases and alarms stay as etcd wrote them.
    """
    writer = DatabaseWriter(append, base.meta.page_size, base.meta.pages)
    for bucket in base.buckets.values():
        writer.keep_bucket(bucket)
    for name in (b"members", b"members_removed", b"cluster"):
        writer.add_bucket(name, ())
    meta = {bytes(key): bytes(value) for key, value in base.entries(b"meta")}
    meta |= {key: bytes(8) for key in (b"consistent_index", b"term") if key in meta}
    writer.add_bucket(b"meta", sorted(meta.items()))
    return writer.finish(base.meta.transaction + 2)


def parse_logged_hashes(text: str) -> dict[tuple[int, int], int]:
    """Parse etcd's "storing new hash" log lines into a map from (revision, previous compacted revision) to HashKV.

    etcd logs such a line at every compaction since 3.5.5 (server/storage/mvcc/hash.go).
    """
    return {(int(match[2]), int(match[3])): int(match[1]) for match in _LOGGED_HASH.finditer(text)}
