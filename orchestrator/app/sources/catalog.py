"""List the backups in a location, and choose the newest one for `--snapshot DIRECTORY` or `--snapshot latest`."""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.adapters.stores.master import list_master_backups
from orchestrator.adapters.stores.wal_archive import list_local_archive, list_master_archive
from orchestrator.app.sources.locations import master_connection, open_external_storage
from orchestrator.core.backups.catalog import (
    StoredBackup,
    lone_snapshot,
    newer_faulty_backups,
    newest_good_backup,
    wal_coverages,
)
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
)
from orchestrator.core.backups.wal_archive import WalCoverage
from orchestrator.core.text import format_utc, printable
from orchestrator.errors import NextStep, UsageError, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster

BackupPicker = Callable[[Iterable[StoredBackup], str, str, NextStep, float], StoredBackup]
"""A function that chooses the newest usable backup from a list.

Its arguments are the backups, the cluster's name, the location's name, the command that lists the backups, and the
current time. If the newest backup is faulty, ``newest_good_backup`` falls back to an older one, whereas
``require_newest_good`` raises an error.
"""


async def list_backups_at(
    location: Location, cluster: Cluster | None, cluster_name: str = ""
) -> tuple[StoredBackup, ...]:
    """List the backups in a local or remote directory. With ``cluster_name``, list only that cluster's backups.

    Raises OrchestratorError.
    """
    if isinstance(location, LocalLocation):
        return list_local_backups(Path(location.path), cluster_name)
    if isinstance(location, HostLocation):
        return await list_master_backups(
            master_connection(location, cluster), location.path, cluster.scripts if cluster else {}, cluster_name
        )
    async with open_external_storage(location) as files:
        return await files.list_backups(cluster_name)


async def wal_coverages_at(
    location: Location, cluster: Cluster | None, backups: Sequence[StoredBackup]
) -> dict[str, WalCoverage]:
    """Return how far the directory's WAL archive continues each of its backups, by file name.

    Only archives on a master or on the laptop are read. Raises OrchestratorError.
    """
    if not any(backup.has_wal_base for backup in backups):
        return {}
    if isinstance(location, LocalLocation):
        return wal_coverages(backups, list_local_archive(Path(location.path)))
    if isinstance(location, HostLocation) and cluster:
        remote = master_connection(location, cluster)
        return wal_coverages(backups, await list_master_archive(remote, location.path, cluster.scripts))
    return {}


async def newest_backup_at(
    location: Location, name: str, cluster: Cluster | None = None, pick: BackupPicker = newest_good_backup
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup of the named cluster in a local or remote directory. Raises OrchestratorError."""
    next_step = suggest_command("backup list", str(location))
    clock = cluster.clock if cluster else SystemClock()
    backups = await list_backups_at(location, cluster, name)
    chosen = pick(backups, name, str(location), next_step, clock.time())
    _warn_skipped(
        cluster, (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, chosen))
    )
    return location.child(chosen.file), chosen


async def resolve_snapshot_location(
    requested: Location | NewestInDirectory | LatestScheduled, cluster: Cluster, before_s: float = math.inf
) -> Location:
    """Resolve the operator's `--snapshot` argument to the location of one file.

    For a directory or `latest`, this is the cluster's newest good backup from before the time ``before_s``, if there is
    one. Raises OrchestratorError.
    """

    def pick(backups: Iterable[StoredBackup], name: str, where: str, step: NextStep, now_s: float) -> StoredBackup:
        backups = tuple(backups)
        earlier = [backup for backup in backups if backup.good and backup.taken_at_s <= before_s]
        return newest_good_backup(earlier if earlier and before_s < now_s else backups, name, where, step, now_s)

    if isinstance(requested, LatestScheduled):
        return _announce_choice(cluster, *await newest_scheduled_backup(cluster, pick))
    if isinstance(requested, LocalLocation) and _is_directory(requested):
        requested = NewestInDirectory(requested)
    if not isinstance(requested, NewestInDirectory):
        return requested
    try:
        return _announce_choice(
            cluster, *await newest_backup_at(requested.location, cluster.inventory.cluster, cluster, pick)
        )
    except UsageError:
        if not (only_snapshot := lone_snapshot(await list_backups_at(requested.location, cluster))):
            raise
    cluster.reporter.note(f"snapshot: {only_snapshot.file}, the only one in {requested.location}")
    return requested.location.child(only_snapshot.file)


def _is_directory(location: LocalLocation) -> bool:
    return Path(location.path).is_dir()


async def newest_scheduled_backup(
    cluster: Cluster, pick: BackupPicker = newest_good_backup
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup among the scheduled backups on the masters. Raises OrchestratorError."""
    from orchestrator.app.sources.schedules import query_schedules
    from orchestrator.core.backups.schedules import backup_directory

    name = cluster.inventory.cluster
    schedules, unreachable = await query_schedules(cluster)
    _warn_skipped(cluster, (f"the backups on {host}: {reason}" for host, reason in unreachable.items()))
    locations = [HostLocation(host, backup_directory(name, schedule.directory)) for host, schedule in schedules.items()]
    listings = await asyncio.gather(
        *(
            _list_scheduled_backups(location, cluster, is_expected=bool(schedules[location.host].name))
            for location in locations
        )
    )
    all_backups = [backup for listing in listings for backup in listing]
    best = pick(
        all_backups,
        name,
        "the folders of the masters' schedules",
        suggest_command("backup status"),
        cluster.clock.time(),
    )
    for location, backups in zip(locations, listings, strict=True):
        _warn_skipped(
            cluster,
            (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, best)),
        )
    location = next(location for location, listing in zip(locations, listings, strict=True) if best in listing)
    return location.child(best.file), best


async def _list_scheduled_backups(
    location: HostLocation, cluster: Cluster, *, is_expected: bool
) -> tuple[StoredBackup, ...]:
    """List the cluster's backups on a master, or return none if the directory cannot be read.

    The directory is missing if the master has never taken a backup. A warning is therefore printed only if
    ``is_expected`` says that the master has a schedule.
    """
    try:
        return await list_backups_at(location, cluster, cluster.inventory.cluster)
    except UsageError as error:
        # The error's message starts with the host's name, which completes the phrase.
        _warn_skipped(cluster, [f"the backups on {error.message}"] if is_expected else [])
        return ()


def _warn_skipped(cluster: Cluster | None, skipped: Iterable[str]) -> None:
    """Warn about skipped backups that may be newer than the chosen one.

    `--quiet` does not hide these warnings, because the restored data may be older than the operator expects.
    """
    for text in skipped:
        with cluster.reporter.suspended() if cluster else nullcontext():
            print(f"warning: passed over {printable(text)}", file=sys.stderr)


def _announce_choice(cluster: Cluster, location: Location, backup: StoredBackup) -> Location:
    cluster.reporter.note(f"snapshot: {location}, taken at {format_utc(int(backup.taken_at_s))}")
    return location
