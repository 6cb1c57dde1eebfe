"""Choose the sources that are worth comparing, and find out which of them can be restored."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from orchestrator.core.backups.catalog import cluster_uid
from orchestrator.core.checks import blockers
from orchestrator.core.checks.snapshot import check_snapshot_matches
from orchestrator.core.diagnosis.data_summary import DataSummary
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import ClusterState, Flaw, Member, Outlook, Source, SourceKind
from orchestrator.core.model.check_name import Check

_MAX_COPIES = 6
"""Each candidate is downloaded. This allows for a restored and a moved directory on each of three masters."""


def find_candidates(state: ClusterState, observations: Observations) -> tuple[Source, ...]:
    """Return nothing if the members' own data, or the dates of backups, settle what a restore would take."""
    if state.open_run or (state.named and state.split_sides):
        return ()
    ours = [source for source in state.sources if source.is_ours]
    ours.sort(key=lambda source: source.newness, reverse=True)
    copies = [source for source in ours if source.kind is SourceKind.COPY]
    members = [source for source in ours if source.is_of_member]
    if state.split_sides:
        members = list(_split_side_members(state, observations))
    elif not copies or (ours[0] in members and not any(map(_is_unexplained, state.members))):
        return ()
    found = (*members, *copies[:_MAX_COPIES], *_newest_backups(ours, observations))
    return tuple(_with_reading(source, observations) for source in found)


def _is_unexplained(member: Member) -> bool:
    # An etcd that exits at every start keeps touching its files, however old their contents are.
    return member.fault is not None and member.fault.outlook is Outlook.UNKNOWN


def _split_side_members(state: ClusterState, observations: Observations) -> Iterator[Source]:
    """Members that run together share one history. Stopped members may not, so each is a separate candidate."""
    for group in state.split_sides:
        masters = [observations.facts[host] for host in group]
        if masters[0].member.live:
            masters = [max(masters, key=lambda facts: facts.member.revision)]
        for facts in masters:
            assert facts.member.config is not None
            path = facts.member.config.member_path
            source = Source(SourceKind.MEMBER, f"{facts.host}:{path}", True, facts.volume.data_written_s)
            if state.loss and state.member(facts.host).serves:
                yield replace(source, flaw=Flaw.EMPTY if state.loss.at else Flaw.NEW)
            elif path not in facts.volume.members_on_disk:
                yield replace(source, flaw=Flaw.DETACHED if facts.member.live else Flaw.ABSENT)
            elif facts.member.live or _has_applied_its_wal(facts.host, observations):
                yield source
            else:
                yield replace(source, may_hold_more=True)


def _has_applied_its_wal(host: str, observations: Observations) -> bool:
    symptoms = observations.etcd_symptoms(host)
    if symptoms is None or symptoms.reading is None:
        return False
    return 0 < symptoms.reading.wal_index <= symptoms.reading.applied_index


def _newest_backups(newest_first: list[Source], observations: Observations) -> list[Source]:
    """Keep one backup per Kubernetes cluster, because a schedule also backs up a cluster that has started empty."""
    by_uid: dict[str, Source] = {}
    for source in newest_first:
        if source.kind is SourceKind.BACKUP:
            by_uid.setdefault(_recorded_uid(source, observations), source)
    return list(by_uid.values())


def _with_reading(source: Source, observations: Observations) -> Source:
    reading = observations.readings.get(source.address)
    if isinstance(reading, Flaw):
        if source.flaw:
            return source
        if not _has_whole_wal(source, observations):
            return replace(source, flaw=reading)
        source = replace(source, kind=SourceKind.WAL)
        reading = None
    if reading and not source.flaw and _is_empty(reading, observations):
        source = replace(source, flaw=Flaw.EMPTY)
    return replace(source, data_summary=reading, seems_foreign=_seems_foreign(source, reading, observations))


def _has_whole_wal(source: Source, observations: Observations) -> bool:
    symptoms = observations.etcd_symptoms(source.address.partition(":")[0])
    if source.kind is not SourceKind.MEMBER or symptoms is None:
        return False
    return symptoms.wal is not None and symptoms.wal.is_whole


def _is_empty(data_summary: DataSummary, observations: Observations) -> bool:
    """Count the Nodes, because an API server fills an empty etcd with hundreds of other objects."""
    if data_summary.facts.nodes:
        return False
    others = [other for other in observations.readings.values() if isinstance(other, DataSummary)]
    if any(other.facts.nodes and other.objects > data_summary.objects for other in others):
        return True
    return not data_summary.objects


def _seems_foreign(source: Source, data_summary: DataSummary | None, observations: Observations) -> bool:
    if data_summary:
        masters = [(observations.inventory.host(name), facts) for name, facts in observations.masters.items()]
        findings = check_snapshot_matches(data_summary.facts, masters, (), is_own=False)
        return any(finding.name == Check.OTHER_CLUSTER for finding in blockers(tuple(findings)))
    uids = {side.view.kube_system_uid for side in observations.membership.sides} | {_recorded_uid(source, observations)}
    return len(uids - {None, ""}) > 1


def _recorded_uid(source: Source, observations: Observations) -> str:
    backup = observations.backups.get(source.address)
    return cluster_uid(backup.metadata) if backup else ""
