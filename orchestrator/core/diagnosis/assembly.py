"""Build a cluster's state from what its hosts have reported."""

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.core.backups.catalog import StoredBackup, cluster_uid
from orchestrator.core.checks import blockers
from orchestrator.core.diagnosis.candidates import with_candidates
from orchestrator.core.diagnosis.defects import read_defects
from orchestrator.core.diagnosis.excluded import may_have_rejoined
from orchestrator.core.diagnosis.file_faults import find_file_faults
from orchestrator.core.diagnosis.lost_data import find_data_loss
from orchestrator.core.diagnosis.members import find_split_sides, read_members
from orchestrator.core.diagnosis.misplaced import find_misplacements
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.services import read_services
from orchestrator.core.diagnosis.sources import (
    backup_sources,
    copy_sources,
    is_our_backup,
    member_sources,
    named_source,
    search_notes,
)
from orchestrator.core.diagnosis.stale_mounts import find_stale_mounts
from orchestrator.core.diagnosis.state import Answer, Cause, ClusterState, Source
from orchestrator.core.hosts.bare import can_sponsor
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember
from orchestrator.core.hosts.new_cluster import NEW_CLUSTER_S
from orchestrator.core.model.finding import Finding
from orchestrator.core.text import format_utc, shell_line

_FRESH_BACKUP_S = 120


def assemble_state(observations: Observations, findings: Sequence[Finding] = ()) -> ClusterState:
    membership = observations.membership
    serving = membership.serving
    members = read_members(observations, membership)
    writable = {member.host: serving[member.host] for member in members if member.serves and not member.skips_writes}
    copies = [replace(copy, way_back=_way_back(copy, observations)) for copy in copy_sources(observations)]
    # If no master has its settings, the restore rebuilds all that respond.
    restorable = sum(member.can_be_restored for member in members) or len(observations.masters)
    state = ClusterState(
        members,
        read_services(observations, writable),
        (*copies, *backup_sources(observations, members)),
        named_source(observations, members),
        observations.open_run,
        find_split_sides(observations, membership),
        defects=tuple(read_defects(findings, observations, members)),
        blockers=blockers(findings),
        can_set_up_masters=any(map(can_sponsor, observations.masters.values())),
        has_tried_comparison=observations.comparison is not None,
        has_working_schedule=observations.has_working_schedule,
        may_hide_quorum=membership.may_hide_quorum,
        needs_manual_strategy=observations.is_aided and not observations.inventory.is_majority(restorable),
        now_s=observations.now_s,
        doubts=observations.doubts,
        search_notes=tuple(search_notes(observations)),
        searched=tuple(sorted({*earlier.places for earlier in observations.earlier.values()})),
        misplacements=tuple(find_misplacements(observations)),
        archives=observations.archives,
        wal_trial=observations.wal_trial,
        copy_offer=observations.copy_offer,
        moved=tuple(membership.moved),
        maybe_rejoined=tuple(member.host for member in members if may_have_rejoined(member.host, observations)),
    )
    state = replace(state, stale_mounts=tuple(find_stale_mounts(observations, state)))
    state = replace(state, file_faults=tuple(find_file_faults(observations, state)))
    if serving:
        state = _with_live_data(state, observations, serving)
    else:
        state = replace(state, sources=(*member_sources(observations, members), *state.sources))
    return with_candidates(state, observations)


def _with_live_data(state: ClusterState, observations: Observations, serving: Mapping[str, HostFacts]) -> ClusterState:
    views = [facts.member.live for facts in serving.values() if facts.member.live]
    alarms = [view.alarms for view in views if view.alarms is not None]
    age_s = observations.now_s - max(view.kube_system_created_s for view in views)
    loss, sources = find_data_loss(serving, observations, state.sources) or (None, state.sources)
    all_alarms = frozenset[str]().union(*alarms) if alarms else None
    data_agrees = _data_agrees(observations) if len(serving) > 1 else True
    young_s = age_s if 0 < age_s < NEW_CLUSTER_S else 0
    is_emptied = all(view.lacks_kube_system for view in views)
    requires_user = any(view.requires_user for view in views)
    return replace(
        state,
        sources=tuple(sources),
        loss=loss,
        alarms=all_alarms,
        data_agrees=data_agrees,
        has_fresh_backup=any(_is_fresh(backup, views[0], observations) for backup in observations.trusted_backups),
        young_s=young_s,
        lacks_kube_system=is_emptied and all(facts.api.is_installed for facts in serving.values()),
        auth_blocks_join=requires_user and not observations.is_aided,
    )


def _is_fresh(backup: StoredBackup, live: LiveMember, observations: Observations) -> bool:
    if live.kube_system_uid and cluster_uid(backup.metadata) not in ("", live.kube_system_uid):
        return False
    return bool(is_our_backup(observations, backup)) and observations.now_s - backup.taken_at_s < _FRESH_BACKUP_S


def _data_agrees(observations: Observations) -> Answer:
    if observations.comparison is None:
        return None
    if any(finding.checked for finding in observations.comparison):
        return False
    return None if observations.comparison else True


def _way_back(copy: Source, observations: Observations) -> Cause | None:
    host, _, directory = copy.address.partition(":")
    facts = observations.facts[host]
    if copy.doubt or facts.member.config is None or "member" in facts.volume.data_entries:
        return None
    if not copy.written_s:  # a manual restore lacks the revision bump, and often has the wrong members
        return None
    path = facts.member.config.member_path
    return Cause(
        f"{directory} has this cluster's data from {format_utc(copy.written_s)}",
        "move it back, unless you have a newer backup elsewhere; then check again. If the cluster has run on other "
        "data since, use `restore --salvage` instead: only that protects moved disks and primaries",
        (shell_line(("mkdir", "-p", posixpath.dirname(path))), shell_line(("mv", "-T", directory, path))),
    )
