"""Choose which of the candidates to offer.

A restore forks the history: data that has run for a minute on an old snapshot has the latest date, but not the most
writes. So dates order only the data of one history, and the objects decide between histories.
"""

from collections.abc import Sequence

from orchestrator.core.diagnosis.state import ClusterState, Flaw, Source, SourceKind

_SAME_TIME_S = 60
"""Data is dated by the kubelets' leases, which lag behind its last write."""


def data_to_offer(state: ClusterState) -> list[Source]:
    """Return the data between which a restore must choose. The operator's own snapshot is always part of it."""
    if not state.candidates:  # the dates have settled it, so nothing was compared
        source = state.named or state.newest_source
        return [source] if source else []
    usable = [source for source in state.candidates if not source.flaw]
    if state.named:
        others = [source for source in usable if _adds_to_named(source, state.named)]
        return [*_own_changes_first(_distinct(others, state)), state.named]
    offered = _best_data(usable, state)
    if any(source.doubt for source in offered):  # the operator may not trust it, and then needs the best of the rest
        trusted = _best_data([source for source in usable if not source.doubt], state)
        offered = _distinct([*offered, *trusted], state)
    return _own_changes_first(offered)


def _best_data(usable: Sequence[Source], state: ClusterState) -> list[Source]:
    if usable and (favourite := _favourite(state, usable)):
        usable = [favourite, *(source for source in usable if _may_have_more(source, favourite, state))]
    return _distinct(usable, state)


def _own_changes_first(offered: Sequence[Source]) -> list[Source]:
    """Put a restore that has hardly run last: it has the latest date, but is the choice that loses the most."""

    def adds_nothing(source: Source) -> bool:
        if source.kind is SourceKind.BACKUP and source is not offered[0]:  # its changes are only outdated objects
            return True
        own = source.data_summary
        if own is None or not own.versions or source.may_hold_more:  # what was not read may have changes
            return False
        others = [other.data_summary for other in offered if other is not source]
        return any(other and not own.writes_missing_from(other) for other in others)

    return sorted(offered, key=adds_nothing)


def data_passed_over(state: ClusterState, *, is_unexplained: bool) -> list[Source]:
    """Return the copies that have, or may have, writes that the members lack."""
    usable = [source for source in state.candidates if not source.flaw]
    members = [source for source in usable if source.is_of_member]
    copies = [source for source in usable if source.kind is SourceKind.COPY]
    examined = [copy for copy in copies if copy.is_examined]
    forked = [copy for copy in copies if copy.is_forked]
    # If etcd fails for an unknown reason, any copy may be the data that it should have.
    copies = [*forked, *examined] if is_unexplained else forked
    # Drop a copy only if a member is known to have all its writes. None means that they were not compared.
    for member in members:
        copies = [copy for copy in copies if copy.writes_missing_from(member) != []]
    return _distinct(copies, state)


def wals_without_base(state: ClusterState) -> list[Source]:
    """Return the damaged copies whose WAL has writes that no usable data of their history has."""
    usable = [source for source in state.candidates if not source.flaw]
    copies = [source for source in state.candidates if source.kind is SourceKind.COPY]
    wals = [copy for copy in copies if copy.flaw is Flaw.DAMAGED]
    for source in usable:
        # Usable data of the same restore that reaches as far already has the writes of that WAL.
        behind = [wal for wal in wals if wal.written_s <= source.reach_s + _SAME_TIME_S]
        covered = list(filter(source.is_of_same_restore, behind))
        wals = [wal for wal in wals if wal not in covered]
    return [wal for wal in wals if wal.written_s]


def _favourite(state: ClusterState, usable: Sequence[Source]) -> Source | None:
    """Return the newest data. In a split brain the histories are separate, so there is no newest unless all agree."""
    if not state.split_sides:
        return max(usable, key=lambda source: source.newness)
    members = [source for source in state.candidates if source.is_of_member]
    if all(source in usable and source.has_same_objects(members[0]) for source in members):
        return max(members, key=lambda source: source.reach_s)
    return None


def _adds_to_named(source: Source, named: Source) -> bool:
    """Return whether the source may have writes that the operator's snapshot lacks.

    the source is                                        it adds something
    no copy, and a WAL continues the snapshot            never: `--at end` replays the members' WALs
    an unread directory, beside a snapshot that is read  always: the snapshot may lack a date, or be of another history
    not compared, or only without its WAL                if it has own writes, or is at least as new
    a backup                                             if it has own writes, and is at least as new
    a directory                                          if it has own writes
    """
    if source is named:
        return False
    if source.kind is not SourceKind.COPY and named.wal_until_s:
        return False
    missing = source.writes_missing_from(named)
    is_backup = source.kind is SourceKind.BACKUP
    if missing is None and named.data_summary and not is_backup:
        return True
    is_as_new = source.reach_s >= named.reach_s
    has_unread_part = missing is None or source.may_hold_more or source.wal_until_s
    if has_unread_part:
        return bool(missing) or (is_as_new and named.reach_s > 0)
    # Any older backup has objects that were changed since, and the operator has already chosen among the backups.
    if is_backup and not is_as_new:
        return False
    return bool(missing)


def _may_have_more(source: Source, favourite: Source, state: ClusterState) -> bool:
    """Return whether the source may have writes that the newest data lacks."""
    # In a split brain, only the operator knows which objects are right.
    if state.split_sides and source.data_summary and not source.has_same_objects(favourite):
        return True
    # A directory that was restored a minute ago has the newest files, however old its contents are.
    if source.reach_s > favourite.reach_s + _SAME_TIME_S:
        return True
    missing = source.writes_missing_from(favourite)
    if source.kind is SourceKind.BACKUP or not source.written_s:
        # An older snapshot, restored or not, is the favourite's past, unless a restore has gone back further since.
        return bool(missing) and source.date_s <= favourite.restored_s
    if missing is None:  # unread data is covered only by a newer, intact database of the same history
        return source.is_forked or not source.is_of_same_restore(favourite) or favourite.has_only_wal
    return bool(missing)


def _distinct(sources: Sequence[Source], state: ClusterState) -> list[Source]:
    """Drop the data that other data includes. Of two that include each other, keep the first."""
    kept: list[Source] = []
    for source in sources:
        if not any(_includes(other, source, state) for other in kept):
            kept = [other for other in kept if not _includes(source, other, state)]
            kept.append(source)
    return kept


def _includes(source: Source, other: Source, state: ClusterState) -> bool:
    """Return whether a restore of the source makes a restore of the other data pointless."""
    if source.doubt and not other.doubt:  # the operator may not trust it
        return False
    if source.is_of_member and other.is_of_member and not state.split_sides:  # one salvage reads all members
        return True
    # The same data is in two places, such as a backup and the copy that it was taken from.
    if source.has_same_objects(other) and source.wal_until_s == other.wal_until_s:
        return True
    if other.kind is not SourceKind.COPY:  # the operator may have meant to go back
        return False
    if other.has_only_wal and source.kind is SourceKind.COPY:  # a damaged copy from another master
        return source.is_of_same_restore(other) and source.written_s >= other.written_s
    # A copy is pointless only if the source is known to have all its writes, as after a restore of that copy.
    return other.writes_missing_from(source) == []
