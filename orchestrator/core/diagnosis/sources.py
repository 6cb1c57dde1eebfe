"""List the data from which a cluster could be restored, each with its age and whether it is this cluster's."""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, cluster_uid
from orchestrator.core.backups.foreign import ForeignSnapshot, ListedFile
from orchestrator.core.backups.retention import has_replaced
from orchestrator.core.checks.origin import is_data_of_master
from orchestrator.core.checks.settings import should_restore_settings
from orchestrator.core.diagnosis.lineage import may_continue
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.observations.symptoms import Symptoms, WalFiles
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Answer, Data, Member, Outlook, Source, SourceKind, may_have_more
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S
from orchestrator.core.replay.forecast import began_later
from orchestrator.core.settings.upgrade import Versions, has_newer_manifests, has_upgrade_begun
from orchestrator.core.text import format_utc, join_names, shell_line
from orchestrator.core.timeouts import LONGEST_OUTAGE_S
from orchestrator.etcd.snapshot import SnapshotFacts


def member_sources(observations: Observations, members: Sequence[Member]) -> Iterator[Source]:
    """Yield what the members of a cluster without a quorum have on their disks."""
    wal_until_s = max((wal.written_s for wal in _useful_wals(observations, members)), default=0)
    for member in members:
        facts = observations.facts.get(member.host)
        if facts is None or facts.member.config is None or member.data is Data.FOREIGN:
            continue
        address = f"{member.host}:{facts.member.config.member_path}"
        symptoms = observations.etcd_symptoms(member.host)
        is_unreadable = member.fault is not None and member.fault.outlook is Outlook.LOST
        if facts.member.config.member_path in facts.volume.members_on_disk and not is_unreadable:
            # etcd touches even a database that it rejects, so that file's mtime is meaningless.
            written_s = 0 if member.needs_new_data else _written_s(member, observations)
            yield Source(SourceKind.MEMBER, address, True, written_s, wal_until_s or member.written_s)
        elif symptoms and symptoms.wal and symptoms.wal.is_whole:
            yield Source(SourceKind.WAL, address, True, 0, wal_until_s)


def _written_s(member: Member, observations: Observations) -> float:
    """Date a member no earlier than any backup whose revision it has reached, in case its clock is wrong."""
    written_s: float = member.written_s
    for backup in observations.trusted_backups:
        is_reached = (
            isinstance(backup.metadata, BackupMetadata) and backup.metadata.snapshot.revision <= member.revision
        )
        if is_reached and may_continue(observations.facts[member.host], backup, observations.masters.values()):
            written_s = max(written_s, backup.taken_at_s)
    return written_s


def copy_sources(observations: Observations) -> Iterator[Source]:
    for host, earlier in observations.earlier.items():
        has_settings = observations.facts[host].member.config is not None
        for copy in earlier.copies:
            is_ours = _is_our_copy(copy, observations)
            doubt = earlier.untrusted.get(copy.directory)
            if is_ours and not (copy.is_ours or copy.kube_system_uid in _wanted_clusters(observations)):
                doubt = doubt or "it is not known to be this cluster's data"
            yield Source(
                SourceKind.COPY,
                f"{host}:{copy.directory}",
                is_ours if has_settings else None,
                copy.written_s,
                is_in_volume=copy.directory in observations.facts[host].volume.members_on_disk,
                created_s=copy.created_s,
                restored_s=copy.restored_s,
                doubt=doubt,
                is_stranded=bool(is_ours) and not has_settings,
            )


def _is_our_copy(copy: DataCopy, observations: Observations) -> Answer:
    """Another CA or address proves nothing, so data that may be newer counts unless its UID differs.

    the copy                                           result
    was set aside by a run                             not confirmed
    has the master's CA or peer URL                    ours
    cannot be compared with any backup or snapshot     what the host has found
    has a UID of kube-system, and so has each backup   ours if a backup has the same
    lacks that, but may be newer than the backups      ours
    lacks that, and is older                           what the host has found
    """
    if ".kr-" in copy.directory:  # the operator has confirmed a run that replaced it
        return None
    wanted = _wanted_clusters(observations)
    if copy.is_ours or not wanted:
        return copy.is_ours
    if copy.kube_system_uid and None not in wanted:
        return copy.kube_system_uid in wanted
    taken_s = max(wanted.values())
    return may_have_more(copy.directory, copy.last_written_s, taken_s, observations.now_s) or copy.is_ours


def _wanted_clusters(observations: Observations) -> dict[str | None, float]:
    """Return the kube-system UID and the time of the typed snapshot, or else of each cluster's newest backup."""
    if observations.snapshot:
        facts = observations.snapshot_facts
        return {facts.kube_system_uid if facts else None: observations.snapshot_s}
    ours = (backup for backup in observations.backups.values() if is_our_backup(observations, backup))
    in_order = sorted(ours, key=lambda backup: backup.taken_at_s)
    return {cluster_uid(backup.metadata) or None: backup.taken_at_s for backup in in_order}


def data_on_bare_master(host: str, observations: Observations) -> list[str] | None:
    """Return the directories that a rebuild must not pass over, or None if the master was not searched.

    the directory is                  it counts
    in one of etcd's usual places     unless it is known to be far older than the backup
    elsewhere, and is this cluster's  only if it is newer than the backup
    """
    stray = observations.stray_data.get(host)
    if stray is None:
        return None
    wanted = _wanted_clusters(observations)
    taken_s = max(wanted.values(), default=0)
    counts = dict.fromkeys(stray, True)
    for copy in observations.earlier.get(host, EarlierData()).copies:
        written_s = copy.last_written_s
        if copy.directory in counts:  # it may be where the settings had it
            is_far_older = 0 < written_s < taken_s - LONGEST_OUTAGE_S
            counts[copy.directory] = not is_far_older
        elif wanted and _is_our_copy(copy, observations):
            is_recent = may_have_more(copy.directory, written_s, taken_s, observations.now_s)
            counts[copy.directory] = is_recent and written_s > taken_s
    return [directory for directory in counts if counts[directory]]


def search_notes(observations: Observations) -> Iterator[str]:
    unfinished = []
    for host, earlier in observations.earlier.items():
        unfinished += [f"{host}:{place}" for place, is_complete in earlier.places.items() if not is_complete]
    stranded = [copy.address for copy in copy_sources(observations) if copy.is_stranded]
    if stranded and observations.membership.configured:
        yield f"To compare {join_names(stranded)}, copy it to /root on a master that still has etcd's settings."
    unfinished.sort(key=lambda place: not re.search("backup|snap", place.partition("*")[0], re.IGNORECASE))
    unfinished += [host for host in observations.masters if host not in observations.earlier]
    if unfinished:
        host, _, place = unfinished[0].partition(":")
        listing = shell_line(("ls", "-lAt", place.partition("*")[0] or "/var/backups"))
        yield (
            f"The search was cut short, so there may be more data in {join_names(unfinished)}. "
            f"Look first with `{listing}` on {host}, and specify a newer backup with --snapshot."
        )


def backup_sources(observations: Observations, members: Sequence[Member]) -> Iterator[Source]:
    has_quorum = any(member.serves for member in members)
    for address, backup in observations.backups.items():
        facts = backup.metadata.snapshot if isinstance(backup.metadata, BackupMetadata) else None
        until_s = _wal_until(observations, members, facts, backup.taken_at_s, is_archived=backup.has_wal_base)
        is_ours = is_our_backup(observations, backup)
        if is_ours and not has_quorum and _may_be_of_emptied_cluster(observations, backup):
            is_ours = None
        doubt = observations.doubts.get(address)
        source = Source(SourceKind.BACKUP, address, is_ours, backup.taken_at_s, until_s, doubt=doubt)
        etcd_version = backup.metadata.etcd_version if backup.metadata else ""
        yield _stop_before_upgrade(
            source, Versions.of_backup(backup.kubernetes_versions, etcd_version), observations, members
        )


def _stop_before_upgrade(
    source: Source, recorded: Versions, observations: Observations, members: Sequence[Member]
) -> Source:
    hosts = observations.facts.values()
    wal_images = [*wal.images for wal in _wals(observations, members)]
    if not has_upgrade_begun(recorded, hosts, wal_images):
        return source
    can_undo = observations.can_restore_settings and has_newer_manifests(recorded, hosts)
    needs_settings = can_undo and should_restore_settings(recorded.serving, hosts)
    return replace(source, wal_until_s=0, precedes_upgrade=True, needs_settings=needs_settings)


def _may_be_of_emptied_cluster(observations: Observations, backup: StoredBackup) -> bool:
    """Return whether the backup's data recently replaced other data. Scheduled backups continue after a data loss."""
    uid = cluster_uid(backup.metadata)
    ours = [other for other in observations.backups.values() if is_our_backup(observations, other)]
    alike = (other.taken_at_s for other in ours if cluster_uid(other.metadata) == uid)
    first_s = min(alike, default=backup.taken_at_s) if uid else backup.taken_at_s
    recent = (other for other in ours if backup.taken_at_s - NEW_CLUSTER_S < other.taken_at_s < first_s)
    return any(has_replaced(backup.metadata, other.metadata) for other in recent)


def named_source(observations: Observations, members: Sequence[Member]) -> Source | None:
    if not observations.snapshot:
        return None
    source = Source(
        SourceKind.BACKUP, observations.snapshot, None, observations.snapshot_s, _named_wal_until(observations, members)
    )
    return _stop_before_upgrade(source, observations.snapshot_versions, observations, members)


def _named_wal_until(observations: Observations, members: Sequence[Member]) -> float:
    """Return how far a WAL may continue the typed snapshot; 0 if none does."""
    if any(member.serves for member in members):
        return 0
    taken_s = observations.snapshot_s or math.inf  # no WAL is known to begin after a snapshot without a date
    if until_s := _wal_until(observations, members, observations.snapshot_facts, taken_s, is_archived=False):
        return until_s
    # The members' own WALs do not reach back to it, but an archive may. Only the replay reads that.
    has_archive = any(facts.wal_archivers.strip() for facts in observations.masters.values())
    return observations.now_s if has_archive else 0


def is_our_backup(observations: Observations, backup: StoredBackup) -> Answer:
    """Trust the cluster's name in a backup, unless another CA shows that the cluster was reinstalled."""
    if not backup.is_ours:
        return backup.is_ours
    recorded = backup.metadata.shared_files if backup.metadata else {}
    matches = []
    for facts in observations.facts.values():
        path = facts.api.client_ca
        if path in recorded and path in facts.member.trust.files:
            matches.append(recorded[path] == facts.member.trust.files[path])
    return any(matches) or not matches


def is_our_snapshot(observations: Observations, snapshot: ForeignSnapshot) -> Answer:
    """Only the CA confirms it. Clusters may share names and addresses, so those only make it possible."""
    masters = observations.masters.values()
    if any(is_data_of_master(snapshot.facts, snapshot.root_ca_sha256, facts) for facts in masters):
        return True
    recorded = {*member.peer_urls for member in snapshot.facts.members}.union(snapshot.facts.nodes)
    ours = {facts.member.config.peer_url for facts in masters if facts.member.config}
    ours.update(host.node for host in observations.master_hosts)
    return None if ours & recorded else False


def describe_foreign(observations: Observations, file: ListedFile, snapshot: ForeignSnapshot) -> StoredBackup:
    """Give another tool's snapshot the metadata that it lacks, so that the rules for backups apply to it."""
    taken_s = min(snapshot.date_s or math.inf, file.modified_s)  # a kubelet's clock may be ahead
    metadata = BackupMetadata(
        cluster=observations.inventory.cluster,
        taken_at_utc=format_utc(taken_s),
        host="",
        member="",
        etcd_version=snapshot.facts.cluster_version or "",
        cluster_id="",
        shared_files={},
        encryption_keys=(),
        kubernetes_versions=snapshot.kubernetes_versions,
        snapshot=snapshot.facts,
    )
    is_ours = is_our_snapshot(observations, snapshot)
    return StoredBackup(file.name, taken_s, True, file.name, file.size_bytes, metadata, is_ours=is_ours)


def _wals(observations: Observations, members: Sequence[Member]) -> list[WalFiles]:
    found = (observations.etcd_symptoms(member.host) for member in members if member.data is not Data.FOREIGN)
    usable = (symptoms for symptoms in filter(None, found) if not _has_lost_wal(symptoms))
    return [symptoms.wal for symptoms in usable if symptoms.wal]


def _useful_wals(observations: Observations, members: Sequence[Member]) -> list[WalFiles]:
    """Return none if all are damaged before the backup's end. Otherwise an older backup would seem to reach further."""
    trial = observations.wal_trial
    return [] if trial and trial.at is None else _wals(observations, members)


def _has_lost_wal(symptoms: Symptoms) -> bool:
    """Return whether the WAL ends before the intact database. Such a WAL is useless, however new its files are."""
    reading = symptoms.reading
    if reading is None or reading.database_damage or reading.wal_damage:
        return False
    return reading.wal_index < reading.applied_index


def _wal_until(
    observations: Observations,
    members: Sequence[Member],
    facts: SnapshotFacts | None,
    taken_s: float,
    *,
    is_archived: bool,
) -> float:
    """Return how far the WALs can continue a backup; 0 if they begin after it. The replay checks this exactly."""
    if any(member.serves for member in members):
        return 0  # these WALs lead to the very state that is to be replaced
    wals = _useful_wals(observations, members)
    if is_archived:
        # The archive makes up for purged segments, but does not lead to a WAL that was recreated.
        continuing = [wal for wal in wals if not (wal.is_whole and began_later(wal.begun_s, taken_s))]
        return max((wal.written_s for wal in continuing), default=taken_s)
    if facts and facts.consistent_index:
        wals = [wal for wal in wals if wal.first_index <= facts.consistent_index + 1]
    return max((wal.written_s for wal in wals if not began_later(wal.begun_s, taken_s)), default=0)
