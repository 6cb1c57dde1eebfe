"""The `backup status` command. It lists the backups and queries the masters, but reads no snapshot.

With a LOCATION, it needs no inventory, host or key, unless that location is on a master.
"""

import asyncio
import posixpath
import secrets
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.atomic_file import atomic_file
from orchestrator.adapters.stores.listing import list_cluster_files
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import (
    find_untrusted,
    list_directories,
    query_schedules,
    search_backups,
    wal_archive_at,
)
from orchestrator.app.sources.locations import open_directory
from orchestrator.core.backups.archive_choice import newest_archives
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.backups.rebuild_status import evaluate_rebuild
from orchestrator.core.backups.schedules import backup_directory, member_values
from orchestrator.core.checks.rebuild.move import ONLY_KUBEADM_MOVES, find_move_obstacle
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_member import parse_live_member, parse_trust
from orchestrator.core.hosts.rebuild.lost_cluster import LostMaster
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.monitor.copy import AgeLimits, BackupCopy, choose_latest, evaluate_copy
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.monitor.verdict import evaluate_backups, with_age_limit
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.monitoring import (
    NagiosResult,
    copy_metrics,
    copy_nagios_result,
    nagios_result,
    prometheus_metrics,
)
from orchestrator.core.report.backups.status import ScheduleStatus
from orchestrator.core.text import join_names
from orchestrator.core.times import parse_period
from orchestrator.errors import OrchestratorError, UsageError
from orchestrator.etcd.versions import kubernetes_minor


@dataclass(frozen=True, slots=True)
class StatusRequest:
    """The periods are passed unparsed, so that an invalid period is also reported to Nagios as UNKNOWN."""

    warn_after: str
    critical_after: str
    metrics_file: Path | None
    place: str | None = None


async def show_status(request: StatusRequest, session: Session) -> ScheduleStatus:
    """Apply the age limit only after writing the metrics, because the alert rules have their own."""
    critical_s = parse_period(request.critical_after)
    status = await read_schedule_status(request.metrics_file, session)
    return replace(status, verdict=with_age_limit(status.state, status.verdict, critical_s))


async def read_schedule_status(metrics_file: Path | None, session: Session) -> ScheduleStatus:
    cluster = await session.cluster(needs=[host.name for host in session.inventory.hosts_to_stop])
    state = await observe_backups(cluster)
    rebuild = evaluate_rebuild(state.schedules, state.unread)
    if rebuild.is_possible:
        rebuild = replace(rebuild, same_addresses_only=_find_move_obstacle(cluster, state))
    if not rebuild.secrets:  # a host with only an API server then has no part in the schedule
        masters = {host.name for host in cluster.inventory.masters}
        state = replace(state, unread={host: reason for host, reason in state.unread.items() if host in masters})
    status = ScheduleStatus(state, evaluate_backups(state), rebuild)
    if metrics_file:
        _write_metrics(metrics_file, prometheus_metrics(status))
    return status


async def observe_backups(cluster: Cluster) -> BackupState:
    state, facts = await asyncio.gather(_read_directories(cluster), _observe_control_plane(cluster))
    return replace(state, facts=facts)


async def _read_directories(cluster: Cluster) -> BackupState:
    schedules, unread = await query_schedules(cluster)
    masters = [host.name for host in cluster.inventory.masters if host.name in schedules]
    directories = {host: backup_directory(cluster.inventory.cluster, schedules[host].directory) for host in masters}
    listings, unlisted = await list_directories(cluster, directories)
    state = BackupState(cluster.inventory, schedules, listings, {}, cluster.clock.time(), unread, unlisted)
    if not isinstance(state.latest, StoredBackup):
        return state
    host = state.holder(state.latest)
    try:
        doubts = await find_untrusted(HostLocation(host, directories[host]), [state.latest.file], cluster)
    except UsageError as error:
        return replace(state, unlisted={**unlisted, host: error.message})
    return replace(state, doubt=doubts.get(state.latest.file))


async def _observe_control_plane(cluster: Cluster) -> dict[str, HostFacts]:
    names = {host.name for host in cluster.inventory.hosts_to_stop}
    observation = await cluster.observe(names, all_must_answer=False, with_members=False, optional=names)
    completed = await asyncio.gather(*(_with_member(cluster, facts) for facts in observation.facts_by_host.values()))
    return {facts.host: facts for facts in completed if facts}


async def _with_member(cluster: Cluster, facts: HostFacts) -> HostFacts | None:
    output = await cluster.query(facts.host, query_script("observe/member.sh", member_values(facts)))
    if output.exit_code != 0:
        return None
    printed = parse_facts(output.text)
    return replace(facts, member=replace(facts.member, live=parse_live_member(printed), trust=parse_trust(printed)))


def _find_move_obstacle(cluster: Cluster, state: BackupState) -> str:
    if cluster.inventory.api_hosts or cluster.distro.etcd.aided:
        return ONLY_KUBEADM_MOVES
    if unobserved := sorted(state.schedules.keys() - state.facts.keys()):
        return f"it is unknown whether other addresses would work: {join_names(unobserved)} could not be examined"
    masters = []
    for name, facts in state.facts.items():
        master = LostMaster(name, name, facts.pods, (), state.schedules[name].saved_paths, "")
        if not master.is_kubeadms:
            return ONLY_KUBEADM_MOVES
        masters.append(master)
    return find_move_obstacle(masters, kubernetes_minor(masters[0].api_server.image)) or ""


async def evaluate_for_nagios(request: StatusRequest, session: Session) -> NagiosResult:
    try:
        warn_s, critical_s = parse_period(request.warn_after), parse_period(request.critical_after)
        status = await read_schedule_status(request.metrics_file, session)
    except OrchestratorError as error:
        return NagiosResult.of(Level.UNKNOWN, error.message)
    return nagios_result(status, warn_after_s=warn_s, critical_after_s=critical_s)


def _write_metrics(path: Path, text: str) -> None:
    """Replace a metrics file atomically, so that a metrics collector never reads a partial file.

    Raises OrchestratorError.
    """
    hidden_part = path.with_name(f".{path.name}.{secrets.token_hex(4)}.part")  # two cron jobs may overlap
    try:
        # node_exporter runs as another user, and skips a file that it cannot read.
        with atomic_file(path, part=hidden_part, mode=0o644) as file:
            file.write(text.encode())
    except OSError as error:
        raise OrchestratorError(f"cannot write {path}: {error.strerror}") from error


async def show_copy_status(request: StatusRequest, session: Session) -> CopyStatus:
    """Return a result for an unreadable copy too, so that the metrics say so."""
    assert request.place is not None
    limits = AgeLimits(parse_period(request.warn_after), parse_period(request.critical_after))
    now_s = int(SystemClock().time())
    try:
        found = await _read_copy(request.place, now_s, session)
    except OrchestratorError as error:
        found = Problem(Level.UNKNOWN, "", error.message, (error.next_step,) if error.next_step else ())
    if isinstance(found, Problem):
        status = CopyStatus(request.place, now_s, None, (found,))
    else:
        status = CopyStatus(request.place, now_s, found, evaluate_copy(request.place, found, limits))
    if request.metrics_file:
        _write_metrics(request.metrics_file, copy_metrics(status))
    return status


async def evaluate_copy_for_nagios(request: StatusRequest, session: Session) -> NagiosResult:
    try:
        status = await show_copy_status(request, session)
    except OrchestratorError as error:
        return NagiosResult.of(Level.UNKNOWN, error.message)
    return copy_nagios_result(status)


async def _read_copy(place: str, now_s: int, session: Session) -> BackupCopy | Problem:
    location = parse_location(place)
    cluster = await session.cluster(needs=[location.host]) if isinstance(location, HostLocation) else None
    backups = (await search_backups(location, cluster, "")).backups_of("")
    latest = choose_latest(place, backups, now_s)
    if isinstance(latest, Problem):
        return latest
    assert latest.metadata is not None
    if subdirectory := posixpath.dirname(latest.file):  # as under a prefix that has the date
        location = location.child(subdirectory)
    async with open_directory(location, cluster) as directory:
        files = await list_cluster_files(directory, latest.metadata.cluster)
    archive = await wal_archive_at(location, cluster, backups)
    if not isinstance(location, HostLocation):  # `cp -r` and `aws s3 sync` date a segment hours after its last write
        archive = replace(archive, has_file_times=False)
    return BackupCopy(latest, backups, archive, newest_archives(files, [latest.metadata.cluster]), now_s)
