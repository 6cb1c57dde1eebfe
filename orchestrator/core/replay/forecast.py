"""Predict from a listing of the WALs, without reading them, how far `--at end` gets."""

from collections.abc import Sequence

from orchestrator.core.replay.sources import WalPlace, WalSource, in_order_of_preference
from orchestrator.core.text import format_utc, pluralize
from orchestrator.core.times import to_unix_time
from orchestrator.etcd.snapshot import SnapshotFacts

UNCERTAIN_HINT = "`--at end` may save later writes from the WAL; its plan shows how many"
_QUICK_SNAPSHOT_BYTES = 128 << 20
_QUICK_SEGMENTS = 2
"""With a larger snapshot or more segments, a trial replay would hold up the plan."""


def snapshot_time_s(snapshot: SnapshotFacts) -> float | None:
    renewal = snapshot.newest_renewal_utc
    return to_unix_time(renewal) if renewal else None


def began_later(begun_s: float, taken_s: float | None) -> bool:
    """Return whether a WAL is known to be younger than a snapshot.

    A restore can repeat ids, terms and indexes, but it always begins new files.
    """
    return taken_s is not None and begun_s > taken_s


def _was_in_use(source: WalSource, taken_s: float | None) -> bool | None:
    """Return whether a WAL was being written when a snapshot was taken; None if a time is unknown."""
    if not source.begun_s or not taken_s:
        return None
    return not began_later(source.begun_s, taken_s) and taken_s <= source.written_s


def forecast_end(snapshot: SnapshotFacts, sources: Sequence[WalSource], live_revision: int | None) -> str | None:
    """Describe what `--at end` would save; empty if nothing. Return None if a trial replay is needed."""
    candidates = _candidates(snapshot, sources)
    if not candidates:
        return ""
    index = snapshot.consistent_index or 0
    first = candidates[0]
    peers = [source for source in candidates if source.is_peer_of(first)]
    taken_s = snapshot_time_s(snapshot)
    answers = {_was_in_use(peer, taken_s) for peer in peers if peer.can_continue(index)}
    has_no_sign_of_restore = answers == {None} and peers == candidates
    # A rollback continues an older WAL, whose times then span those of the history that it has abandoned.
    other_histories = [source for source in candidates if source not in peers]
    younger = [source for source in other_histories if source.begun_s > first.begun_s]
    has_replacement = any(_was_in_use(other, taken_s) for other in younger)
    is_only_history = True in answers and not has_replacement
    if is_only_history or has_no_sign_of_restore:
        amount = _amount(snapshot, first, live_revision)
        return describe_saving(amount, first, is_certain=True in answers) if amount else ""
    is_short = 0 < len(first.segments_from(index)) <= _QUICK_SEGMENTS
    return None if is_short and snapshot.size_bytes <= _QUICK_SNAPSHOT_BYTES else UNCERTAIN_HINT


def describe_saving(amount: str, source: WalSource, *, is_certain: bool = True) -> str:
    verb = "would" if is_certain else "may"
    return f"`--at end` {verb} save {amount}, until {format_utc(source.written_s)}"


def _candidates(snapshot: SnapshotFacts, sources: Sequence[WalSource]) -> list[WalSource]:
    """Return the members' WALs in which the replay could end, in the order in which it tries them."""
    index = snapshot.consistent_index or 0
    members = {member.id for member in snapshot.members}
    is_archived = any(source.kind is WalPlace.ARCHIVE and source.can_continue(index) for source in sources)
    candidates = []
    for source in in_order_of_preference(sources):
        if not (source.owner and source.end and source.owner.member_id in members):
            continue
        term, last_index = source.end
        is_level_or_ahead = term >= (snapshot.term or 0) and last_index >= index
        if is_level_or_ahead and (is_archived or source.can_continue(index)):
            candidates.append(source)
    return candidates


def _amount(snapshot: SnapshotFacts, source: WalSource, live_revision: int | None) -> str | None:
    """Return an upper bound, because a listing does not show damaged records."""
    assert source.end is not None
    entries = source.end[1] - (snapshot.consistent_index or 0)
    if not entries:
        return None
    if source.kind is WalPlace.LIVE and live_revision:
        revisions = live_revision - snapshot.revision
        return f"up to {pluralize(revisions, 'revision')}" if revisions > 0 else None
    return f"the writes in up to {pluralize(entries, 'log record')}"  # not every record is a write, or gets a revision
