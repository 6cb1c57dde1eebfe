"""Resolve a snapshot argument, which may be a directory or `latest`, to one file."""

from orchestrator.app.session.session import Session
from orchestrator.app.sources.local_paths import resolve_local
from orchestrator.core.backups.catalog import BackupPicker, newest_good_backup
from orchestrator.core.backups.locations import LatestScheduled, Location, NewestInDirectory
lazy from orchestrator.app.sources.catalog import choose_newest


async def locate_snapshot(
    requested: Location | NewestInDirectory | LatestScheduled, session: Session, pick: BackupPicker = newest_good_backup
) -> Location:
    """Resolve the request to a single file. A missing local file is rejected before connecting to any host."""
    requested = resolve_local(requested, session)
    if session.needs_hosts:
        _ = session.inventory  # refuse a bad inventory or a wrong --confirm before a long download
    if isinstance(requested, NewestInDirectory | LatestScheduled):
        return await choose_newest(requested, session, pick)
    return requested
