"""List the backups in a location, and choose the newest one for `--snapshot DIRECTORY` or `--snapshot latest`."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.adapters.stores.master import list_master_backups
from orchestrator.adapters.stores.wal_archive import list_local_archive, list_master_archive
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.session import Session
from orchestrator.app.sources.local_paths import resolve_local
from orchestrator.app.sources.locations import master_connection, open_directory, open_external_storage
from orchestrator.core.backups.catalog import (
    BackupPicker,
    StoredBackup,
    newer_faulty_backups,
    newest_good_backup,
    strip_backup_suffix,
)
from orchestrator.core.backups.foreign import ListedFile, has_own_backups, possible_snapshots
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
    ObjectStoreLocation,
)
from orchestrator.core.backups.schedule_status import MasterSchedule, read_schedule
from orchestrator.core.backups.schedules import backup_directory, schedule_file_paths
from orchestrator.core.backups.wal_archive import WalCoverage, wal_coverages
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import format_utc, group_reasons, join_names, printable
from orchestrator.errors import OrchestratorError, UsageError, suggest_command, suggest_retry
from orchestrator.formats import FormatError
from orchestrator.ports import ReadableDirectory, Reporter

_LOCAL_BACKUP_DIRECTORIES = (Path(), Path("backups"))
"""Where `check` and the documentation tell the operator to store backups."""

Schedules = tuple[dict[str, MasterSchedule], dict[str, str]]
"""The result of ``query_schedules``."""

_HEAD_BYTES = 1 << 20
"""bzip2 yields nothing until it has a whole block, of up to 900 kB."""
_MAX_FILES_READ = 100
_ENOUGH_SNAPSHOTS = 2
"""A second snapshot already means that the operator has to choose."""


def find_local_backups(cluster_name: str) -> dict[Path, StoredBackup]:
    """Return the cluster's backups that `check` and `salvage` find on the laptop without being told where."""
    found: dict[Path, StoredBackup] = {}
    for directory in _LOCAL_BACKUP_DIRECTORIES:
        with suppress(UsageError):
            found |= {directory / backup.file: backup for backup in list_local_backups(directory, cluster_name)}
    return found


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
    location: Location,
    name: str,
    cluster: Cluster | None = None,
    pick: BackupPicker = newest_good_backup,
    reporter: Reporter | None = None,
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup of the named cluster in a local or remote directory. Raises OrchestratorError."""
    next_step = suggest_command("backup list", str(location))
    clock = cluster.clock if cluster else SystemClock()
    backups = await list_backups_at(location, cluster, name)
    chosen = pick(backups, name, str(location), next_step, clock.time())
    _warn_skipped(
        reporter, (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, chosen))
    )
    return location.child(chosen.file), chosen


async def choose_newest(
    requested: NewestInDirectory | LatestScheduled, session: Session, pick: BackupPicker
) -> Location:
    if isinstance(requested, NewestInDirectory):
        return await _newest_in_directory(requested.location, session, pick)
    return _announce_choice(session, *await newest_scheduled_backup(await session.cluster(), pick))


async def list_good_backups(
    requested: Location | NewestInDirectory | LatestScheduled, session: Session
) -> dict[Location, StoredBackup]:
    """Return the cluster's backups among which `latest` or `DIR/` chooses; none if the request means one file."""
    listings: dict[Location, Sequence[StoredBackup]] = {}
    match resolve_local(requested, session):
        case LatestScheduled():
            listings.update((await list_scheduled_backups(await session.cluster(needs=()))).items())
        case NewestInDirectory(directory):
            cluster = await session.cluster(needs=[directory.host]) if isinstance(directory, HostLocation) else None
            name = session.inventory.cluster if session.has_inventory or cluster else ""
            listings[directory] = await list_backups_at(directory, cluster, name)
    good = {place.child(one.file): one for place, backups in listings.items() for one in backups if one.good}
    names = {backup.metadata.cluster for backup in good.values() if backup.metadata}
    return good if len(names) == 1 else {}


async def _newest_in_directory(directory: Location, session: Session, pick: BackupPicker) -> Location:
    cluster = await session.cluster(needs=[directory.host]) if isinstance(directory, HostLocation) else None
    try:
        name = session.inventory.cluster if session.has_inventory or cluster else await _only_cluster_in(directory)
        return _announce_choice(session, *await newest_backup_at(directory, name, cluster, pick, session.reporter))
    except UsageError:
        if has_own_backups(await list_backups_at(directory, cluster)):
            raise
        snapshots, undecided = await find_foreign_snapshots(directory, cluster)
        if not snapshots and not undecided:
            raise
    chosen = _require_only_snapshot(directory, snapshots or undecided)
    if snapshots and undecided:
        _warn_skipped(session.reporter, [f"{join_names(undecided)}, which may contain a snapshot too"])
    session.reporter.note(f"snapshot: {printable(chosen)}, the only one in {directory}")
    return directory.child(chosen)


def _require_only_snapshot(directory: Location, names: Sequence[str]) -> str:
    """Leave a choice to the operator: copying changes a file's time, and the files may be of several clusters."""
    if len(names) == 1:
        return names[0]
    typed = str(directory.child("") if isinstance(directory, ObjectStoreLocation) else directory)
    raise UsageError(
        f"{directory} has several backups without metadata, so name one; "
        f"the last modified is {printable(names[0])}, and before it {printable(names[1])}",
        replace(suggest_retry(), replaced_value=(typed, str(directory.child(names[0])))),
    )


async def _only_cluster_in(directory: Location) -> str:
    names = sorted({backup.metadata.cluster for backup in await list_backups_at(directory, None) if backup.metadata})
    if len(names) != 1:
        found = f"backups of {join_names(names)}: name the inventory with -i, or" if names else "no complete backup:"
        next_step = suggest_command("backup list", str(directory))
        raise UsageError(f"{directory} has {found} name a file in it", next_step)
    return names[0]


def _announce_choice(session: Session, location: Location, backup: StoredBackup) -> Location:
    session.reporter.note(f"snapshot: {location}, taken at {format_utc(int(backup.taken_at_s))}")
    return location


async def newest_scheduled_backup(
    cluster: Cluster, pick: BackupPicker = newest_good_backup
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup among the scheduled backups on the masters. Raises OrchestratorError."""
    name = cluster.inventory.cluster
    if not any(host.name in cluster.remotes for host in cluster.inventory.masters):
        cluster.require_masters_connected()
    listings = await list_scheduled_backups(cluster)
    all_backups = [backup for listing in listings.values() for backup in listing]
    searched = "the folders of the masters' schedules"
    if unread := {host.name for host in cluster.inventory.masters} - {location.host for location in listings}:
        searched += f" (not read: {join_names(sorted(unread))})"
    best = pick(all_backups, name, searched, suggest_command("backup status"), cluster.clock.time())
    for location, backups in listings.items():
        _warn_skipped(
            cluster.reporter,
            (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, best)),
        )
    location = next(location for location, listing in listings.items() if best in listing)
    return location.child(best.file), best


async def list_scheduled_backups(
    cluster: Cluster, known: Schedules | None = None
) -> dict[HostLocation, tuple[StoredBackup, ...]]:
    """Return the cluster's backups in the directory of each master's schedule."""
    name = cluster.inventory.cluster
    schedules, unreachable = known or await query_schedules(cluster)
    for api_host in cluster.inventory.api_hosts:  # they take no backups
        schedules.pop(api_host.name, None)
        unreachable.pop(api_host.name, None)
    _warn_skipped(cluster.reporter, (f"the backups on {reason}" for reason in group_reasons(unreachable)))
    locations = [HostLocation(host, backup_directory(name, schedule.directory)) for host, schedule in schedules.items()]
    listings = await asyncio.gather(
        *(
            _list_scheduled_backups(location, cluster, is_expected=bool(schedules[location.host].name))
            for location in locations
        )
    )
    return dict(zip(locations, listings, strict=True))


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
        _warn_skipped(cluster.reporter, [f"the backups on {error.message}"] if is_expected else [])
        return ()


def _warn_skipped(reporter: Reporter | None, skipped: Iterable[str]) -> None:
    """Warn about skipped backups that may be newer than the chosen one.

    `--quiet` does not hide these warnings, because the restored data may be older than the operator expects.
    """
    for text in skipped:
        with reporter.suspended() if reporter else nullcontext():
            print_warning(stderr_console(), f"passed over {text}")


async def query_schedules(cluster: Cluster) -> Schedules:
    """Query every host of the control plane for its schedule and backups.

    Return two mappings by master: the schedules that were read, and the reasons why the others could not be read.
    """
    masters = [host for host in cluster.inventory.hosts_to_stop if host.name in cluster.connections.hosts]
    files = {host.name: tuple(schedule_file_paths(host, cluster.inventory.cluster).values()) for host in masters}
    scripts = {name: query_script("observe/timer.sh", {"files": paths}) for name, paths in files.items()}
    outputs = await asyncio.gather(*(cluster.query(host, script) for host, script in scripts.items()))
    schedules, failures = dict[str, MasterSchedule](), dict[str, str]()
    for host, output in zip(masters, outputs, strict=True):
        if output.failure or output.exit_code != 0:
            failures[host.name] = output.reason
            continue
        try:
            schedules[host.name] = read_schedule(host.name, output.text)
        except FormatError as error:
            failures[host.name] = f"its schedule is {error}"
    return schedules, failures


async def find_foreign_snapshots(location: Location, cluster: Cluster | None) -> tuple[list[str], list[str]]:
    """Return the names of the last modified snapshots, and of the files that may or may not contain one."""
    snapshots: list[str] = []
    undecided: list[str] = []
    async with open_directory(location, cluster) as directory:
        for number, file in enumerate(possible_snapshots(await directory.list_files())):
            # A damaged `.db` counts too, so that an older file does not silently take its place.
            answer = True if strip_backup_suffix(file.name) else None
            if answer is None and number < _MAX_FILES_READ:
                answer = await _is_snapshot(directory, file)
            if answer:
                snapshots.append(file.name)
            elif answer is None:
                undecided.append(file.name)
            if len(snapshots) == _ENOUGH_SNAPSHOTS:
                break
    return snapshots, undecided


async def _is_snapshot(directory: ReadableDirectory, file: ListedFile) -> bool | None:
    from orchestrator.adapters.stores.codec import contains_snapshot

    if not file.size_bytes:
        return False
    try:
        head = await directory.read_head(file.name, min(file.size_bytes, _HEAD_BYTES))
    except OrchestratorError:
        return None
    return contains_snapshot(head, is_whole=len(head) == file.size_bytes)
