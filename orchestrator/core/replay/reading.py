"""Read one unbroken sequence of committed entries from several copies of the WAL.

The caller fetches each segment that ``next_segment`` returns and passes it to ``feed``, or calls ``fail`` if the fetch
fails. A copy is read until it ends or is damaged. Reading then continues with another copy that has later entries.
"""

from collections.abc import Callable, Iterable, Sequence, Set
from typing import Protocol

from orchestrator.core.replay.pieces import SegmentContent
from orchestrator.core.replay.sources import Segment, WalPlace, WalSource, in_order_of_preference, would_win_election
from orchestrator.core.text import agree, pluralize
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import RaftEntry, WalOwner, WalReader, read_owner
from orchestrator.etcd.wire import WireError

IsEnough = Callable[[WalSource], bool]


class ForeignWalError(ValueError):
    """This copy of the WAL does not continue the sequence: it is from another cluster or history, or it has a gap."""


class GapError(ForeignWalError):
    """This copy lacks the entries up to ``last_missing``. It is read further once another copy has supplied them."""

    def __init__(self, first_missing: int, last_missing: int) -> None:
        super().__init__(f"it has a gap: the entries {first_missing} to {last_missing} are missing")
        self.last_missing = last_missing


class UnreplayableEntryError(ValueError):
    """No copy can continue the sequence, because the next entry's effect is uncertain or contradicts the state."""


class EntryConsumer(Protocol):
    @property
    def index(self) -> int:
        """The Raft index of the last entry that the consumer has."""

    def is_quorum(self, members: Set[str]) -> bool:
        """Return whether these member ids include a majority of the members that have a vote."""

    def accepts(self, owner: WalOwner, first_entries: Iterable[RaftEntry] = ()) -> bool:
        """Return whether a WAL of this member, which begins with these entries, belongs to the cluster."""

    def start_wal(self) -> None:
        """Prepare for the entries of another copy, which may overlap with the entries received so far."""

    def feed(self, entry: RaftEntry, owner: WalOwner) -> None:
        """Take the next entry of the current copy. Raises ``ForeignWalError`` or ``UnreplayableEntryError``."""


def require_no_gap(last_index: int, entry: RaftEntry) -> None:
    """Raise ``GapError`` if entries are missing between the last one and this one."""
    if entry.raft_index > last_index + 1:
        raise GapError(last_index + 1, entry.raft_index - 1)


class WalSequence:
    """Chooses the segments to read, and passes their entries to a consumer.

    Attributes:
        used: The copies that have supplied or confirmed an entry, in order.
        problems: For each copy that could not be read to its end, the reason.
        unrelated: The copies among those that are intact, but end too early or belong to another history.
        has_enough: Whether ``is_enough`` has ended the reading. It is called after each entry, with that entry's copy.
    """

    def __init__(
        self, sources: Sequence[WalSource], consumer: EntryConsumer, is_enough: IsEnough | None = None
    ) -> None:
        self._sources, self._consumer = in_order_of_preference(sources), consumer
        self._is_enough, self.has_enough = is_enough, False
        self.used: list[WalSource] = []
        self.problems: dict[WalSource, str] = {}
        self.unrelated: set[WalSource] = set()
        self._last_read: dict[WalSource, Segment] = {}
        self._gap_ends: dict[WalSource, int] = {}
        self._cut_short: set[WalSource] = set()  # the copies whose last pieces are unreadable
        self._source: WalSource | None = None
        self._segments: list[Segment] = []
        self._reader = WalReader()
        self._finished_source: WalSource | None = None  # the last copy that was read to its end
        self._finished_reader = self._reader
        # `_end` is the term and index of the last entry that was read, whether or not it was committed.
        self._end, self._uncommitted_count, self._inexact_reason = (0, 0), 0, ""

    def next_segment(self) -> tuple[WalSource, Segment] | None:
        """Return the segment to fetch next, or None if the sequence has ended."""
        if not (self._segments or self._inexact_reason or self.has_enough):
            self._reopen_after_gaps()
            candidates = sorted(self._sources, key=lambda source: not self._may_be_same_cluster(source))
            self._source = next((source for source in candidates if self._can_continue(source)), None)
            if self._source:
                self._segments, self._reader = list(self._source.segments_from(self._consumer.index)), WalReader()
                self._consumer.start_wal()
            else:
                self._continue_archived_wal()
        return (self._source, self._segments[0]) if self._source and self._segments else None

    def feed(self, segment: SegmentContent) -> None:
        """Pass the entries of the segment that ``next_segment`` returned to the consumer."""
        source, is_last = self._source, len(self._segments) == 1
        assert source is not None
        content = segment.records
        if segment.is_cut_short:
            self._cut_short.add(source)
        try:
            owner = self._require_owner(content)
            for entry in self._reader.read(content, is_last=is_last and source.kind is not WalPlace.ARCHIVE):
                self._feed_consumer(source, entry, owner)
                if self._is_enough and self._is_enough(source):
                    self.has_enough, self._segments = True, []
                    return
            if segment.is_cut_short:
                self.fail(f"{self._segments[0].file}: {segment.fault}")
                return
            if is_last:
                self._finish(source, owner)
        except UnreplayableEntryError as error:
            self._inexact_reason = str(error)
            self.fail(str(error))
        except GapError as error:
            self._gap_ends[source] = error.last_missing
            self.fail(f"{error} ({segment.fault})" if segment.fault else str(error))
        except ForeignWalError as error:
            self._cut_short.discard(source)
            self.unrelated.add(source)
            self.fail(str(error))
        except (WalError, WireError) as error:
            self.fail(f"{self._segments[0].file}: {segment.fault or error}")
        else:
            self._last_read[source] = self._segments.pop(0)

    def fail(self, reason: str) -> None:
        """Stop reading the current copy at the segment that ``next_segment`` returned."""
        assert self._source is not None
        self.problems[self._source], self._last_read[self._source] = reason, self._segments[0]
        self._segments = []

    @property
    def stop_reason(self) -> str:
        """Why reading failed before the end of the WAL; empty if it reached the end, or had enough."""
        if self._inexact_reason or self.has_enough:
            return self._inexact_reason
        if not self._sources:
            return "no WAL was found"
        finished = self._finished_source
        if not finished:
            return self._describe_problems(self._sources)
        # A master's WAL is complete by itself. A copy that happens to lie beside the backup must not devalue it.
        binding = [source for source in self._sources if not (source.is_found and finished.host)]
        return self._describe_problems(filter(self._is_ahead, binding))

    @property
    def has_majority(self) -> bool:
        """Whether the WALs of a majority show that no member has committed a later write than the last copy has."""
        finished = self._finished_source
        return finished is not None and would_win_election(finished, self._sources, self._consumer.is_quorum)

    def _describe_problems(self, sources: Iterable[WalSource]) -> str:
        return "; ".join(f"{source}: {self._describe_problem(source)}" for source in sources)

    @property
    def end_note(self) -> str:
        """Why there may be writes after the end of the sequence; empty if there are none."""
        if self.has_enough:
            return "any later writes: the WAL was read only far enough to confirm the point"
        if self._finished_source and self._finished_source.kind is WalPlace.ARCHIVE:
            return "the archive ends here, and no member's own WAL continues it"
        notes = [self.stop_reason]
        if self._uncommitted_count:
            entries = pluralize(self._uncommitted_count, "last write")
            subject = agree(self._uncommitted_count, "it was", "they were")
            notes = [f"{entries} left out: only the WALs of a quorum of members can show that {subject} committed"]
        if self._finished_source and not self.stop_reason:
            notes.append(self._describe_problems(filter(self._is_ahead, self._sources)))
        if self.used and self.used[-1].kept_by:
            notes.append(f"everything written after run {self.used[-1].kept_by}, which set this WAL aside")
        return "; ".join(filter(None, notes))

    def _continue_archived_wal(self) -> None:
        """Choose the copy that begins with the segment after the archive's last one, if the same host has one.

        Only that segment commits the archive's last entries, so the archive's reader must read it. The checksums show
        whether it really continues the archive.
        """
        archive = self._finished_source
        if not archive or archive.kind is not WalPlace.ARCHIVE:
            return
        for source in self._sources:
            is_next = source.host == archive.host and source.segments[0].sequence == archive.segments[-1].sequence + 1
            if is_next and source not in self._last_read and self._may_be_same_cluster(source):
                self._source, self._segments, self._reader = source, list(source.segments), self._finished_reader
                return

    def _reopen_after_gaps(self) -> None:
        """Make a copy readable again once another has filled its gap. The segment with the gap may be read again."""
        for source, last_missing in list(self._gap_ends.items()):
            if last_missing <= self._consumer.index:
                del self._gap_ends[source], self._last_read[source], self.problems[source]

    def _may_be_same_cluster(self, source: WalSource) -> bool:
        return source.owner is None or self._consumer.accepts(source.owner)

    def _can_continue(self, source: WalSource) -> bool:
        segments, last_read = source.segments_from(self._consumer.index), self._last_read.get(source)
        if not source.can_continue(self._consumer.index) or (last_read and segments[0] <= last_read):
            return False
        if self.used and not self._may_be_same_cluster(source):
            return False
        finished = self._finished_source
        if not finished or finished.kind is WalPlace.ARCHIVE:
            return True
        # The only master that is left may have stopped long before the others.
        is_outdated = finished.kind is WalPlace.LIVE and source.newest_piece_s > finished.written_s
        return is_outdated or self._is_ahead(source)

    def _is_ahead(self, source: WalSource) -> bool:
        """Return whether a copy of the same history is known to end later than the one that was read to its end."""
        assert self._finished_source is not None
        is_related = (
            self._may_be_same_cluster(source)
            if self._finished_source.kind is WalPlace.ARCHIVE
            else source.is_peer_of(self._finished_source)
        )
        if source.newest_piece_s and source in self._gap_ends:
            return True
        is_unreadable = source.newest_piece_s and source in self.problems and source not in self.unrelated
        # Only the clocks can show whether the other copy has the unreadable writes.
        if is_unreadable or source in self._cut_short:
            return source.newest_piece_s >= max(self._finished_source.newest_piece_s, self._finished_source.written_s)
        if source.kind is WalPlace.ARCHIVE:  # the archiver starts a new series after it has missed a segment
            is_same_history = bool(source.history) and source.history == self._finished_source.history
            return is_same_history and source.segments[0].first_index > self._end[1] + 1
        if source.end is None:  # the last segment is new or damaged, but its name shows where the previous one ends
            return is_related and source.segments[-1].first_index > self._end[1] + 1
        return is_related and source.end > self._end

    def _require_owner(self, content: memoryview) -> WalOwner:
        owner = read_owner(content[:256].tobytes())
        if owner is None:
            raise WalError("it does not begin like a segment of etcd's WAL")
        if self._reader.owner != owner and not self._consumer.accepts(owner, WalReader().read(content, is_last=True)):
            raise ForeignWalError(
                "it is from another cluster, or from before or after a restore: its member "
                f"{owner.member_id} is unknown"
            )
        return owner

    def _feed_consumer(self, source: WalSource, entry: RaftEntry, owner: WalOwner) -> None:
        self._consumer.feed(entry, owner)
        if entry.raft_index == self._consumer.index:
            self._end = entry.term, entry.raft_index
            if not self.used or self.used[-1] is not source:
                self.used.append(source)
                self._finished_source, self._uncommitted_count = None, 0

    def _finish(self, source: WalSource, owner: WalOwner) -> None:
        """Handle a copy's last entries, which it does not mark as committed: use them if other WALs confirm them."""
        are_all_committed = would_win_election(source, self._sources, self._consumer.is_quorum)
        if source.newest_piece_s:  # the masters copy at different moments, so only a single voter is a quorum
            are_all_committed = self._consumer.is_quorum({owner.member_id})
            if self._reader.pending:
                require_no_gap(self._consumer.index, self._reader.pending[0])
        for entry in self._reader.pending:
            if are_all_committed or entry.raft_index <= self._consumer.index:
                self._feed_consumer(source, entry, owner)
        if not self.used or self.used[-1] is not source:
            raise ForeignWalError(_ENDS_TOO_EARLY)
        left_out = [entry for entry in self._reader.pending if entry.raft_index > self._consumer.index]
        if left_out:
            self._end = left_out[-1].term, left_out[-1].raft_index
        self._finished_reader = self._reader
        self._finished_source, self._uncommitted_count = source, sum(bool(entry.data) for entry in left_out)

    def _describe_problem(self, source: WalSource) -> str:
        if source in self.problems:
            return self.problems[source]
        if not self._may_be_same_cluster(source):
            return "it is from another cluster, or from before or after a restore"
        index = self._consumer.index
        if not source.segments_from(index):
            return f"it has a gap: it begins with entry {source.segments[0].first_index}, but entry {index + 1} is next"
        return _ENDS_TOO_EARLY


_ENDS_TOO_EARLY = "it ends before the next entry: it is outdated, or from before or after a restore"
