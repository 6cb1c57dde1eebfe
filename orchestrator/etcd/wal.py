"""Read the records of etcd's write-ahead log (WAL), and build one that marks its newest entry as committed.

A member writes an entry to its WAL and acknowledges it to the leader. Only a later write records that a quorum has
the entry. After a crash, the last acknowledged writes may therefore not be marked as committed, and
`--force-new-cluster` would discard them.

A WAL file is a sequence of frames: a 64-bit little-endian length whose top byte holds the padding, a record, and the
padding to a multiple of 8 bytes. Zeros follow the last frame, because files are preallocated.

Source: etcd 3.5 server/storage/wal (wal.go, encoder.go, decoder.go), walpb/record.proto; raft/raftpb/raft.proto.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import chain

from crc32c import crc32c

from orchestrator.etcd import wire
from orchestrator.etcd.wire import WireError, integer

FRAME_BYTES = 8
MAX_RECORD_BYTES = 32 << 20
"""A greater length means a torn frame: etcd accepts requests of 1.5 MiB, and advises against more than 10 MiB."""
_MAX_TORN_BYTES = 4096
"""A disk may have written the page after a torn one."""
_ZEROS = bytes(1 << 16)
METADATA, ENTRY, STATE, CRC, SNAPSHOT = 1, 2, 3, 4, 5
"""The types of records."""
FRAME_HEADER = struct.Struct("<I3sB")
"""A frame begins with the record's length, whose three high bytes are never needed, and the size of the padding."""
_SHORT_NUMBER = rb"([\x80-\xff]{0,4}+[\0-\x7f])"
"""Matches a varint of at most five bytes."""
_RECORD = re.compile(rb"\x08([\x01-\x05])(?:\x10%b)?(?:\x1a%b)?" % (_SHORT_NUMBER, _SHORT_NUMBER))
"""Matches a walpb.Record up to its data: the type, the checksum and the data's length."""
_encode_length = lru_cache(maxsize=4096)(wire.encode_varint)
_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")

Record = tuple[int, int, memoryview, int]
"""A record's type, stored checksum and data, and the offset at which its frame ends."""


class WalError(ValueError):
    """The file is not the last segment of a WAL, or its beginning is damaged."""


@dataclass(frozen=True, slots=True)
class WalEnd:
    """The state at the end of a WAL.

    Attributes:
        term: The term of the newest entry; ``index`` is its index.
        committed: The newest index that is marked as committed.
        cluster_id: Distinguishes the histories before and after a restore.
        offset: Where the next record would be written; ``crc`` is the checksum of all records before it.
        state_term: The term of the member's last hard state; ``vote`` is its vote.
        is_damaged: Whether records follow an unreadable one. A torn last record does not count.
    """

    term: int = 0
    index: int = 0
    committed: int = 0
    cluster_id: str = ""
    offset: int = 0
    crc: int = 0
    state_term: int = 0
    vote: int = 0
    is_damaged: bool = False
    member_id: str = ""


def read_wal_end(name: str, pieces: Iterable[bytes]) -> WalEnd:
    """Read a WAL's last segment up to the first torn or damaged record, as etcd's own repair does.

    Raises ``WalError``.
    """
    match = _NAME.fullmatch(name)
    if not match:
        raise WalError(f"{name!r} is not a file of a write-ahead log")
    end = WalEnd(index=int(match[2], 16) - 1)
    unread, pieces = bytearray(), iter(pieces)
    for record in _stream_records(pieces, unread):
        if (following := _advance(end, record)) is None:
            break
        end = following
    end = replace(end, is_damaged=has_data_after_tear(unread, pieces))
    if not end.state_term:
        raise WalError(f"{name} has no Raft state record")
    return end if end.term else replace(end, term=end.state_term)  # a new file, without an entry yet


def has_data_after_tear(unread: bytearray | memoryview, pieces: Iterable[bytes]) -> bool:
    """Return whether data follows far beyond the bad frame that ``unread`` starts with.

    That means damage, because a crash tears only the last write.
    """
    length = int.from_bytes(unread[:7], "little")
    skip_bytes = FRAME_BYTES + (length if length <= MAX_RECORD_BYTES else 0) + _MAX_TORN_BYTES
    for piece in chain((unread,), pieces):
        if length_without_zeros(memoryview(piece)[skip_bytes:]):
            return True
        skip_bytes = max(0, skip_bytes - len(piece))
    return False


def length_without_zeros(data: memoryview) -> int:
    """Return the length without the zeros at the end, of which a preallocated segment has up to 64 MB."""
    end = len(data)
    while end:
        start = max(0, end - len(_ZEROS))
        block = data[start:end]
        if not _ZEROS.startswith(block):  # many times as fast as `rstrip`
            return start + len(block.tobytes().rstrip(b"\0"))
        end = start
    return 0


def read_records(segment: memoryview, offset: int) -> Iterator[Record]:
    """Yield the records from ``offset`` on, up to the first malformed frame. The caller compares the checksums."""
    # The protobuf package would copy each record's data, which makes a search for a record's start quadratic.
    size, unpack, match = len(segment), FRAME_HEADER.unpack_from, _RECORD.match
    while (start := offset + FRAME_BYTES) <= size:
        record_bytes, high_bytes, padding = unpack(segment, offset)
        end = start + record_bytes
        offset = end + (padding & 7)
        if record_bytes > MAX_RECORD_BYTES or high_bytes != b"\0\0\0" or offset > size or offset % FRAME_BYTES:
            return
        if not (record := match(segment, start, end)):
            return
        kind, stored_crc, length = record.groups(b"")
        crc, data = 0, segment[record.end() : end]
        for byte in stored_crc[::-1]:
            crc = crc << 7 | byte & 0x7F
        if crc >> 32 or (length or b"\0") != _encode_length(len(data)):
            return
        yield kind[0], crc, data, offset


def _frame_sizes(segment: bytearray | memoryview, offset: int) -> tuple[int, int]:
    """Return the size of the record and of its whole frame, or zeros if the length is impossible."""
    length, high_bytes, padding = FRAME_HEADER.unpack_from(segment, offset)
    is_possible = 0 < length <= MAX_RECORD_BYTES and not any(high_bytes)
    return (length, FRAME_BYTES + length + (padding & 7)) if is_possible else (0, 0)


def _stream_records(pieces: Iterable[bytes], unread: bytearray) -> Iterator[Record]:
    """Yield each record once its frame is complete, with an end offset that counts from the start of that frame.

    What is left of the pieces read stays in ``unread``.
    """
    for piece in pieces:
        unread += piece
        while len(unread) >= FRAME_BYTES and (frame_bytes := _frame_sizes(unread, 0)[1]) <= len(unread):
            record = next(read_records(memoryview(unread[:frame_bytes]), 0), None)
            if record is None:
                return
            yield record
            del unread[:frame_bytes]


def _advance(end: WalEnd, record: Record) -> WalEnd | None:
    """Return the state after one more record, or None if the record is damaged."""
    kind, crc, data, frame_bytes = record
    if kind != CRC and crc32c(data, end.crc) != crc:
        return None
    end = replace(end, offset=end.offset + frame_bytes, crc=crc)
    try:
        if kind == METADATA:
            member_id, cluster_id = (f"{integer(data, field) & 0xFFFF_FFFF_FFFF_FFFF:x}" for field in (1, 2))
            return replace(end, member_id=member_id, cluster_id=cluster_id)
        if kind == ENTRY:
            return replace(end, term=integer(data, 2), index=integer(data, 3))
        if kind == STATE:
            return replace(end, state_term=integer(data, 1), vote=integer(data, 2), committed=integer(data, 3))
    except WireError:
        return None
    return end


def commit_frame(end: WalEnd) -> bytes:
    """Return the frame that marks every entry as committed when written at ``offset``; empty if none is needed."""
    if end.committed >= end.index:
        return b""
    state = wire.encode((1, end.state_term), (2, end.vote), (3, end.index))
    return encode_frame(STATE, state, end.crc)[0]


def restart_frames(end: WalEnd) -> bytes:
    """Like ``commit_frame``, but also make etcd apply the WAL from its first entry.

    etcd 3.7 starts at the WAL's last record of a Raft snapshot, even if the snapshot's file and the database are gone
    (server/etcdserver/bootstrap.go, recoverSnapshot). So repeat the record with which a new WAL begins.
    """
    frame, crc = encode_frame(SNAPSHOT, wire.encode((1, 0), (2, 0)), end.crc)
    return frame + commit_frame(replace(end, crc=crc))


def encode_frame(kind: int, data: bytes, previous_crc: int) -> tuple[bytes, int]:
    """Return the frame of one record, and the checksum that the next record continues."""
    crc = crc32c(data, previous_crc)
    record = wire.encode((1, kind), (2, crc), (3, data))
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return length.to_bytes(FRAME_BYTES, "little") + record + bytes(padding), crc


def segment_position(name: str) -> tuple[int, int] | None:
    """Return the sequence number and the first index that a segment's name encodes; None for any other name."""
    match = _NAME.fullmatch(name)
    return (int(match[1], 16), int(match[2], 16)) if match else None
