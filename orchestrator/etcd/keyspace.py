"""Read the bucket ``key``, which holds every revision of every user key, and compute its HashKV.

An entry's key is the revision: ``main`` (8 bytes, big-endian), ``_``, ``sub`` (8 bytes); an 18th byte ``t`` marks a
tombstone. Its value is an mvccpb.KeyValue, whose field 1 is the user key.

A user key is a key as etcd's clients see it, and it is live unless its newest entry is a tombstone. An entry's ordinal
is its position in the bucket, counted from 0.

Source: etcd v3.6.14 server/storage/mvcc/{revision,kvstore,hash,index,key_index}.go, api/mvccpb/kv.proto.
"""

from array import array
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import compress

from crc32c import crc32c

from orchestrator.etcd import wire
from orchestrator.etcd.bbolt import (
    LEAF_HEADER_BYTES,
    PAGE_HEADER,
    CorruptError,
    Database,
    Page,
    leaf_headers,
    leaf_offsets,
)

ReportBytes = Callable[[int], None]
"""Receives the number of bytes read so far."""
BUCKET = b"key"
NEVER_COMPACTED = -1  # the compacted revision of a store that was never compacted

REVISION_BYTES = 17
"""The length of an entry's key, unless the entry is a tombstone."""
_TOMBSTONE_BYTES = 18
_SIZES = (REVISION_BYTES, _TOMBSTONE_BYTES)
_USER_KEY, KEY_TAG = 1, 1 << 3 | wire.LENGTH_DELIMITED
"""The protobuf field number of the user key, and the tag byte that starts this field."""
_SHORT_BYTES = 2 + 127  # tag, length and a user key of up to 127 bytes, which covers nearly all keys
_HEAD_BYTES = _TOMBSTONE_BYTES + _SHORT_BYTES
_TOMBSTONE, _KEPT = 1, 2
_REPORT_EVERY_PAGES = 256
_IS_KEPT = bytes(mark == _KEPT for mark in range(256))
_NOT_KEPT = bytes(mark != _KEPT for mark in range(256))
_NO_LIMIT = b"\xff" * (_TOMBSTONE_BYTES + 1)  # greater than every revision


@dataclass(frozen=True, slots=True)
class Keyspace:
    """The position and kind of every entry in the bucket ``key``.

    Attributes:
        buffer: The bytes of the database file.
        starts: The offset of each entry in the buffer. The entries of one leaf page are contiguous.
        ends: The offset of each entry's end.
        leaves: For each leaf page, the total number of entries on that page and all pages before it.
        marks: One byte per entry, which marks tombstones and the newest revision of each live key. HashKV includes
            the newest revision even if it precedes the last compaction (etcd's ``Keep``).
    """

    buffer: memoryview
    last_revision: int  # 0 if there is no entry
    live_keys: int
    starts: array[int]
    leaves: array[int]
    ends: array[int]
    marks: bytearray

    @property
    def entries(self) -> int:
        """The number of revisions and tombstones."""
        return len(self.marks)

    def entry(self, ordinal: int) -> memoryview:
        return self.buffer[self.starts[ordinal] : self.ends[ordinal]]

    def live_ordinals(self) -> Iterator[int]:
        """Yield the ordinal of every live entry, oldest first."""
        return compress(range(self.entries), self.marks.translate(_IS_KEPT))

    def live_offsets(self) -> Iterator[tuple[int, int]]:
        """Yield the start and end offset of every live entry, oldest first."""
        return compress(zip(self.starts, self.ends, strict=True), self.marks.translate(_IS_KEPT))


def main_revision(entry_key: bytes | memoryview) -> int:
    """Return the main revision that an entry's key encodes."""
    return int.from_bytes(entry_key[:8], "big")


def user_key(value: memoryview) -> bytes:
    """Return the key of an mvccpb.KeyValue, or b"" for the empty entry that a revision bump adds.

    Raises ``CorruptError``.
    """
    if len(value) > 2 and value[0] == KEY_TAG and (end := value[1] + 2) <= min(_SHORT_BYTES, len(value)):
        return value[2:end].tobytes()  # ten times faster than the general decoder
    return read_field(value, _USER_KEY)


def read_field(pair: memoryview, number: int) -> bytes:
    """Return a field of an mvccpb.KeyValue, read with the general decoder. Raises ``CorruptError``."""
    try:
        return bytes(wire.nested(pair, number))
    except wire.WireError as error:
        raise CorruptError(f"bucket 'key': a value is not an mvccpb.KeyValue: {error}") from error


def read_revision(key: memoryview) -> bytes:
    """Return an entry's key as bytes. Raises ``CorruptError`` if it is not a revision."""
    if len(key) not in _SIZES:
        raise CorruptError(f"bucket 'key': {bytes(key[:32]).hex()} is not a revision")
    return bytes(key)


def scan_keyspace(database: Database, up_to: int | None = None, report: ReportBytes | None = None) -> Keyspace:
    """Locate every entry and the newest revision of each user key, ignoring revisions after ``up_to``.

    The inner loop dominates the run time of commands on large files, so it decodes the common case inline. Raises
    ``CorruptError`` if a page is damaged, or if the revisions are invalid or not in ascending order.
    """
    newest: dict[int, int] = {}  # fingerprint of the user key -> ordinal of its newest revision
    starts, leaves, ends, tombstones = array("Q"), array("Q"), array("Q"), array("Q")
    previous, limit, ordinal = b"", _NO_LIMIT if up_to is None else (up_to + 1).to_bytes(8, "big"), 0
    for page in _with_progress(database.leaves(BUCKET), report) if report else database.leaves(BUCKET):
        _, offset, view, _, elements = page
        element, end, page_end = PAGE_HEADER.size, PAGE_HEADER.size + elements * LEAF_HEADER_BYTES, len(view)
        for flags, position, size, value_bytes in leaf_headers(page):
            start, before = element + position, end
            end = start + size + value_bytes
            head = view[start : start + _HEAD_BYTES].tobytes()  # one copy that covers the revision and a short key
            revision = head[:size]
            if start != before or end > page_end or flags or size not in _SIZES or revision <= previous:
                raise _leaf_error(page, revision, previous)
            if revision >= limit:
                break
            if value_bytes > 2 and head[size] == KEY_TAG and 128 > (length := head[size + 1]) <= value_bytes - 2:
                key = head[size + 2 : size + 2 + length]
            else:
                key = user_key(view[start + size : end])
            if size == REVISION_BYTES:
                newest[hash(key)] = ordinal
            else:
                newest.pop(hash(key), None)
                tombstones.append(ordinal)
            starts.append(offset + start)
            ends.append(offset + end)
            previous, element, ordinal = revision, element + LEAF_HEADER_BYTES, ordinal + 1
        leaves.append(ordinal)
    marks, live_keys = _marks(ordinal, newest.values(), tombstones), len(newest) - (hash(b"") in newest)
    return Keyspace(database.buffer, main_revision(previous), live_keys, starts, leaves, ends, marks)


def find_live(keyspace: Keyspace, user_keys: Collection[bytes]) -> dict[bytes, int]:
    """Return the ordinal of each of these keys that is live. Raises ``CorruptError``."""
    buffer = keyspace.buffer
    found = {}
    for ordinal, (start, end) in zip(keyspace.live_ordinals(), keyspace.live_offsets(), strict=True):
        key = user_key(buffer[start + REVISION_BYTES : end])
        if key in user_keys:
            found[key] = ordinal
    return found


def extend_keyspace(
    base: Keyspace,
    buffer: memoryview,
    offsets: Sequence[tuple[int, int]],
    leaves: Iterable[int],
    superseded: Mapping[bytes, int],
) -> Keyspace:
    """Return the keyspace of a file that has the base's entries at the same offsets, and one more transaction.

    ``offsets`` and ``leaves`` describe the transaction's entries alone. ``superseded`` is the result of ``find_live``
    for its keys.
    """
    marks = bytearray(base.marks)
    live_keys = base.live_keys
    for key, ordinal in superseded.items():
        marks[ordinal] = 0
        live_keys -= bool(key)
    for start, end in offsets:
        pair = buffer[start + REVISION_BYTES : end]
        if pair[:1].tobytes() == b"t":
            marks.append(_TOMBSTONE)
        else:
            marks.append(_KEPT)
            live_keys += bool(user_key(pair))
    return Keyspace(
        buffer=buffer,
        last_revision=main_revision(buffer[offsets[-1][0] :]),
        live_keys=live_keys,
        starts=base.starts + array("Q", (start for start, _ in offsets)),
        leaves=base.leaves + array("Q", (base.entries + count for count in leaves)),
        ends=base.ends + array("Q", (end for _, end in offsets)),
        marks=marks,
    )


def _with_progress(pages: Iterator[Page], report: ReportBytes) -> Iterator[Page]:
    done_bytes = 0
    for number, page in enumerate(pages):
        if number % _REPORT_EVERY_PAGES == 0:
            report(done_bytes)
        done_bytes += len(page.view)
        yield page


def _marks(entries: int, kept: Iterable[int], tombstones: Iterable[int]) -> bytearray:
    marks = bytearray(entries)
    for ordinal in kept:
        marks[ordinal] = _KEPT
    for ordinal in tombstones:
        marks[ordinal] = _TOMBSTONE
    return marks


def _leaf_error(page: Page, revision: bytes, previous: bytes) -> CorruptError:
    """Return the error for a leaf that has a misplaced element or an out-of-order revision."""
    try:
        leaf_offsets(page)
    except CorruptError as error:
        return error
    return page.corruption_error(
        f"bucket 'key': {revision[:32].hex()} is not a revision after {previous.hex() or 'none'}"
    )


def hash_all(keyspace: Keyspace, digest: int) -> int:
    """Continue the CRC-32C ``digest`` over every entry's key and value, and return the result."""
    return _hash_without(keyspace, iter(()), digest)


def _hash_without(keyspace: Keyspace, omitted: Iterator[int], digest: int) -> int:
    """Extend a CRC-32C over all entries except the ``omitted`` ordinals, which must ascend.

    The entries of a leaf are contiguous, so all entries between two omitted ones are hashed in one call.
    """
    buffer, starts, first = keyspace.buffer, keyspace.starts, 0
    omit = next(omitted, keyspace.entries)
    for after in keyspace.leaves:
        while omit < after:
            digest = crc32c(buffer[starts[first] : starts[omit]], digest)
            first, omit = omit + 1, next(omitted, keyspace.entries)
        if first < after:
            digest = crc32c(buffer[starts[first] : keyspace.ends[after - 1]], digest)
        first = after
    return digest


def hash_kv_at(database: Database, revision: int, compacted_revision: int) -> int:
    """Return the HashKV at an earlier revision, which must not be below ``compacted_revision``."""
    return hash_kv(scan_keyspace(database, revision), compacted_revision)


def hash_kv(keyspace: Keyspace, compacted_revision: int) -> int:
    """Return the unsigned 32-bit HashKV that a member with exactly this keyspace reports at its last revision.

    ``compacted_revision`` is the revision of the member's last compaction, or ``NEVER_COMPACTED``. It may be later than
    the snapshot's last compaction.

    The hash is a CRC-32C over the bucket's name and each entry's key and value. It omits the superseded entries up to
    the compacted revision, unless no key is live. It also omits a tombstone at exactly the compacted revision. etcd
    before 3.5.16 removes that tombstone, and later versions keep it.
    """
    return _hash_without(keyspace, _compacted_entries(keyspace, compacted_revision), crc32c(BUCKET))


def _compacted_entries(keyspace: Keyspace, compacted_revision: int) -> Iterator[int]:
    """Yield the ordinals of the entries that a compaction removes."""
    buffer, marks = keyspace.buffer, keyspace.marks
    any_kept = _KEPT in marks
    for ordinal, start in compress(enumerate(keyspace.starts), marks.translate(_NOT_KEPT)):
        main = main_revision(buffer[start : start + 8])
        if main > compacted_revision:
            return
        if any_kept or (marks[ordinal] == _TOMBSTONE and main == compacted_revision):
            yield ordinal
