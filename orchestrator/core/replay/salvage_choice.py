"""Choose among the states that `salvage` can reach, and say what the chosen one lacks.

A restore or an empty start begins a new history, which counts its Raft entries from 1 again, and may even have the old
ids. So indexes are compared only within one history. The wanted history is that of the members' own data, or of the
data that the operator has named.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.replay.sources import SourceKind, WalSource
from orchestrator.core.text import format_duration, format_utc
from orchestrator.etcd.keyspace import main_revision
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.frozen import Frozen


@dataclass(frozen=True, slots=True)
class Reach:
    """The state that one base reaches, with or without WALs.

    Attributes:
        snapshot: Its facts include those about Kubernetes.
        index: The last Raft entry in the state.
        time_s: About when that entry was written, in seconds since 1970; 0 if that is unknown.
        is_wanted: Whether the state is known to be of the wanted history.
    """

    base: str
    snapshot: ParsedSnapshot
    index: int
    time_s: float
    is_wanted: bool


def is_same_history(one: Reach, other: Reach) -> bool:
    """Return whether the further state continues the other one."""
    if one.is_wanted and other.is_wanted:
        return True
    earlier, later = sorted((one, other), key=lambda reach: reach.index)
    old, new, keys = earlier.snapshot.facts, later.snapshot.facts, earlier.snapshot.keys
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


def is_better(new: Reach, best: Reach) -> bool:
    """Prefer the further state of one history; of two histories, the wanted one, or else the more recent."""
    if is_same_history(new, best):
        return new.index > best.index
    return (new.is_wanted, new.time_s) > (best.is_wanted, best.time_s)


def last_index(sources: Sequence[WalSource]) -> int | None:
    """Return the index at which the most advanced WAL ends; None if there is none, or if one's end is unreadable."""
    ends = [source.end for source in sources if source.end]
    return max(ends)[1] if ends and len(ends) == len(sources) else None


def was_abandoned(reach: Reach, wanted_wals: Sequence[WalSource]) -> bool:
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
    if not any(source.kind is SourceKind.LIVE for source in wals) and entries == 0:
        entries, description = None, f"nothing that this data has, but whatever was written elsewhere after {until_utc}"
    elif entries == 0:
        description = f"nothing that the WALs have: they end with entry {end}, written {until_utc}"
    else:
        description = f"{_describe_entries(reach.index, entries)}; {_describe_period(reach.time_s, until_s)}"
    return SalvageLoss(
        entries=entries, after_index=reach.index, from_utc=from_utc, until_utc=until_utc, description=description
    )


def _describe_entries(index: int, count: int | None) -> str:
    if count is None:
        return f"any entries after {index}: no readable WAL shows how many"
    return f"1 entry ({index + 1})" if count == 1 else f"{count:,} entries ({index + 1} to {index + count})"


def _describe_period(from_s: float, until_s: float) -> str:
    if 0 < from_s <= until_s:
        return f"up to {format_duration(until_s - from_s)}, from {format_utc(from_s)} to {format_utc(until_s)}"
    if from_s:
        return f"the snapshot is of about {format_utc(from_s)}"
    return f"the last write was at {format_utc(until_s)}" if until_s else "the time is unknown"
