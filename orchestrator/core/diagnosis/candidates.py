"""Choose the sources that are worth comparing, and find out which of them can be restored."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from orchestrator.core.backups.catalog import BackupMetadata, cluster_uid
from orchestrator.core.checks import blockers
from orchestrator.core.checks.snapshot import check_snapshot_matches
from orchestrator.core.diagnosis.data_summary import DataSummary
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import ClusterState, Flaw, Outlook, Source, SourceKind
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.past import PastRun
from orchestrator.core.text import join_names
from orchestrator.core.timeouts import LONGEST_OUTAGE_S
from orchestrator.core.times import parse_timestamp
from orchestrator.etcd.snapshot import SnapshotFacts

_MAX_COPIES = 9
"""Each candidate is downloaded. This allows for the original and two attempts on each of three masters."""
_RUN_TIME_CHARS = len("20261123t030000z")
"""A run's id begins with the time at which it was planned."""
_ROLLBACK_S = 900
"""A directory that was created longer after a rollback's plan may come from a manual restore."""


def with_candidates(state: ClusterState, observations: Observations) -> ClusterState:
    """Add the data to compare, unless the members' own data, or the dates of backups, settle what a restore would take.

    `check` calls this first to learn which candidates to download, and then again with their readings.
    """
    if state.open_run or not observations.membership.configured:
        return state
    ours = [source for source in state.sources if source.is_ours]
    ours.sort(key=lambda source: source.newness, reverse=True)
    members = _member_candidates(ours, state, observations)
    backups = _newest_backups(ours, members, observations)
    copies = [source for source in ours if source.kind is SourceKind.COPY]

    # A leftover stays among the sources, so that the operator hears of it, but no rule chooses it.
    in_use = _data_in_use(state, members, [*backups, *copies], observations)
    leftovers = [copy for copy in copies if _is_leftover(copy, members, in_use, state, observations)]
    sources = tuple(replace(source, is_ours=None) if source in leftovers else source for source in state.sources)
    state = replace(state, sources=sources)
    copies = [replace(copy, is_forked=_is_forked(copy, members)) for copy in copies if copy not in leftovers]
    copies = [replace(copy, continued_in=_members_continuing(copy, members, observations.runs)) for copy in copies]
    if not _needs_comparison(state, copies):
        return state

    unread = sorted(copies, key=_download_order)[_MAX_COPIES:]
    if unread:
        note = f"Too many to compare: {join_names([copy.address for copy in unread])}."
        state = replace(state, search_notes=(*state.search_notes, note))
    copies = [copy for copy in copies if copy not in unread]
    candidates = [_with_reading(source, state, observations) for source in (*members, *copies, *backups)]
    if state.named:
        reading = observations.readings.get(state.named.address)
        named = replace(state.named, data_summary=reading if isinstance(reading, DataSummary) else None)
        return replace(state, named=named, candidates=(*candidates, named))
    return replace(state, candidates=tuple(candidates))


def _member_candidates(ours: list[Source], state: ClusterState, observations: Observations) -> list[Source]:
    # Members that serve, or that have diverged, are compared side by side, whatever their dates are.
    if state.split_sides or (state.serving and not state.loss):
        members = list(_side_members(state, observations))
    else:
        members = [source for source in ours if source.is_of_member]
    return [_with_origin(member, observations) for member in members]


def _is_leftover(
    copy: Source, members: list[Source], in_use: list[Source], state: ClusterState, observations: Observations
) -> bool:
    """Return whether the cluster has left the copy behind on purpose, or so long ago that nobody can want it."""
    if _is_abandoned(copy, in_use) or _is_old_copy_of(copy, members):
        return True
    # The typed snapshot may lack a date, as if a kubelet's clock is ahead. Then only a copy's own age can rule it out.
    is_named_undated = state.named is not None and not state.named.written_s
    if is_named_undated and 0 < copy.written_s < state.now_s - LONGEST_OUTAGE_S:
        return True
    # If the restored data was lost too, the copy from before that run is wanted again.
    return not state.loss and _was_replaced_by_run(copy, observations)


def _download_order(copy: Source) -> tuple[bool, bool, float]:
    """Put trusted copies first, then those that etcd has run on, then the earliest restore.

    After several attempts the original data is the oldest, and must not be the copy that the limit leaves unread.
    """
    return bool(copy.doubt), not copy.written_s, copy.restored_s


def _needs_comparison(state: ClusterState, copies: list[Source]) -> bool:
    if state.split_sides or any(copy.is_forked for copy in copies):  # dates cannot order two histories
        return True
    newest = state.newest_source
    if newest is None or (state.serving and not state.loss):  # nothing to restore, or no need to
        return False
    if state.named:  # other data can add nothing if `--at end` replays the members' WALs
        return bool(copies) or not state.named.wal_until_s
    if newest.doubt:  # the operator chooses between it and the best trusted data
        return True
    # A copy may be the real data if etcd fails for an unknown reason, or if no member has the newest data.
    return bool(copies) and (_has_unexplained_member(state) or not newest.is_of_member)


def _data_in_use(
    state: ClusterState, members: list[Source], others: list[Source], observations: Observations
) -> list[Source]:
    """Return the data whose date shows that the cluster was still running then.

    data                  its date counts, unless
    a backup or a copy    it is doubtful and dated in the future, or is not of the typed snapshot's cluster
    the members'          they have lost the data, keep crashing, or run another cluster than the typed snapshot's
    the typed snapshot    it was taken of the emptied cluster
    """
    facts = observations.snapshot_facts
    live_uids = {side.view.kube_system_uid for side in observations.membership.sides}
    # A doubtful file that is dated in the future would make every copy look abandoned.
    found = [source for source in others if not source.doubt or source.written_s <= state.now_s]

    # A cluster that was emptied or reinstalled since the typed snapshot says nothing about that snapshot's.
    runs_other_cluster = False
    if facts and facts.kube_system_uid:
        possible_uids = {None, "", facts.kube_system_uid}
        found = [source for source in found if _recorded_uid(source, observations) in possible_uids]
        runs_other_cluster = not live_uids <= possible_uids

    # An etcd that exits at every start keeps touching its files, however old their contents are.
    is_crashing = _has_unexplained_member(state) and not state.serving
    if not (state.loss or is_crashing or runs_other_cluster):
        found += members

    if state.named and facts:
        is_of_emptied_cluster = state.loss is not None and facts.kube_system_uid in live_uids
        if not is_of_emptied_cluster:
            found.append(state.named)
    return found


def _with_origin(member: Source, observations: Observations) -> Source:
    earlier = observations.earlier.get(member.host, EarlierData())
    return replace(member, created_s=earlier.created_s, restored_s=earlier.restored_s)


def _is_abandoned(copy: Source, others: list[Source]) -> bool:
    """Return whether the cluster has run on other data for days, so that the operator has meant to replace the copy."""
    left_s = copy.written_s or copy.restored_s
    for other in others:
        has_run_long = other.written_s - max(other.created_s, left_s) > NEW_CLUSTER_S
        if other.doubt:  # anyone can date a file, so it only rules out a leftover
            has_run_long = False
        # No outage lasts a month, so data that is so much newer rules out the copy, however briefly it has run.
        if left_s and (has_run_long or other.written_s - left_s > LONGEST_OUTAGE_S):
            return True
    return False


def _is_old_copy_of(copy: Source, members: list[Source]) -> bool:
    """Return whether a member has kept its directory since long before, as after `kubeadm upgrade` or `cp -r`."""
    kept = [member for member in members if 0 < member.created_s <= copy.created_s]
    return bool(copy.written_s) and any(member.written_s - copy.written_s > LONGEST_OUTAGE_S for member in kept)


def _is_forked(copy: Source, members: list[Source]) -> bool:
    """Return whether a restore has replaced the copy with the members' data."""
    if not (copy.written_s and members):
        return False
    # A member still has the trace of a restore that is later than the one that created the copy.
    if any(member.restored_s > copy.restored_s and not member.is_of_same_restore(copy) for member in members):
        return True
    # etcd purges the trace of a restore within hours. A new directory is restored while the old one still serves.
    successors = [member for member in members if member.host == copy.host]
    if len(members) == 1 and successors:  # a single master cannot have rejoined, so its new directory was restored
        return successors[0].created_s > copy.created_s > 0
    # One new directory among several is only a member that has rejoined.
    return all(member.created_s > copy.written_s for member in members)


def _has_unexplained_member(state: ClusterState) -> bool:
    return any(member.fault and member.fault.outlook is Outlook.UNKNOWN for member in state.members)


def _side_members(state: ClusterState, observations: Observations) -> Iterator[Source]:
    """Members that run together share one history. Stopped members may not, so each is a separate candidate."""
    for group in state.split_sides or [tuple(member.host for member in state.serving)]:
        masters = [observations.facts[host] for host in group]
        if masters[0].member.live:  # the member that lags least represents its side
            masters = [max(masters, key=lambda facts: facts.member.revision)]
        if not state.split_sides:
            # The oldest directory shows when this history began; the other members may have joined.
            masters = [min(observations.membership.serving.values(), key=lambda facts: facts.volume.data_placed_s)]
        for facts in masters:
            assert facts.member.config is not None
            path = facts.member.config.member_path
            source = Source(SourceKind.MEMBER, f"{facts.host}:{path}", True, facts.volume.data_written_s)
            if state.loss and state.member(facts.host).serves:  # etcd has started again without the old data
                yield replace(source, flaw=Flaw.EMPTY if state.loss.at else Flaw.NEW)
            elif path not in facts.volume.members_on_disk:  # deleted or unmounted, perhaps under a running etcd
                yield replace(source, flaw=Flaw.DETACHED if facts.member.live else Flaw.ABSENT)
            elif facts.member.live or _has_applied_its_wal(facts.host, observations):
                yield source
            else:  # etcd has stopped, and its WAL may have writes that its database lacks
                yield replace(source, may_hold_more=True)


def _has_applied_its_wal(host: str, observations: Observations) -> bool:
    symptoms = observations.etcd_symptoms(host)
    if symptoms is None or symptoms.reading is None or symptoms.reading.wal_damage:
        return False
    return 0 < symptoms.reading.wal_index <= symptoms.reading.applied_index


def _newest_backups(newest_first: list[Source], members: list[Source], observations: Observations) -> list[Source]:
    """Keep one backup per history, because a schedule also backs up a cluster that was restored or started empty.

    If that backup is in doubt, also keep the newest trusted one.
    """
    # A recent restore divides the backups of one cluster into two histories: those before it, and those after it.
    restored_s = 0.0
    for member in members:
        if member.written_s - member.restored_s < NEW_CLUSTER_S:
            restored_s = max(restored_s, member.restored_s)
    newest: dict[tuple[str, bool], Source] = {}
    trusted: dict[tuple[str, bool], Source] = {}
    for source in newest_first:
        if source.kind is SourceKind.BACKUP:
            is_after_restore = source.written_s > restored_s
            history = (_recorded_uid(source, observations), is_after_restore)
            newest.setdefault(history, source)
            if not source.doubt:
                trusted.setdefault(history, source)
    kept = {source.address for source in (*newest.values(), *trusted.values())}
    kept.discard(observations.snapshot)  # it is a candidate of its own
    return [source for source in newest_first if source.address in kept]


def _from_wal(source: Source, copy: DataCopy, state: ClusterState, observations: Observations) -> Source:
    """Let the WAL of a copy stand in for its damaged database. The replay checks exactly what the dates only suggest.

    the WAL                    the copy is restored from
    may continue a backup      the newest such backup, and the WAL
    begins with the cluster    the WAL alone
    neither, or there is none  nothing: it is damaged
    """
    wal = replace(source, written_s=copy.wal_written_s, wal_until_s=copy.wal_written_s, way_back=None)
    if not copy.wal_written_s:
        return replace(wal, flaw=Flaw.DAMAGED)
    for backup, facts in _wal_bases(state, observations):
        was_copy_in_use = copy.restored_s <= backup.written_s <= copy.wal_written_s
        has_gap = facts is not None and (facts.consistent_index or 0) + 1 < copy.wal_first_index
        if was_copy_in_use and not has_gap:
            return replace(wal, wal_base=backup.address)
    # After a restore, the WAL begins at 0 too, but lacks the snapshot's objects.
    if copy.wal_first_index == 0 and not copy.restored_s:
        return wal
    return replace(wal, wal_until_s=0, flaw=Flaw.DAMAGED)


def _wal_bases(state: ClusterState, observations: Observations) -> list[tuple[Source, SnapshotFacts | None]]:
    """Return the trusted backups and the typed snapshot, newest first, each with its facts if those are recorded."""
    bases = []
    for backup in state.sources:
        stored = observations.backups.get(backup.address)
        if stored and backup.is_ours and not backup.doubt:
            facts = stored.metadata.snapshot if isinstance(stored.metadata, BackupMetadata) else None
            bases.append((backup, facts))
    if state.named:
        bases.append((state.named, observations.snapshot_facts))
    return sorted(bases, key=lambda base: base[0].written_s, reverse=True)


def _was_replaced_by_run(copy: Source, observations: Observations) -> bool:
    """Return whether the members serve what a later run has restored. The operator has confirmed that loss.

    Either the run's record shows that, or the markers that it has left on a master. A healthy cluster has only the
    markers, because its records are not read.
    """
    in_effect = (past.plan for past in observations.runs if past.plan.restores_snapshot and not past.undone_by)
    planned_s = max((parse_timestamp(plan.made_at_utc) or 0 for plan in in_effect), default=0)
    for facts in observations.membership.serving.values():
        replaced_s = observations.earlier.get(facts.host, EarlierData()).created_s
        # An agent sets the old directory aside under a name of its own, and etcd writes there until the run stops it.
        is_planned_between = 0 < copy.created_s <= planned_s <= replaced_s
        if is_planned_between and copy.written_s <= replaced_s:
            return True
        serves_raised_revision = 0 < facts.markers.bumped_to <= facts.member.revision
        run_times_s = [parse_timestamp(run[:_RUN_TIME_CHARS]) or 0 for run in facts.markers.attempts]
        has_run_between = any(copy.written_s <= run_s <= replaced_s for run_s in run_times_s)
        if serves_raised_revision and has_run_between:
            return True
    return False


def _with_reading(source: Source, state: ClusterState, observations: Observations) -> Source:
    """Add what the download has shown. A WAL may stand in for a damaged database."""
    reading = observations.readings.get(source.address)
    if source.kind is SourceKind.COPY:
        copies = observations.earlier[source.host].copies
        copy = next(copy for copy in copies if source.address == f"{source.host}:{copy.directory}")
        if copy.is_damaged or reading is Flaw.DAMAGED:
            source = _from_wal(source, copy, state, observations)
            reading = None
    if isinstance(reading, Flaw):
        if source.flaw:  # what the host has reported is more specific
            return source
        if not _has_whole_wal(source, observations):
            return replace(source, flaw=reading)
        source = replace(source, kind=SourceKind.WAL)
        reading = None
    if reading and not source.flaw and _is_empty(reading, observations):
        source = replace(source, flaw=Flaw.EMPTY)
    return replace(source, data_summary=reading, seems_foreign=_seems_foreign(source, reading, observations))


def _has_whole_wal(source: Source, observations: Observations) -> bool:
    symptoms = observations.etcd_symptoms(source.host)
    if source.kind is not SourceKind.MEMBER or symptoms is None:
        return False
    return symptoms.wal is not None and symptoms.wal.is_whole


def _is_empty(data_summary: DataSummary, observations: Observations) -> bool:
    """Count the Nodes, because an API server fills an empty etcd with hundreds of other objects."""
    if data_summary.facts.nodes:
        return False
    others = [other for other in observations.readings.values() if isinstance(other, DataSummary)]
    # Data without Nodes may be a real cluster, unless other data has Nodes and more objects.
    if any(other.facts.nodes and other.objects > data_summary.objects for other in others):
        return True
    return not data_summary.objects


def _seems_foreign(source: Source, data_summary: DataSummary | None, observations: Observations) -> bool:
    """Return whether a restore needs `--override other-cluster`, as after a member has started empty."""
    if data_summary:
        masters = [(observations.inventory.host(name), facts) for name, facts in observations.masters.items()]
        findings = check_snapshot_matches(data_summary.facts, masters, (), is_own=False)
        return any(finding.name == Check.OTHER_CLUSTER for finding in blockers(tuple(findings)))
    # The data was not read, so only the recorded UID of kube-system can reveal another cluster.
    uids = {side.view.kube_system_uid for side in observations.membership.sides} | {_recorded_uid(source, observations)}
    return len(uids - {None, ""}) > 1


def _recorded_uid(source: Source, observations: Observations) -> str:
    backup = observations.backups.get(source.address)
    return cluster_uid(backup.metadata) if backup else ""


def _members_continuing(copy: Source, members: Sequence[Source], runs: Sequence[PastRun]) -> tuple[str, ...]:
    """Return the addresses of the members to which a rollback or an abort has returned the copy's data.

    In a restore, Kublr's agent leaves a copy of the old data in `member.old-*`. After an undo, that copy is only the
    members' past. But its objects look like writes of its own, once the members have updated or deleted them.

    This goes by the times, and the objects must confirm it. ``runs`` are newest first.
    """
    for undo, restore in _undos_in_effect(runs):
        if _was_left_by(copy, members, restore, undo):
            return tuple(member.address for member in members if _has_returned_data(member, restore, undo))
    return ()


def _undos_in_effect(runs: Sequence[PastRun]) -> Iterator[tuple[Plan, Plan]]:
    """Yield each complete undo with its restore, back to the last run that has replaced the cluster's data."""
    restores = {past.plan.run: past.plan for past in runs if past.plan.kind.replaces_data}
    for past in runs:
        plan = past.plan
        if past.undone_by:
            continue
        if plan.kind.reverts_a_run and plan.undoes in restores and not past.stopped_in:
            yield plan, restores[plan.undoes]
        if plan.kind.replaces_data:
            return


def _was_left_by(copy: Source, members: Sequence[Source], restore: Plan, undo: Plan) -> bool:
    if not (0 < copy.created_s <= _planned_s(restore) and copy.written_s <= _planned_s(undo)):
        return False
    # etcd writes to the old data until the restore stops it, unless it has no quorum.
    is_idle_member = not restore.had_quorum and any(copy.created_s == member.created_s for member in members)
    return copy.written_s >= _planned_s(restore) or is_idle_member


def _has_returned_data(member: Source, restore: Plan, undo: Plan) -> bool:
    if undo.is_edited_rollback:  # it creates new directories
        return _planned_s(undo) <= member.created_s <= _planned_s(undo) + _ROLLBACK_S
    return 0 < member.created_s <= _planned_s(restore)


def _planned_s(plan: Plan) -> float:
    return parse_timestamp(plan.made_at_utc) or 0
