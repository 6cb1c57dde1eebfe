"""Read the committed Raft entries from the segments of one member's write-ahead log (WAL).

A member writes an entry before it knows whether the entry will be committed, and a new leader may replace it. So
entries are held back until a later state record commits them. The file format is described in `etcd.wal`.

Every length is checked before it is used, and the entries that are held back are limited in size. A hostile segment
therefore raises ``WalError``, in time and memory at most proportional to its size.
"""

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from crc32c import crc32c

from orchestrator.etcd import wal, wire
from orchestrator.etcd.ids import hex_id
from orchestrator.etcd.messages import DecodeError, parse_entry, parse_state
from orchestrator.etcd.wal import FRAME_BYTES, WalError, length_without_zeros, read_records
from orchestrator.reasons import reason_for

NORMAL, CONF_CHANGE = 0, 1
"""The types of Raft entries: a request, and a change of membership."""
MAX_SEGMENT_BYTES = 128 << 20
"""The largest segment that callers read. etcd starts a new one after 64 MB, but first finishes its batch of entries."""
_MAX_PENDING_BYTES, _ENTRY_OVERHEAD_BYTES = 128 << 20, 256
_SECTOR_BYTES, _PAGE_BYTES = 512, 4096
_MAX_FALSE_STARTS = 64
"""How many times ``find_last_records`` may mistake data for a record before it stops. Each costs another pass."""


class RaftEntry(NamedTuple):
    """One entry of the Raft log. ``kind`` is ``NORMAL`` or ``CONF_CHANGE``."""

    raft_index: int
    term: int
    kind: int
    data: bytes


class WalOwner(NamedTuple):
    """The ids of the member that wrote a WAL, and of its cluster."""

    member_id: str
    cluster_id: str


class LastRecords(NamedTuple):
    """Where a run of records begins and ends, and the term and index of its last entry."""

    start: int
    end: int
    position: tuple[int, int]


class WalReader:
    """Reads consecutive segments of one WAL.

    Attributes:
        owner: The member that wrote the WAL; None until a segment's first records have been read.
        pending: The entries at the end that no state record has committed.
        crc: The checksum of all records so far, which the next segment repeats; None before the first.
    """

    def __init__(self) -> None:
        self.owner: WalOwner | None = None
        self.pending: deque[RaftEntry] = deque()
        self._pending_bytes = 0
        self.crc: int | None = None
        self._committed = self._last_state_commit = self._last_index = 0

    @property
    def newest_index(self) -> int:
        """The index of the last entry so far, or of a Raft snapshot from the leader that has followed it."""
        return max(self._last_index, self._committed)

    def read(self, segment: memoryview, *, is_last: bool) -> Iterator[RaftEntry]:
        """Yield the entries that this segment commits, in order. The caller must check their indexes for gaps.

        Only the last segment may end with a torn record. Raises ``WalError`` at any other damage.
        """
        end = 0
        for kind, crc, data, following in read_records(segment, 0):
            if kind == wal.CRC:
                if self.crc not in (None, crc):
                    raise WalError("it does not continue the previous segment")
            elif self.crc is None or crc32c(data, self.crc) != crc:
                break
            self.crc = crc
            try:
                if kind == wal.ENTRY:
                    self._append(decode_entry(data))
                elif kind == wal.STATE:
                    yield from self._commit(parse_state(data.tobytes()).commit)
                elif kind == wal.SNAPSHOT:
                    self._handle_raft_snapshot(wire.integer(data, 1), wire.integer(data, 2))
                elif kind == wal.METADATA:
                    self.owner = _decode_owner(data)
            except (wire.WireError, DecodeError) as error:
                raise WalError(
                    f"the record at byte {end} is malformed: {reason_for(error, 'invalid protobuf')}"
                ) from error
            end = following
        rest = segment[end:]
        if not end or (length_without_zeros(rest) and not (is_last and _is_torn(rest))):
            raise WalError(f"the record at byte {end} is damaged: its length or its checksum is wrong")
        if is_last and 0 < self._last_index < self._last_state_commit:
            raise WalError(f"it has a gap: the entries {self._last_index + 1} to {self._last_state_commit} are missing")

    def _append(self, entry: RaftEntry) -> None:
        if entry.raft_index <= self._committed:
            raise WalError(f"entry {entry.raft_index} replaces a committed one")
        while self.pending and self.pending[-1].raft_index >= entry.raft_index:
            self._pending_bytes -= len(self.pending.pop().data) + _ENTRY_OVERHEAD_BYTES
        self.pending.append(entry)
        self._last_index = entry.raft_index
        self._pending_bytes += len(entry.data) + _ENTRY_OVERHEAD_BYTES
        if self._pending_bytes > _MAX_PENDING_BYTES:
            raise WalError(f"more than {_MAX_PENDING_BYTES >> 20} MiB of entries are not committed")

    def _commit(self, index: int) -> Iterator[RaftEntry]:
        pending, self._last_state_commit = self.pending, index
        if pending and index > pending[-1].raft_index:
            # A Raft snapshot came from the leader. Before 3.4.8, etcd wrote the state record ahead of the snapshot
            # record, so `_handle_raft_snapshot` has not run yet.
            self._discard_pending()
        while pending and pending[0].raft_index <= index:
            entry = pending.popleft()
            self._pending_bytes -= len(entry.data) + _ENTRY_OVERHEAD_BYTES
            self._committed = entry.raft_index
            yield entry

    def _handle_raft_snapshot(self, index: int, term: int) -> None:
        """Drop the pending entries if the Raft snapshot came from the leader: they may never have been committed."""
        first_pending = self.pending[0].raft_index if self.pending else self._committed + 1
        offset = index - first_pending
        is_local_snapshot = offset < 0 or (offset < len(self.pending) and self.pending[offset][:2] == (index, term))
        if not is_local_snapshot:
            self._discard_pending()
            self._committed = index

    def _discard_pending(self) -> None:
        self.pending.clear()
        self._pending_bytes = 0


def read_owner(head: bytes) -> WalOwner | None:
    """Return the owner from the metadata record in a segment's first bytes, or None if there is no such record."""
    try:
        records = read_records(memoryview(head), 0)
        return next((_decode_owner(data) for kind, _, data, _ in records if kind == wal.METADATA), None)
    except wire.WireError:
        return None


def find_intact_end(segment: memoryview) -> tuple[int, int]:
    """Return the offset and the checksum after the last record before a bad frame."""
    end, previous_crc = 0, 0
    for kind, crc, data, following in read_records(segment, 0):
        if kind != wal.CRC and crc32c(data, previous_crc) != crc:
            break
        end, previous_crc = following, crc
    return end, previous_crc


def find_damage(last_segment: memoryview) -> int | None:
    """Return the offset of the first bad frame in a WAL's last segment; None if there is none, or if it is torn."""
    end, _ = find_intact_end(last_segment)
    rest = last_segment[end:]
    return end if length_without_zeros(rest) and not _is_torn(rest) else None


def without_growth(second_read: memoryview, first_damage: int) -> memoryview:
    """Return the part to check of an open segment that was reread because it looked damaged at ``first_damage``.

    A reader that etcd overtakes gets the preallocated zeros, and then records that were written meanwhile. Real damage
    stays where it is. So a bad frame further on is the place where etcd has overtaken the second read.
    """
    damage = find_damage(second_read)
    return second_read[:damage] if damage is not None and damage > first_damage else second_read


def read_last_position(tail: bytes) -> tuple[int, int] | None:
    """Return the term and index of the last entry in the final bytes of a segment, or None if it cannot be found."""
    records = find_last_records(memoryview(tail))
    return records.position if records else None


def find_last_records(view: memoryview) -> LastRecords | None:
    """Return the unbroken run of records with which the final bytes of a segment end, or None if it has no entry.

    ``view`` must start at a multiple of 8 bytes, but may start inside a record. Each record's checksum continues that
    of the previous record, so a real record boundary is one from which the following checksums match.
    """
    data_end, start = length_without_zeros(view), 0
    false_starts = 0
    while start < data_end and false_starts < _MAX_FALSE_STARTS:
        position, previous_crc, end = None, None, start
        for kind, crc, data, following in read_records(view, start):
            if previous_crc is not None and crc32c(data, previous_crc) != crc:
                break
            if kind == wal.ENTRY:
                try:
                    entry = decode_entry(data)
                except wire.WireError:
                    false_starts += 1
                    break
                position = entry.term, entry.raft_index
            previous_crc, end = crc, following
        if position and _is_torn(view[end:]):
            return LastRecords(start, end, position)
        false_starts += bool(position)
        start = max(end, start + FRAME_BYTES)
    return None


def _is_torn(rest: memoryview) -> bool:
    """Return whether the bytes from a bad frame on can be the result of a crash during the last write.

    A crash can leave a sector of zeros, followed by at most one page of intact records. The bad frame's own length is
    not used to find those records, because the length may be what is damaged.
    """
    if wal.has_data_after_tear(rest, ()):
        return False
    data_end = length_without_zeros(rest)
    offsets = range(FRAME_BYTES, data_end, FRAME_BYTES)
    intact = next((offset for offset in offsets if next(read_records(rest, offset), None)), None)
    return intact is None or (data_end - intact <= _PAGE_BYTES and bytes(_SECTOR_BYTES) in rest[:intact].tobytes())


def decode_entry(record: memoryview) -> RaftEntry:
    """Decode the data of an entry record. Raises ``WireError``."""
    try:
        entry = parse_entry(record.tobytes())
    except DecodeError as error:
        raise wire.WireError("it is not a Raft entry") from error
    kind, term, index = entry.kind, entry.term, entry.index
    # The checksum does not cover a record's type, so one flipped bit turns a state record into an entry. Its fields
    # are then implausible for an entry.
    if kind not in (NORMAL, CONF_CHANGE) or (term | index) >> 63:
        raise wire.WireError("its type, term or index is invalid")
    return RaftEntry(index, term, kind, entry.data)


def _decode_owner(metadata: memoryview) -> WalOwner:
    return WalOwner(*(hex_id(wire.integer(metadata, number) % (1 << 64)) for number in (1, 2)))
