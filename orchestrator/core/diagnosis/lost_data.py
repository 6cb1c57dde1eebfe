"""Recognize an etcd that is healthy, but no longer has the cluster's data.

An API server fills an empty etcd with its namespaces within a minute. The cluster then looks like one that was just
installed, so only a trace of this cluster's earlier data counts: the member's history, a data directory or a backup.
"""

from collections.abc import Mapping, Sequence

from orchestrator.core.backups.catalog import BackupMetadata, cluster_uid
from orchestrator.core.diagnosis.data_summary import DataSummary
from orchestrator.core.diagnosis.lineage import has_other_cluster_id, predates_data
from orchestrator.core.diagnosis.observations.earlier_data import EarlierData
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Cause, DataLoss, Flaw, Source, SourceKind
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S, is_established
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import warn
from orchestrator.core.text import format_duration, join_names, pluralize

_EARLY_REVISION = 100
_LATE_REVISION = 1000
_LATE_S = 3600
"""An installation creates kube-system within its first few dozen revisions, and soon after etcd has started."""
_BEFORE_DELETION = "before:namespace/kube-system"


def may_be_new(facts: HostFacts, now_s: float) -> bool:
    """Return whether a healthy member has no kube-system namespace, or one that is not known to be old."""
    live = facts.member.live
    if live is None or not facts.member.has_quorum:
        return False
    if live.lacks_kube_system:
        return True
    return bool(live.kube_system_uid) and not is_established(live, now_s)


def find_emptied_members(serving: Mapping[str, HostFacts]) -> list[str]:
    """Return the members that lack the kube-system of the member with the highest revision.

    Raft compares only the logs, so a member that has replayed its WAL onto an empty database stays in the quorum.
    """
    views = {name: facts.member.live for name, facts in serving.items() if facts.member.live}
    fullest = max(views, key=lambda name: views[name].revision, default=None)
    if fullest is None or not views[fullest].kube_system_uid:
        return []
    emptied = []
    for name, live in views.items():
        is_other = live.lacks_kube_system or live.kube_system_uid not in (None, "", views[fullest].kube_system_uid)
        # A host without an API server does not know a custom prefix.
        if is_other and serving[name].api.etcd_prefix == serving[fullest].api.etcd_prefix:
            emptied.append(name)
    return emptied


def _loss_on_some(serving: Mapping[str, HostFacts], emptied: Sequence[str]) -> tuple[DataLoss, list[Source]] | None:
    """Leave a single member to `join`. With several, the leader from which one would get its data may be empty too."""
    if len(emptied) == 1:
        return None
    sources = []
    for name, facts in serving.items():
        if name not in emptied and facts.member.config:
            address = f"{name}:{facts.member.config.member_path}"
            sources.append(Source(SourceKind.MEMBER, address, True, facts.volume.data_written_s))
    return _empty_start(f"the members on {join_names(emptied)} have started empty"), sources


def find_data_loss(
    serving: Mapping[str, HostFacts], observations: Observations, sources: Sequence[Source]
) -> tuple[DataLoss, list[Source]] | None:
    """Return the loss, if there is one, and the sources from before it. The first row that applies decides.

    trace                                                  loss                          sources
    several members lack the others' kube-system           they have started empty       the other members
    etcd's history has a revision that deleted most keys   a deletion at that revision   backups
    a new member, and etcd's disk is not mounted           an empty start                none: mount the disk
    copies or backups from before the member's start       an empty start                those
    earlier data from after it, or a late kube-system      a deletion, long compacted    backups
    no kube-system, although a run has restored one        an empty start                none
    """
    if emptied := find_emptied_members(serving):
        return _loss_on_some(serving, emptied)
    traces = {}
    for name, facts in serving.items():
        earlier = observations.earlier.get(name)
        if earlier and (earlier.deleted_at or may_be_new(facts, observations.now_s)):
            traces[name] = earlier
    if not traces:
        return None
    facts = serving[next(iter(traces))]
    assert facts.member.live is not None
    for drop in traces.values():
        if drop.deleted_at:
            keys = pluralize(drop.keys_before, "key")
            backups = _backups_before(observations, sources, facts.member.live, drop.deleted_at)
            at, backups = _before_deletion(serving, observations, backups, drop.deleted_at)
            return _deletion(f"nearly all of etcd's {keys} were deleted at revision {drop.deleted_at}", at), backups
    return _loss_in_young_cluster(facts, traces, observations, sources)


def _loss_in_young_cluster(
    facts: HostFacts, traces: Mapping[str, EarlierData], observations: Observations, sources: Sequence[Source]
) -> tuple[DataLoss, list[Source]] | None:
    """Tell an empty start from a deletion and from a new installation, by what precedes the members' first start."""
    live = facts.member.live
    assert live is not None
    started_s = min((earlier.created_s for earlier in traces.values() if earlier.created_s), default=0)
    is_new_member = observations.now_s - started_s < NEW_CLUSTER_S
    born_s = live.kube_system_created_s or started_s
    age = f"the cluster is only {format_duration(observations.now_s - born_s)} old" if born_s else "the cluster is new"

    for host, earlier in traces.items():
        if is_new_member and earlier.unmounted:
            what = f"{age}, because etcd has started empty while the disk {earlier.unmounted} was not mounted"
            remedy = f"on {host}, stop etcd and the API server, mount the disk, and start them again"
            finding = warn(Check.CLUSTER_REPLACED, host, what, remedy)
            return DataLoss(finding, repair=Cause(what, remedy, ("lsblk -f",))), []

    backups = _backups_before(observations, sources, live)
    backup_times_s = [backup.written_s for backup in backups]
    if _named_precedes(observations, live):
        backup_times_s.append(observations.snapshot_s)
    is_late = _is_kube_system_late(live, started_s, observations.now_s)

    copies = []
    # Without a UID, a plain copy of the live data looks like earlier data.
    if is_new_member and (live.kube_system_uid or live.revision < _EARLY_REVISION):
        copies = _earlier_copies(observations, sources, born_s)
    # A member that has rejoined is new too. If it has served the earlier data, an old copy shows no empty start.
    has_served_earlier_data = is_late or any(time_s >= started_s for time_s in backup_times_s)
    if has_served_earlier_data:
        copies = [copy for copy in copies if copy.written_s > started_s - NEW_CLUSTER_S]
    has_started_after_backups = bool(backup_times_s) and max(backup_times_s) < started_s
    if copies or has_started_after_backups:
        return _empty_start(f"{age}, because etcd has started empty"), [*copies, *backups]

    if backup_times_s or (is_late and facts.api.is_installed):
        state = "is missing" if live.lacks_kube_system else f"was recreated at revision {live.kube_system_revision}"
        return _deletion(f"etcd's keys were deleted: the namespace kube-system {state}", _BEFORE_DELETION), backups
    # etcd replays its WAL onto an empty database if `snap` is lost. A running API server does not recreate namespaces.
    if live.lacks_kube_system and facts.api.is_installed and _has_lost_restored_data(observations, live):
        return _empty_start("etcd has started empty since the last restore, and lacks the namespace kube-system"), []
    return None


def _is_kube_system_late(live: LiveMember, started_s: float, now_s: float) -> bool:
    """Return whether etcd had run for too long, in revisions and in time, for an installation to create kube-system."""
    revision = live.kube_system_revision or live.revision
    created_s = live.kube_system_created_s or now_s
    return revision > _LATE_REVISION and 0 < started_s < created_s - _LATE_S


def _has_lost_restored_data(observations: Observations, live: LiveMember) -> bool:
    """Go by the restore's record, because an installation under way, or an etcd for events, lacks kube-system too."""
    snapshots = (past.plan.snapshot for past in observations.runs if not past.undone_by)
    restored = next(filter(None, snapshots), None)
    return restored is not None and bool(restored.kube_system_uid or live.revision < restored.revision)


def _named_precedes(observations: Observations, live: LiveMember) -> bool:
    """Return whether the operator's snapshot has the cluster that these masters ran before the live one."""
    snapshot = observations.snapshot_facts
    if not (snapshot and snapshot.kube_system_uid and observations.is_snapshot_ours):
        return False
    is_older = observations.snapshot_s <= (live.kube_system_created_s or observations.now_s)
    return is_older and snapshot.kube_system_uid != live.kube_system_uid


def _empty_start(what: str) -> DataLoss:
    return DataLoss(warn(Check.CLUSTER_REPLACED, "", what, "restore the earlier data, unless this was intended"))


def _deletion(what: str, at: str) -> DataLoss:
    remedy = "restore an earlier backup, before etcd purges its WAL"
    return DataLoss(warn(Check.DATA_DELETED, "", what, remedy), at)


def _before_deletion(
    serving: Mapping[str, HostFacts], observations: Observations, backups: list[Source], deleted_at: int
) -> tuple[str, list[Source]]:
    """Return the point before the deletion, and the backups from which it can be reached.

    In a backup from before a restore, the deletion's revision may refer to another moment, or may not exist.
    """
    members = list(serving.values())

    def is_of_this_history(source: Source) -> bool:
        backup = observations.backups[source.address]
        return not (predates_data(backup, members) or has_other_cluster_id(backup, members[0]))

    current = list(filter(is_of_this_history, backups))
    if current or not backups:
        return str(deleted_at - 1), current
    # The cluster may have been restored from one of these. A replay finds a named deletion only in the right history.
    return _BEFORE_DELETION, backups


def _earlier_copies(observations: Observations, sources: Sequence[Source], born_s: float) -> list[Source]:
    """Return this cluster's copies of the data that it had before etcd started empty."""
    found = {f"{host}:{copy.directory}": copy for host, seen in observations.earlier.items() for copy in seen.copies}
    copies = [source for source in _our_sources(sources, SourceKind.COPY) if not found[source.address].has_live_uid]
    copies = [source for source in copies if not _is_no_older(observations.readings.get(source.address), born_s)]
    return copies if any(found[source.address].was_replaced(born_s) for source in copies) else []


def _is_no_older(reading: DataSummary | Flaw | None, born_s: float) -> bool:
    """Return whether the copy's kube-system is as new as the live one, or newer.

    Then it is a copy of the live data, or of an etcd that started empty later. File times cannot tell, after `cp -r`.
    """
    return isinstance(reading, DataSummary) and reading.kube_system_created_s >= born_s > 0


def _backups_before(
    observations: Observations, sources: Sequence[Source], live: LiveMember, deleted_at: int = 0
) -> list[Source]:
    """Return the cluster's backups from before the loss.

    Scheduled backups continue on the empty cluster. After the real cluster is restored, those backups also look
    foreign, but they are newer than its kube-system.
    """

    def is_earlier(source: Source) -> bool:
        metadata = observations.backups[source.address].metadata
        if deleted_at and isinstance(metadata, BackupMetadata):
            if metadata.snapshot.revision < deleted_at:
                return True
            if not predates_data(observations.backups[source.address], observations.membership.serving.values()):
                return False
        is_older = source.written_s <= (live.kube_system_created_s or observations.now_s)
        return is_older and cluster_uid(metadata) not in ("", live.kube_system_uid)

    return list(filter(is_earlier, _our_sources(sources, SourceKind.BACKUP)))


def _our_sources(sources: Sequence[Source], kind: SourceKind) -> list[Source]:
    ours = (source for source in sources if source.is_ours)
    return [source for source in ours if source.kind is kind]
