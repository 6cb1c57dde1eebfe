"""Lay the pieces of a segment over each other, so that the result can be read like a closed segment.

Each piece repeats the last block of the one before, and a later piece wins. A missing or unreadable piece splits the
segment into stretches. Their records are joined into one segment that has a hole, as if the member had been away. The
reader then reports a gap, and continues after the hole if another master's copy has the missing entries.
"""

from dataclasses import dataclass

from orchestrator.core.backups.wal_pieces import Piece
from orchestrator.etcd import wal, wire
from orchestrator.etcd.wal import Record, encode_frame, read_records
from orchestrator.etcd.wal_reader import (
    MAX_SEGMENT_BYTES,
    decode_entry,
    find_damage,
    find_intact_end,
    find_last_records,
)


@dataclass(frozen=True, slots=True)
class SegmentContent:
    """A segment as far as it could be read.

    Attributes:
        records: Whole records only, if the segment was laid from pieces.
        fault: Which piece is missing or unreadable; empty if none is.
        is_cut_short: Whether later writes were archived, but are not among the records.
    """

    records: memoryview
    fault: str = ""
    is_cut_short: bool = False


class PieceLayer:
    """Takes the pieces of one segment in order."""

    def __init__(self) -> None:
        self._content = bytearray()
        self._starts: list[int] = []  # where each stretch begins
        self._fault = ""
        self._is_last_unread = False

    def add(self, piece: Piece, content: bytes) -> None:
        if piece.offset + len(content) > MAX_SEGMENT_BYTES or piece.offset % wal.FRAME_BYTES:
            self.skip(piece, "it is not a part of a segment")
            return
        self._starts = [start for start in self._starts if start <= piece.offset]
        if piece.offset == 0:
            self._starts, self._fault = [0], ""
        elif not self._starts or piece.offset >= len(self._content):
            self._starts.append(piece.offset)
            self._fault = self._fault or f"the piece before {piece.file} is missing"
            self._content += bytes(max(0, piece.offset - len(self._content)))
        self._content[piece.offset :] = content
        self._is_last_unread = False

    def skip(self, piece: Piece, reason: str) -> None:
        """Take note of a piece that cannot be read."""
        self._fault = self._fault or f"piece {piece.file}: {reason}"
        self._is_last_unread = True

    def finish(self) -> SegmentContent:
        view = memoryview(self._content)
        if not self._starts or self._starts[0] != 0:  # only the first bytes say whose WAL this is
            return SegmentContent(view[:0], self._fault, is_cut_short=True)
        ends = [*self._starts[1:], len(view)]
        first, *others = (view[start:end] for start, end in zip(self._starts, ends, strict=True))
        end, crc = find_intact_end(first)  # etcd may have been writing the next record
        is_whole = find_damage(first) is None
        records = bytearray(first[:end])
        for stretch in others:
            frames, crc = _frames_after_hole(stretch, crc)
            records += frames
            is_whole = bool(frames)
        fault = self._fault
        if not is_whole and not fault:
            fault = f"the record at byte {end} is damaged"
        return SegmentContent(memoryview(records), fault, is_cut_short=self._is_last_unread or not is_whole)


def _frames_after_hole(stretch: memoryview, crc: int) -> tuple[bytearray, int]:
    """Return the records of a later stretch from its first entry on, with checksums that continue ``crc``."""
    frames = bytearray()
    for kind, _, data, _ in _verified_records(stretch):
        if not frames:
            if kind != wal.ENTRY:
                continue
            # A new leader may have replaced the uncommitted entries before the hole. A Raft snapshot discards them.
            snapshot = wire.encode((1, decode_entry(data).raft_index - 1), (2, 0))
            frame, crc = encode_frame(wal.SNAPSHOT, snapshot, crc)
            frames += frame
        frame, crc = encode_frame(kind, data.tobytes(), crc)
        frames += frame
    return frames, crc


def _verified_records(stretch: memoryview) -> list[Record]:
    found = find_last_records(stretch)
    if found is None:
        return []
    # The first record's checksum continues one that is unknown.
    return list(read_records(stretch[: found.end], found.start))[1:]
