"""Determine which copies of the WAL belong to one history, and which histories came later.

A restore begins a new history. It counts its entries from 1 again, and may repeat the ids and the revisions of the old
one. So only the entries themselves can show that one copy continues another.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from orchestrator.core.replay.sources import Segment, WalPlace, WalSource, in_order_of_preference
from orchestrator.core.text import join_names
from orchestrator.etcd.wal import WalError, read_records
from orchestrator.etcd.wal_reader import RaftEntry, WalOwner, WalReader, read_owner


def group_by_history(sources: Sequence[WalSource]) -> list[list[WalSource]]:
    """Group the copies that were in use together: the live ones first, then the others from the newest.

    Each series of an archive is a group of its own, because its name does not show which other copies continue it.
    """
    groups: list[list[WalSource]] = []
    for source in in_order_of_preference(sources):
        peers = next((group for group in groups if source.is_peer_of(group[0])), None)
        if peers and source.kind is not WalPlace.ARCHIVE:
            peers.append(source)
        else:
            groups.append([source])
    return sorted(groups, key=lambda group: _recency(group[0]), reverse=True)


def _recency(source: WalSource) -> tuple[bool, str, int]:
    """Run ids begin with a time, and the names of an archive's histories end with one."""
    named_time = source.kept_by or source.history.partition("-")[2]
    last_start = source.segments[-1].first_index if source.kind is WalPlace.ARCHIVE else 0
    return source.kind is WalPlace.LIVE, named_time, last_start


def later_copies(
    sources: Sequence[WalSource], used: Sequence[WalSource], failed: Collection[WalSource]
) -> list[WalSource]:
    """Return the copies that may be from a history after the one that a replay has ``used``.

    A master's live WAL is the newest history. Directories on the laptop all look live, whenever they were copied.
    """
    last = used[-1]
    others = [source for source in sources if source not in used]
    if last.kind is not WalPlace.LIVE:
        return [source for source in others if _recency(source) > _recency(last) and not _is_sibling(source, last)]
    if last.host:
        return []
    members = {source.owner for source in used}
    return [
        source
        for source in others
        if source.kind is WalPlace.LIVE and (source in failed or source.owner in members or not source.is_peer_of(last))
    ]


def _is_sibling(source: WalSource, other: WalSource) -> bool:
    """Return whether these are the archives of two masters, which name the same history differently."""
    return source.kind is other.kind is WalPlace.ARCHIVE and _parent(source) != _parent(other)


def _parent(source: WalSource) -> str:
    return str(source).rpartition("/")[0]


def adds_nothing(archive: WalSource, copies: Sequence[WalSource], sources: Sequence[WalSource]) -> bool:
    """Return whether the file names show that one of the copies still has every segment of an archive's series."""
    if any(_parent(source) == _parent(archive) and source.history > archive.history for source in sources):
        return False  # the first segment of every history has the same name

    def positions(segments: Sequence[Segment]) -> set[tuple[int, int]]:
        return {(segment.sequence, segment.first_index) for segment in segments}

    return any(
        copy.host == archive.host and positions(archive.segments) <= positions(copy.segments[:-1]) for copy in copies
    )


@dataclass(frozen=True, slots=True)
class SegmentEnd:
    """The end of a closed segment, by which another copy is recognised as its continuation.

    Attributes:
        entry: The last committed request. Its id makes it unique.
        next_index: The index after the last entry that was written, whether or not it was committed.
    """

    owner: WalOwner
    entry: RaftEntry | None
    next_index: int
    crc: int | None

    @classmethod
    def read(cls, content: memoryview) -> SegmentEnd:
        """Read a closed segment. Raises WalError."""
        reader, request, last_index = WalReader(), None, 0
        for entry in reader.read(content, is_last=False):
            request, last_index = entry if entry.data else request, entry.raft_index
        if reader.owner is None:
            raise WalError("it does not begin like a segment of etcd's WAL")
        last_index = reader.pending[-1].raft_index if reader.pending else last_index
        return cls(reader.owner, request, last_index + 1, reader.crc)

    def segment_to_compare(self, copy: WalSource) -> Segment | None:
        """Return the segment that continues this one if the copy is of the same history; None if none can."""
        if copy.owner and copy.owner.cluster_id != self.owner.cluster_id:
            return None
        if copy.segments[0].first_index == self.next_index:
            return copy.segments[0]
        if not self.entry or (copy.end and copy.end[1] < self.entry.raft_index):
            return None
        return next(iter(copy.segments_from(self.entry.raft_index)), None)

    def is_continued_by(self, segment: Segment, content: memoryview) -> bool:
        """Compare with the segment that ``segment_to_compare`` returned. Raises WalError."""
        owner = read_owner(content[:256].tobytes())
        if not owner or owner.cluster_id != self.owner.cluster_id:
            return False
        if segment.first_index == self.next_index:  # each member has its own chain of checksums
            return owner != self.owner or next(read_records(content, 0))[1] == self.crc
        reader = WalReader()
        return any(entry == self.entry for entry in chain(reader.read(content, is_last=True), reader.pending))


def describe_other_histories(sources: Sequence[WalSource]) -> list[str]:
    """Say why these copies were left out of the history that was read."""
    reasons = {
        WalPlace.LIVE: "from another cluster, or from before or after a restore",
        WalPlace.KEPT: "set aside by a restore or a join",
        WalPlace.ARCHIVE: "archived before a restore, or before a gap",
    }
    names = {kind: [str(source) for source in sources if source.kind is kind] for kind in reasons}
    return [f"the WAL in {join_names(names[kind])} was not read ({reasons[kind]})" for kind in reasons if names[kind]]


def describe_unread_archives(
    archives: Sequence[WalSource], faults: Mapping[str, str], first_index: int | None
) -> list[str]:
    """Say why archives were read only from ``first_index`` on, or not at all if that is None."""
    extent = "was not read" if first_index is None else f"was not read before entry {first_index}"
    return [
        f"the WAL in {archive} {extent} ({faults.get(str(archive), 'the entries after it are incomplete')})"
        for archive in archives
        if first_index is None or archive.segments[0].first_index < first_index
    ]
