"""Choose among the states that `salvage` can reach, and say what the chosen one lacks.

A restore or an empty start begins a new history, which counts its Raft entries from 1 again, and may even have the old
ids. So indexes are compared only within one history. The wanted history is that of the members' own data, or of the
data that the operator has specified.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.replay.sources import WalPlace, WalSource
from orchestrator.core.text import format_duration, format_utc, pluralize
from orchestrator.errors import RefusedError
from orchestrator.etcd.keyspace import main_revision
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.frozen import Frozen


class Standing(Enum):
    """How a state relates to the wanted history."""

    WANTED = auto()
    UNKNOWN = auto()
    """It may be taken if no state is known to be of the wanted history."""
    DOUBTFUL = auto()
    """It is taken only if it continues a state that could be taken itself."""
    FOREIGN = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Ancestry:
    """What is known about the history of a base.

    Attributes:
        is_continued: A wanted WAL leads to the base, and goes on from there.
        is_contradicted: A wanted WAL has other members or other writes.
        lacks_last_puts: The wanted WALs end before the base, yet their last writes were not found in it.
        is_in_wanted_place: It is a member's own database, or one that the operator has specified.
        is_replaced: A run has replaced it on purpose.
    """

    is_continued: bool = False
    is_contradicted: bool = False
    lacks_last_puts: bool = False
    is_in_wanted_place: bool = False
    is_replaced: bool = False

    @property
    def standing(self) -> Standing:
        """The WALs are better evidence than the file's location, because anyone can copy a file there."""
        if self.is_continued:
            return Standing.WANTED
        if self.is_contradicted:
            return Standing.FOREIGN
        if self.lacks_last_puts:
            return Standing.DOUBTFUL
        if self.is_in_wanted_place:
            return Standing.WANTED
        return Standing.DOUBTFUL if self.is_replaced else Standing.UNKNOWN


@dataclass(frozen=True, slots=True, eq=False)
class Reach:
    """The state that one base reaches, with or without WALs.

    Attributes:
        snapshot: Its facts include those about Kubernetes.
        index: The last Raft entry in the state.
        time_s: About when that entry was written, in seconds since 1970; 0 if that is unknown.
    """

    base: str
    snapshot: ParsedSnapshot
    index: int
    time_s: float
    standing: Standing


@dataclass(frozen=True, slots=True)
class Choice:
    """The chosen state, if there is one, and how the others relate to it.

    Attributes:
        is_wanted: Whether the best state is known to be of the wanted history.
        behind: The states of the same history that get no further.
    """

    best: Reach | None = None
    is_wanted: bool = False
    behind: Sequence[Reach] = ()
    other_histories: Sequence[Reach] = ()

    def reaches(self, index: int) -> bool:
        """Return whether the best state has this entry of the wanted history."""
        return self.best is not None and self.is_wanted and self.best.index >= index


def choose(states: Sequence[Reach], wanted_wals: Sequence[WalSource]) -> Choice:
    """Take the furthest state of the wanted history or, if none is known to be of it, of the most recent history.

    Raises RefusedError if the wanted data is of several clusters.
    """
    wanted = [state for state in states if state.standing is Standing.WANTED]
    possible = [
        state for state in states if state.standing is Standing.UNKNOWN and not _was_abandoned(state, wanted_wals)
    ]
    if wanted:
        _require_one_cluster(wanted)
        anchor = max(wanted, key=lambda state: state.index)
    elif possible:
        anchor = max(possible, key=lambda state: state.time_s)
    else:
        return Choice(other_histories=states)
    history = [anchor, *(state for state in states if state is not anchor and _is_same_history(anchor, state))]
    best = max(history, key=lambda state: state.index)
    behind = [state for state in history if state is not best]
    return Choice(best, bool(wanted), behind, [state for state in states if state not in history])


def _require_one_cluster(states: Sequence[Reach]) -> None:
    bases = {uid: state.base for state in states if (uid := state.snapshot.facts.kube_system_uid)}
    if len(bases) > 1:
        raise RefusedError(
            f"the masters hold data of different clusters ({'; '.join(bases.values())}): choose a master with --from"
        )


def _is_same_history(one: Reach, other: Reach) -> bool:
    """Return whether the further state continues the other one."""
    if Standing.FOREIGN in (one.standing, other.standing):
        return False
    if one.standing is other.standing is Standing.WANTED:
        return True
    earlier, later = sorted((one, other), key=lambda reach: reach.index)
    old = earlier.snapshot.facts
    new = later.snapshot.facts
    keys = earlier.snapshot.keys
    if old.revision > new.revision or (old.kube_system_uid and old.kube_system_uid != new.kube_system_uid):
        return False
    if not keys.entries or keys.last_revision > new.compacted_revision:
        return _last_write(earlier.snapshot, keys.last_revision) == _last_write(later.snapshot, keys.last_revision)
    shares_member = {member.id for member in old.members} & {member.id for member in new.members}
    return bool(shares_member) and earlier.time_s <= later.time_s


def _last_write(snapshot: ParsedSnapshot, revision: int) -> bytes:
    keys = snapshot.keys
    count = bisect_right(keys.starts, revision, key=lambda start: main_revision(keys.buffer[start : start + 8]))
    return keys.buffer[keys.starts[count - 1] : keys.ends[count - 1]].tobytes() if count else b""


def may_have_newer_backup(wanted_wals: Sequence[WalSource], *, has_majority: bool) -> bool:
    """Only a majority of the WALs is certain to have every write, and only if no empty cluster has started."""
    return not has_majority or any(source.segments[0].first_index <= 1 for source in wanted_wals)


def last_index(sources: Sequence[WalSource]) -> int | None:
    """Return the index at which the most advanced WAL ends; None if there is none, or if one's end is unreadable."""
    ends = [source.end for source in sources if source.end]
    return max(ends)[1] if ends and len(ends) == len(sources) else None


def _was_abandoned(reach: Reach, wanted_wals: Sequence[WalSource]) -> bool:
    """Return whether the wanted WALs were written later than a state, but with lower indexes, as after a restore."""
    end = last_index(wanted_wals)
    return end is not None and end <= reach.index and any(source.written_s > reach.time_s for source in wanted_wals)


class SalvageLoss(Frozen):
    """The writes that a salvaged snapshot lacks. A master that was not read may have further ones.

    Attributes:
        entries: The number of later Raft entries that the WALs show; null if no WAL shows where the history ends.
        after_index: The last Raft entry in the snapshot.
        from_utc: About when that entry was written; null if that is unknown.
        until_utc: When a WAL was last written; null if no WAL is as new as the snapshot.
        description: The same in words.
    """

    entries: int | None
    after_index: int
    from_utc: str | None
    until_utc: str | None
    description: str


def measure_loss(reach: Reach, wals: Sequence[WalSource]) -> SalvageLoss:
    """Compare a state with the WALs of its history. Only a member's own WAL shows that nothing came later."""
    end, until_s = last_index(wals), max((source.written_s for source in wals), default=0)
    entries = end - reach.index if end is not None and end >= reach.index else None
    if end is not None and end < reach.index:  # these WALs are outdated
        until_s = 0
    from_utc = format_utc(reach.time_s) if reach.time_s else None
    until_utc = format_utc(until_s) if until_s else None
    if not any(source.kind is WalPlace.LIVE for source in wals) and entries == 0:
        entries, description = None, f"any write that only other data has, even from before {until_utc}"
    elif entries == 0:
        description = f"nothing from the disks that were read: their last write was at {until_utc}"
    else:
        description = f"{_describe_entries(entries)}; {_describe_period(reach.time_s, until_s)}"
    return SalvageLoss(
        entries=entries, after_index=reach.index, from_utc=from_utc, until_utc=until_utc, description=description
    )


def _describe_entries(count: int | None) -> str:
    if count is None:
        return "any later writes: no readable WAL shows how many"
    return f"the writes in the last {pluralize(count, 'log record')}"


def _describe_period(from_s: float, until_s: float) -> str:
    if 0 < from_s <= until_s:
        return f"up to {format_duration(until_s - from_s)}, from {format_utc(from_s)} to {format_utc(until_s)}"
    if from_s:
        return f"the snapshot dates from about {format_utc(from_s)}"
    return f"the last write was at {format_utc(until_s)}" if until_s else "the time is unknown"
