"""The backups in a place, for `backup list`, and the newest of them for `--snapshot FOLDER` and `--snapshot latest`."""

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
"""Which of the backups is the newest: ``newest_of``, or a stricter one."""


async def backups_at(place: Location, cluster: Cluster | None, of: str = "") -> tuple[StoredBackup, ...]:
    """The backups in a folder, wherever it is; with a cluster's name, its own. Raises OrchestratorError."""
    if isinstance(place, Local):
        return backups_in(Path(place.path), of)
    if isinstance(place, OnHost):
        return await backups_on(master_of(place, cluster), place.path, cluster.scripts if cluster else {}, of)
    async with open_away(place) as files:
        return await files.list_backups(of)


async def newest_at(
    place: Location, name: str, cluster: Cluster | None = None, pick: Pick = newest_of
) -> tuple[Location, StoredBackup]:
    """The newest good backup of the cluster of that name in a folder, wherever it is. Raises OrchestratorError."""
    following = suggest_command("backup list", str(place))
    clock = cluster.clock if cluster else SystemClock()
    backups = await backups_at(place, cluster, name)
    found = pick(backups, name, str(place), following, clock.time())
    _warn_of(cluster, (f"{place.child(backup.file)}: {backup.fault}" for backup in passed_over(backups, found)))
    return place.child(found.file), found


async def choose(wanted: Location | Folder | Latest, cluster: Cluster) -> Location:
    """The location of the snapshot that the operator means; of several the newest good backup of this cluster. Raises
    OrchestratorError."""
    if isinstance(wanted, Latest):
        return _told(cluster, *await latest_scheduled(cluster))
    if isinstance(wanted, Local) and _is_folder(wanted):
        wanted = Folder(wanted)
    if not isinstance(wanted, Folder):
        return wanted
    try:
        return _told(cluster, *await newest_at(wanted.place, cluster.inventory.cluster, cluster))
    except UsageError:
        if not (lone := lone_snapshot(await backups_at(wanted.place, cluster))):
            raise
    cluster.reporter.note(f"snapshot: {lone.file}, the only one in {wanted.place}")
    return wanted.place.child(lone.file)


def _is_folder(place: Local) -> bool:
    return Path(place.path).is_dir()


async def latest_scheduled(cluster: Cluster, pick: Pick = newest_of) -> tuple[Location, StoredBackup]:
    """The newest good backup that a master's own schedule has left there. Raises OrchestratorError."""
    from orchestrator.app.sources.schedules import look_at_schedules
    from orchestrator.core.backups.schedules import folder_of

    name = cluster.inventory.cluster
    schedules, silent = await look_at_schedules(cluster)
    _warn_of(cluster, (f"the backups on {host}: {why}" for host, why in silent.items()))
    places = [OnHost(host, folder_of(name, schedule.folder)) for host, schedule in schedules.items()]
    answers = await asyncio.gather(
        *(_of_schedule(place, cluster, is_expected=bool(schedules[place.host].name)) for place in places)
    )
    every = [it for found in answers for it in found]
    best = pick(
        every, name, "the folders of the masters' schedules", suggest_command("backup status"), cluster.clock.time()
    )
    for place, backups in zip(places, answers, strict=True):
        _warn_of(cluster, (f"{place.child(backup.file)}: {backup.fault}" for backup in passed_over(backups, best)))
    place = next(place for place, found in zip(places, answers, strict=True) if best in found)
    return place.child(best.file), best


async def _of_schedule(place: OnHost, cluster: Cluster, *, is_expected: bool) -> tuple[StoredBackup, ...]:
    """List the cluster's backups on a master. One that has never taken any may have no such directory."""
    try:
        return await backups_at(place, cluster, cluster.inventory.cluster)
    except UsageError as error:
        _warn_of(cluster, [f"the backups on {error.message}"] if is_expected else [])
        return ()


def _warn_of(cluster: Cluster | None, skipped: Iterable[str]) -> None:
    """Name what may be newer than the chosen backup. `--quiet` does not hide this: older data would be restored."""
    for text in skipped:
        with cluster.reporter.suspended() if cluster else nullcontext():
            print(f"warning: passed over {printable(text)}", file=sys.stderr)


def _told(cluster: Cluster, location: Location, found: StoredBackup) -> Location:
    cluster.reporter.note(f"snapshot: {location}, taken at {format_utc(int(found.taken_at_s))}")
    return location
