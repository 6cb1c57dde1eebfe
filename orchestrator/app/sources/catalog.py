"""List the backups in a location, and choose the newest one for `--snapshot DIRECTORY` or `--snapshot latest`."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.stores.directory import backups_in
from orchestrator.adapters.stores.master import backups_on
from orchestrator.app.sources.locations import master_of, open_away
from orchestrator.core.backups.catalog import StoredBackup, lone_snapshot, newest_of, passed_over
from orchestrator.core.backups.locations import Folder, Latest, Local, Location, OnHost
from orchestrator.core.text import format_utc, printable
from orchestrator.errors import NextStep, UsageError, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster

Pick = Callable[[Iterable[StoredBackup], str, str, NextStep, float], StoredBackup]
"""A function that chooses the newest usable backup from a list. The implementations differ in how strict they are."""


async def backups_at(location: Location, cluster: Cluster | None, of: str = "") -> tuple[StoredBackup, ...]:
    """List the backups in a local or remote directory, only those of ``cluster_name`` if it is given.

    Raises OrchestratorError.
    """
    if isinstance(location, Local):
        return backups_in(Path(location.path), of)
    if isinstance(location, OnHost):
        return await backups_on(master_of(location, cluster), location.path, cluster.scripts if cluster else {}, of)
    async with open_away(location) as files:
        return await files.list_backups(of)


async def newest_at(
    location: Location, name: str, cluster: Cluster | None = None, pick: Pick = newest_of
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup of the named cluster in a local or remote directory. Raises OrchestratorError."""
    next_step = suggest_command("backup list", str(location))
    clock = cluster.clock if cluster else SystemClock()
    backups = await backups_at(location, cluster, name)
    chosen = pick(backups, name, str(location), next_step, clock.time())
    _warn_skipped(
        cluster, (f"{location.child(backup.file)}: {backup.fault}" for backup in passed_over(backups, chosen))
    )
    return location.child(chosen.file), chosen


async def choose(requested: Location | Folder | Latest, cluster: Cluster) -> Location:
    """Resolve the operator's `--snapshot` argument to the location of one file.

    For a directory or `latest`, this is the cluster's newest good backup. Raises OrchestratorError.
    """
    if isinstance(requested, Latest):
        return _announce_choice(cluster, *await latest_scheduled(cluster))
    if isinstance(requested, Local) and _is_directory(requested):
        requested = Folder(requested)
    if not isinstance(requested, Folder):
        return requested
    try:
        return _announce_choice(cluster, *await newest_at(requested.place, cluster.inventory.cluster, cluster))
    except UsageError:
        if not (only_snapshot := lone_snapshot(await backups_at(requested.place, cluster))):
            raise
    cluster.reporter.note(f"snapshot: {only_snapshot.file}, the only one in {requested.place}")
    return requested.place.child(only_snapshot.file)


def _is_directory(location: Local) -> bool:
    return Path(location.path).is_dir()


async def latest_scheduled(cluster: Cluster, pick: Pick = newest_of) -> tuple[Location, StoredBackup]:
    """Return the newest good backup that the masters' schedules have stored on them. Raises OrchestratorError."""
    from orchestrator.app.sources.schedules import look_at_schedules
    from orchestrator.core.backups.schedules import folder_of

    name = cluster.inventory.cluster
    schedules, unreachable = await look_at_schedules(cluster)
    _warn_skipped(cluster, (f"the backups on {host}: {reason}" for host, reason in unreachable.items()))
    locations = [OnHost(host, folder_of(name, schedule.folder)) for host, schedule in schedules.items()]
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
            cluster, (f"{location.child(backup.file)}: {backup.fault}" for backup in passed_over(backups, best))
        )
    location = next(location for location, listing in zip(locations, listings, strict=True) if best in listing)
    return location.child(best.file), best


async def _list_scheduled_backups(location: OnHost, cluster: Cluster, *, is_expected: bool) -> tuple[StoredBackup, ...]:
    """List the cluster's backups on a master. The directory may be missing if the master has never taken a backup."""
    try:
        return await backups_at(location, cluster, cluster.inventory.cluster)
    except UsageError as error:
        _warn_skipped(cluster, [f"the backups on {error.message}"] if is_expected else [])
        return ()


def _warn_skipped(cluster: Cluster | None, skipped: Iterable[str]) -> None:
    """Warn about skipped backups that may be newer than the chosen one.

    `--quiet` does not hide these warnings, because older data would be restored than the operator expects.
    """
    for text in skipped:
        with cluster.reporter.suspended() if cluster else nullcontext():
            print(f"warning: passed over {printable(text)}", file=sys.stderr)


def _announce_choice(cluster: Cluster, location: Location, backup: StoredBackup) -> Location:
    cluster.reporter.note(f"snapshot: {location}, taken at {format_utc(int(backup.taken_at_s))}")
    return location
