"""`backup status LOCATION`, which needs no inventory, host or key unless the location is on a master."""

import posixpath
from dataclasses import replace

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.listing import list_cluster_files
from orchestrator.app.backups.status import StatusRequest, write_metrics
from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import search_backups, wal_archive_at
from orchestrator.app.sources.locations import open_directory
from orchestrator.core.backups.archive_choice import newest_archives
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.monitor.copy import AgeLimits, BackupCopy, choose_latest, evaluate_copy
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.monitoring import NagiosResult, copy_metrics, copy_nagios_result
from orchestrator.core.times import parse_period
from orchestrator.errors import OrchestratorError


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
        write_metrics(request.metrics_file, copy_metrics(status))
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
