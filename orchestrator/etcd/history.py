"""The revisions of a snapshot, followed by those that a replay of the WAL has added.

New revisions are appended to a scratch file, so memory does not grow with the WAL. Each record there points to the
previous revision of its key, so the state at any earlier revision can be derived from the final state.

A *position* identifies one revision of one key, and positions ascend with revisions. A snapshot's entries have their
ordinals as positions. The records in the scratch file follow them, numbered by byte offset.
"""

import struct
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from typing import NamedTuple, Protocol

from orchestrator.etcd import keyspace
from orchestrator.etcd.bbolt import CorruptError
from orchestrator.etcd.keyspace import REVISION_BYTES, main_revision
from orchestrator.etcd.messages import DecodeError, KeyValue
from orchestrator.etcd.snapshot import ParsedSnapshot

NO_POSITION = -1
_RECORD = struct.Struct("<QqI")  # Raft index, position of the previous revision, length of the entry that follows
_REVISION = struct.Struct(">QcQ")
_DELETION_MARK = ord("t")
_RECORDS_PER_BOOKMARK = 1024


class ScratchFile(Protocol):
    """A private temporary file that is appended to and read back."""

    def write(self, data: bytes, /) -> object:
        """Append the bytes."""

    def view(self) -> memoryview:
        """Return all bytes written so far, without loading them into memory."""


class KeyVersion(NamedTuple):
    """One revision of one key, as in etcd's mvccpb.KeyValue. A deletion has ``version`` 0."""

    key: bytes
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    value: bytes = b""
    lease: int = 0

    def encode(self) -> bytes:
        key, created, modified, version, value, lease = self
        message = KeyValue(  # etcd omits what is empty or 0
            key=key or None,
            create_revision=created or None,
            mod_revision=modified or None,
            version=version or None,
            value=value or None,
            lease=lease or None,
        )
        encoded: bytes = message.SerializeToString()
        return encoded


def revision_key(main: int, sub: int = 0, *, is_deletion: bool = False) -> bytes:
    """Return the key under which etcd stores a revision. ``sub`` numbers the changes of one transaction."""
    return _REVISION.pack(main, b"_", sub) + b"t" * is_deletion


def split_entry(entry: memoryview) -> tuple[memoryview, memoryview]:
    """Split an entry of the bucket ``key`` into its revision and its mvccpb.KeyValue."""
    size = REVISION_BYTES + (len(entry) > REVISION_BYTES and entry[REVISION_BYTES] == _DELETION_MARK)
    return entry[:size], entry[size:]


def decode_version(entry: memoryview) -> KeyVersion:
    """Decode an entry of the bucket ``key``. Raises ``CorruptError``."""
    revision, pair = split_entry(entry)
    try:
        stored = KeyValue.FromString(pair.tobytes())
    except DecodeError as error:
        raise CorruptError("bucket 'key': a value is not an mvccpb.KeyValue") from error
    return KeyVersion(
        stored.key, stored.create_revision, main_revision(revision), stored.version, stored.value, stored.lease
    )


class History:
    """Every revision from a snapshot and its replay.

    An *entry* is a revision's key directly followed by its mvccpb.KeyValue, as in a bbolt leaf.
    """

    def __init__(self, base: ParsedSnapshot, scratch: ScratchFile) -> None:
        self._base, self._scratch = base, scratch
        self._first_scratch_position = self._end_position = base.keys.entries
        self._records = 0
        self._bookmarked_revisions, self._bookmarked_positions = array("Q"), array("Q")

    def append(self, entry: bytes, raft_index: int, previous: int) -> int:
        """Add the newest entry, and return its position. ``previous`` is the position of the revision it replaces."""
        position = self._end_position
        if self._records % _RECORDS_PER_BOOKMARK == 0:
            self._bookmarked_revisions.append(main_revision(entry))
            self._bookmarked_positions.append(position)
        self._scratch.write(_RECORD.pack(raft_index, previous, len(entry)) + entry)
        self._records += 1
        self._end_position += _RECORD.size + len(entry)
        return position

    def entries_at(self, positions: Iterable[int]) -> Iterator[memoryview]:
        keys, view = self._base.keys, None
        for position in positions:
            if position < self._first_scratch_position:
                yield keys.buffer[keys.starts[position] : keys.ends[position]]
            else:
                view = view or self._scratch.view()
                start = position - self._first_scratch_position + _RECORD.size
                yield view[start : start + _RECORD.unpack_from(view, position - self._first_scratch_position)[2]]

    def version_at(self, position: int) -> KeyVersion:
        return decode_version(next(self.entries_at((position,))))

    def previous(self, position: int) -> int:
        """Return the position of the revision that this one replaced; ``NO_POSITION`` if it is not known."""
        if position < self._first_scratch_position:
            return NO_POSITION
        return int(_RECORD.unpack_from(self._scratch.view(), position - self._first_scratch_position)[1])

    def raft_index(self, revision: int) -> int:
        """Return the index of the Raft entry that made a replayed revision."""
        return int(
            _RECORD.unpack_from(self._scratch.view(), self.position_after(revision - 1) - self._first_scratch_position)[
                0
            ]
        )

    def position_after(self, revision: int) -> int:
        """Return the position of the first entry with a higher revision, or the end of the history."""
        keys = self._base.keys
        if revision < keys.last_revision:
            return bisect_right(keys.starts, revision, key=lambda start: main_revision(keys.buffer[start : start + 8]))
        bookmark = bisect_right(self._bookmarked_revisions, revision)
        records = self._read_records(
            self._bookmarked_positions[bookmark - 1] if bookmark else self._first_scratch_position
        )
        return next((position for position, _, entry in records if main_revision(entry) > revision), self._end_position)

    def entries_between(self, after_revision: int, last_revision: int) -> Iterator[memoryview]:
        """Yield all entries with a revision above ``after_revision``, up to and including ``last_revision``."""
        start, end = self.position_after(after_revision), self.position_after(last_revision)
        yield from self.entries_at(range(start, min(end, self._first_scratch_position)))
        for position, _, entry in self._read_records(max(start, self._first_scratch_position)):
            if position >= end:
                return
            yield entry

    def live_positions(self, revision: int, final_positions: Iterable[int]) -> list[int]:
        """Return the sorted positions of the keys that exist at a revision, derived from those of the final state."""
        if revision < self._base.keys.last_revision:
            return list(keyspace.scan_keyspace(self._base.database, revision).live_ordinals())
        end = self.position_after(revision)
        positions = [position for position in final_positions if position < end]
        positions += (previous for _, previous, _ in self._read_records(end) if NO_POSITION < previous < end)
        return sorted(positions)

    def _read_records(self, position: int) -> Iterator[tuple[int, int, memoryview]]:
        """Yield the position, the previous position and the entry of each scratch record from ``position`` on."""
        view = self._scratch.view()
        while position < self._end_position:
            _, previous, length = _RECORD.unpack_from(view, position - self._first_scratch_position)
            start = position - self._first_scratch_position + _RECORD.size
            yield position, previous, view[start : start + length]
            position += _RECORD.size + length
