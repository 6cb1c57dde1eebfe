"""Find out what a path on the laptop means when it is given as a snapshot."""

from pathlib import Path

from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.adapters.stores.file_type import require_snapshot_file
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.session import Session
from orchestrator.core.backups.locations import LATEST, LatestScheduled, LocalLocation, Location, NewestInDirectory
from orchestrator.etcd.snapshot import SnapshotError, SnapshotFault


def resolve_local(
    requested: Location | NewestInDirectory | LatestScheduled, session: Session
) -> Location | NewestInDirectory | LatestScheduled:
    """Decide what a path on the laptop is: a file, etcd's data directory or a directory of backups."""
    if isinstance(requested, LatestScheduled) and not session.has_inventory and Path(LATEST).is_file():
        return LocalLocation(LATEST)
    location = requested.location if isinstance(requested, NewestInDirectory) else requested
    if not isinstance(location, LocalLocation):
        return requested
    for name in ("member/snap/db", "snap/db"):
        if (database := Path(location.path, name)).is_file():
            # kubespray's backup also runs `etcdctl backup` of API version 2, which leaves an empty database.
            is_leftover = list_local_backups(Path(location.path)) and _has_no_keys(database)
            return NewestInDirectory(location) if is_leftover else LocalLocation(str(database))
    if requested is location:
        require_snapshot_file(Path(location.path))
    return requested


def _has_no_keys(database: Path) -> bool:
    try:
        return not open_snapshot(database, allow_unhashed=True).facts.live_keys
    except SnapshotError as error:
        return error.fault is SnapshotFault.FOREIGN
