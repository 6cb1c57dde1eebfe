"""The `backup list` command."""

from __future__ import annotations

from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import list_backups_at, wal_coverages_at
from orchestrator.core.backups.locations import HostLocation, parse_location
from orchestrator.core.report.backups.results import BackupList


async def list_backups(place: str, session: Session) -> BackupList:
    location = parse_location(place)
    cluster = await session.cluster(needs=[location.host]) if isinstance(location, HostLocation) else None
    backups = await list_backups_at(location, cluster)
    return BackupList(place, backups, await wal_coverages_at(location, cluster, backups))
