"""Describe the locations that hold a copy of the WAL, and choose among them.

Every member has the same committed entries, so one copy is enough. The others fill its gaps, and show how far the
cluster got.
"""

import binascii
import re
from base64 import b64decode
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence, Set
from dataclasses import dataclass, field, replace
from enum import IntEnum
from typing import override

from orchestrator.core.backups.wal_pieces import Piece, parse_piece
from orchestrator.core.hosts.queries import decompress_output
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.text import to_int
from orchestrator.core.times import parse_timestamp
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.wal import segment_position
from orchestrator.etcd.wal_reader import WalOwner, read_last_position, read_owner

TAIL_BYTES = 2 << 20
"""How many bytes at the end of a segment are searched for its last entry. etcd accepts requests of up to 1.5 MiB."""
_MAX_DIRECTORIES, _MAX_SEGMENTS = 100, 100_000
_SEGMENT_FILE = re.compile(r"(.*\.wal)(?:\.gz)?(?:\.age)?")
_ARCHIVE_SERIES = re.compile(r"([0-9]{6}-[0-9]{8}t[0-9]{6}z)-[0-9a-f]{16}$")
_KEPT_BY_RUN = re.compile(r"\.kr-([0-9a-z-]+)(?:/|$)")
MAX_LISTING_BYTES = 32 << 20
"""The end of each WAL takes up to 2.7 MiB in a listing, if it does not compress."""


class WalPlace(IntEnum):
    """Where a copy of the WAL is, in order of preference."""

    LIVE, KEPT, ARCHIVE = range(3)


@dataclass(frozen=True, slots=True, order=True)
class Segment:
    """One file of a WAL. Its name gives its sequence number and, roughly, the index of its first entry.

    Attributes:
        pieces: If an archive has no such file because the segment was still open, its pieces, in order.
        spare_pieces: The pieces of a segment that does have a file. They help if its upload was cut short.
    """

    sequence: int
    first_index: int
    file: str
    pieces: tuple[Piece, ...] = field(default=(), hash=False)
    spare_pieces: tuple[Piece, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class WalSource:
    """A directory with segments of one member's WAL.

    Attributes:
        host: The master that has the directory; empty for the laptop.
        owner: The member that wrote the last segment; None if unknown, as when the segment is encrypted.
        end: The term and index of the last entry; None if they are unknown.
        written_s: When the last segment was last written, in seconds since 1970.
        images: The images of the control plane's mirror pods in it, if they were requested.
        begun_s: When the first segment was created; 0 if the filesystem does not say.
        is_found: Whether it lies beside a backup off the masters, and nobody has named it. It may be another cluster's.
    """

    host: str
    directory: str
    kind: WalPlace
    segments: tuple[Segment, ...]
    owner: WalOwner | None = None
    end: tuple[int, int] | None = None
    written_s: int = 0
    images: tuple[str, ...] = ()
    begun_s: int = 0
    is_found: bool = False

    @override
    def __str__(self) -> str:
        return f"{self.host}:{self.directory}" if self.host else self.directory

    @property
    def kept_by(self) -> str:
        """The run that has set this WAL aside, or an empty string."""
        match = _KEPT_BY_RUN.search(self.directory)
        return match[1] if match else ""

    @property
    def history(self) -> str:
        """For an archive, the name that its series share until the next restore; otherwise an empty string."""
        match = _ARCHIVE_SERIES.search(self.directory)
        return match[1] if match else ""

    @property
    def history_began_s(self) -> int:
        """For an archive, when the archiver first saw its history; otherwise 0."""
        return int(parse_timestamp(self.history.partition("-")[2]) or 0)

    @property
    def newest_piece_s(self) -> int:
        """When the last piece of the last segment was copied; 0 if that segment is not in pieces."""
        pieces = self.segments[-1].pieces
        return pieces[-1].time_s if pieces else 0

    def path_of(self, piece: Piece) -> str:
        """Return a piece's path. The pieces of all series are beside their directories."""
        return f"{self.directory.rpartition('/')[0]}/{piece.name}"

    def segments_from(self, index: int) -> tuple[Segment, ...]:
        """Return the segment with this entry and all later ones, or all segments if they start right after it."""
        for wanted in (index, index + 1):
            if earlier := [number for number, segment in enumerate(self.segments) if segment.first_index <= wanted]:
                return self.segments[earlier[-1] :]
        return ()

    def can_continue(self, index: int) -> bool:
        """Return whether this copy neither begins too late nor ends too early for a state with this last entry."""
        return bool(self.segments_from(index)) and not (self.end and self.end[1] < index)

    def starting_at(self, index: int) -> WalSource:
        """Return this copy without the segments before the one with this entry."""
        earlier = sum(segment.first_index <= index for segment in self.segments)
        return replace(self, segments=self.segments[max(0, earlier - 1) :])

    def is_peer_of(self, other: WalSource) -> bool:
        """Return whether both WALs were in use at the same time, in the same cluster."""
        is_same_cluster = not (self.owner and other.owner) or self.owner.cluster_id == other.owner.cluster_id
        return is_same_cluster and (self.kind, self.kept_by) == (other.kind, other.kept_by)


def list_segments(files: Iterable[str]) -> tuple[Segment, ...]:
    """Return the WAL segments among these file names, oldest first. They may be compressed and encrypted.

    A piece is given by its path in the archive.
    """
    segments = {}
    pieces: defaultdict[tuple[int, int], list[Piece]] = defaultdict(list)
    for file in sorted(files, reverse=True):  # of several copies of a segment, the plain one comes last and wins
        if (match := _SEGMENT_FILE.fullmatch(file)) and (position := segment_position(match[1])):
            segments[position] = Segment(*position, file)
        elif piece := parse_piece(file):
            pieces[piece.sequence, piece.first_index].append(piece)
    for position, found in pieces.items():
        ordered = tuple(sorted(found))
        if position in segments:
            segments[position] = replace(segments[position], spare_pieces=ordered)
        else:
            segments[position] = Segment(*position, f"{position[0]:016x}-{position[1]:016x}.wal", ordered)
    return tuple(sorted(segments.values()))


def archive_sources(host: str, archive: str, names: Iterable[str]) -> list[WalSource]:
    """Return a source for each series of an archive, given the paths of the files in it."""
    files: defaultdict[str, list[str]] = defaultdict(list)
    for name in names:
        series, _, file = name.partition("/")
        if piece := parse_piece(name):
            files[piece.series].append(name)
        elif _ARCHIVE_SERIES.fullmatch(series):
            files[series].append(file)
    segments = {series: list_segments(files[series]) for series in sorted(files)}
    return [WalSource(host, f"{archive}/{name}", WalPlace.ARCHIVE, found) for name, found in segments.items() if found]


def parse_wal_listing(host: str, text: str) -> list[WalSource]:
    """Parse the output of `observe/wal.sh`. Directories that are described incompletely are left out."""
    facts, sources = parse_facts(text), []
    for number in range(_MAX_DIRECTORIES):
        kind, written_s, directory = [*facts.get(f"wal_directory_{number}", "").strip("\n").split(" ", 2), "", ""][:3]
        segments = list_segments(facts.get(f"wal_files_{number}", "").split()[:_MAX_SEGMENTS])
        if kind in WalPlace.__members__ and is_host_path(directory) and segments:
            owner = read_owner(_decode(facts.get(f"wal_head_{number}", "")))
            end = read_last_position(_decode(facts.get(f"wal_tail_{number}", "")))
            images = tuple(facts.get(f"wal_images_{number}", "")[:10_000].split())
            begun_s = to_int(facts.get(f"wal_begun_{number}", "").strip())
            sources.append(
                WalSource(host, directory, WalPlace[kind], segments, owner, end, to_int(written_s), images, begun_s)
            )
    return sources


def _decode(text: str) -> bytes:
    try:
        return b"".join(decompress_output(memoryview(b64decode(text)), 2 * TAIL_BYTES))
    except binascii.Error, ValueError, ResponseError:
        return b""


def in_order_of_preference(sources: Iterable[WalSource]) -> list[WalSource]:
    """Sort by kind, then by the run that kept them (newest first), then by last entry (highest first)."""
    ranked = sorted(sources, key=lambda source: (source.kept_by, source.end or (0, 0), source.written_s), reverse=True)
    return sorted(ranked, key=lambda source: source.kind)


def would_win_election(source: WalSource, sources: Sequence[WalSource], is_quorum: Callable[[Set[str]], bool]) -> bool:
    """Return whether this WAL is the most advanced of a quorum of members.

    Such a member would become the leader and commit all its entries. Those include every acknowledged write ("In
    Search of an Understandable Consensus Algorithm", 5.4.1), even one that no WAL marks as committed yet.
    """
    ends = {peer.owner.member_id: peer.end for peer in sources if peer.is_peer_of(source) and peer.owner and peer.end}
    return is_quorum(ends.keys()) and source.end == max(ends.values())


def is_within(path: str, directory: str) -> bool:
    """Return whether a database or WAL belongs to this file, `member` directory or data directory."""
    return bool(re.fullmatch(re.escape(directory) + r"(/db|(/member)?(/snap/db|/wal))?", path))
