"""Build a cluster's state from what its hosts have reported."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from dataclasses import replace

from orchestrator.core.backups.catalog import StoredBackup, cluster_uid
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.lost_data import find_data_loss
from orchestrator.core.diagnosis.members import find_rivals, read_members
from orchestrator.core.diagnosis.services import read_services
from orchestrator.core.diagnosis.sources import (
    backup_sources,
    copy_sources,
    is_our_backup,
    member_sources,
    named_source,
)
from orchestrator.core.diagnosis.state import Answer, Cause, ClusterState, Data, SourceKind
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S
from orchestrator.core.text import format_utc, shell_line

_FRESH_BACKUP_S = 120


def assemble_state(clues: Clues) -> ClusterState:
    roster = clues.roster
    serving = roster.serving
    members = read_members(clues, roster)
    state = ClusterState(
        members,
        read_services(clues, serving),
        (*copy_sources(clues), *backup_sources(clues, members)),
        named_source(clues, members),
        clues.open_run,
        find_rivals(clues, roster),
    )
    if serving:
        return _without_replay_past_upgrade(_with_live_data(state, clues, serving))
    return _with_move_back(replace(state, sources=(*member_sources(clues, members), *state.sources)), clues)


def _with_live_data(state: ClusterState, clues: Clues, serving: Mapping[str, HostFacts]) -> ClusterState:
    views = [facts.member.live for facts in serving.values() if facts.member.live]
    alarms = [view.alarms for view in views if view.alarms is not None]
    age_s = clues.now_s - max(view.kube_system_created_s for view in views)
    loss, sources = find_data_loss(serving, clues, state.sources) or (None, state.sources)
    return replace(
        state,
        sources=tuple(sources),
        loss=loss,
        alarms=frozenset().union(*alarms) if alarms else None,
        data_agrees=_data_agrees(clues) if len(serving) > 1 else True,
        has_fresh_backup=any(_is_fresh(backup, views[0], clues) for backup in clues.backups.values()),
        young_s=age_s if 0 < age_s < NEW_CLUSTER_S else 0,
    )


def _without_replay_past_upgrade(state: ClusterState) -> ClusterState:
    """Drop the point before a deletion if an upgrade has followed the backup: the point may lie after it."""
    source = state.named or state.newest_source
    if not (state.loss and state.loss.at and source and source.precedes_upgrade):
        return state
    finding = state.loss.finding.model_copy(update={"remedy": "restore an earlier backup"})
    return replace(state, loss=replace(state.loss, finding=finding, at=""))


def _is_fresh(backup: StoredBackup, live: LiveMember, clues: Clues) -> bool:
    if live.kube_system_uid and cluster_uid(backup.metadata) not in ("", live.kube_system_uid):
        return False
    return bool(is_our_backup(clues, backup)) and clues.now_s - backup.taken_at_s < _FRESH_BACKUP_S


def _data_agrees(clues: Clues) -> Answer:
    if clues.comparison is None:
        return None
    if any(finding.checked for finding in clues.comparison):
        return False
    return None if clues.comparison else True


def _with_move_back(state: ClusterState, clues: Clues) -> ClusterState:
    """Repair the only member with its moved directory, if that is the newest data.

    A member with peers is never repaired so: on an outdated copy, it would break the promises that it has made to them.
    """
    member, *others = state.members
    source = state.newest_source
    if others or member.data is not Data.ABSENT or source is None or source.kind is not SourceKind.COPY:
        return state
    facts = clues.facts[member.host]
    directory = source.address.removeprefix(f"{member.host}:")
    if facts.member.config is None or "member" in facts.volume.data_entries:
        return state
    path = facts.member.config.member_path
    cause = Cause(
        f"etcd has no data in {path}, but {directory} has this cluster's, of {format_utc(source.written_s)}",
        "move it back, unless you have a newer backup elsewhere; then check again",
        (f"{shell_line(('mkdir', '-p', posixpath.dirname(path)))} && {shell_line(('mv', '-T', directory, path))}",),
    )
    return replace(state, members=(replace(member, data=Data.UNKNOWN, fault=cause),))
