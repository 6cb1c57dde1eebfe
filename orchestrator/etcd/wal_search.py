"""Find the entries that write certain keys in a segment of the WAL, without decoding or checksumming the others.

To still detect damage, an entry is skipped only if its condition and its write name the same unwanted key,
and the number of entries must match their first and last index.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import chain, islice

from crc32c import crc32c

from orchestrator.etcd import wal
from orchestrator.etcd.wal import FRAME_BYTES, FRAME_HEADER, WalError, length_without_zeros, read_records
from orchestrator.etcd.wal_reader import RaftEntry, WalReader, decode_entry
from orchestrator.etcd.wire import WireError

_USUAL_ENTRY = re.compile(
    rb"""
    \x08\x02 \x10 N \x1a N                                   # the record: type, checksum, length
    \x08\x00 \x10 N \x18 N \x22 N                            # the entry: type, term, index, length
    \x32 N \x0a N \x10\x02 \x1a (N)([!-~]{1,1024}) \x30 N    # the transaction compares a key's revision
    \x12 N [\x12\x1a] N \x0a \1\2                            # and puts or deletes that key
    """.replace(b"N", rb"[\x80-\xff]{0,9}+[\0-\x7f]"),
    re.VERBOSE,
)


def search_entries(segment: memoryview, is_wanted: Callable[[bytes], bool]) -> Iterator[RaftEntry]:
    """Yield the entries that may write a wanted key, committed or not, and some others. Raises ``WalError``."""
    try:
        frames = _skim(segment, is_wanted)
    except WalError:  # damage, a torn end, or entries that a new leader has replaced
        return _read_all(segment)
    return (_entry_after(segment, frame) for frame in frames)


def _read_all(segment: memoryview) -> Iterator[RaftEntry]:
    reader, index = WalReader(), 0
    for entry in chain(reader.read(segment, is_last=True), reader.pending):
        if index and entry.raft_index != index + 1:
            raise WalError(f"it has a gap after entry {index}")
        index = entry.raft_index
        yield entry


def _skim(segment: memoryview, is_wanted: Callable[[bytes], bool]) -> list[int]:
    """Return the offset of the frame before each selected entry: the entry continues that frame's checksum."""
    selected = []
    previous = offset = count = before_last = 0
    size, unpack, match = len(segment), FRAME_HEADER.unpack_from, _USUAL_ENTRY.match
    while (start := offset + FRAME_BYTES) < size - 1:
        record_bytes, _, padding = unpack(segment, offset)
        if not record_bytes:
            break
        if segment[start + 1] == wal.ENTRY:
            if not count or not (usual := match(segment, start)) or is_wanted(usual[2]):
                selected.append(previous)
            count, before_last = count + 1, previous
        previous, offset = offset, start + record_bytes + (padding & 7)
    if not count or offset > size or length_without_zeros(segment[offset:]):
        raise WalError("its frames do not lead to its end")
    first, last = _entry_after(segment, selected[0]), _entry_after(segment, before_last)
    if (last.term, last.raft_index) != (first.term, first.raft_index + count - 1):
        raise WalError("its entries are not consecutive ones of one term")
    return selected


def _entry_after(segment: memoryview, offset: int) -> RaftEntry:
    match list(islice(read_records(segment, offset), 2)):
        case [(_, previous_crc, _, _), (_, crc, data, _)] if crc32c(data, previous_crc) == crc:
            with suppress(WireError):
                return decode_entry(data)
    raise WalError("an entry is damaged")
