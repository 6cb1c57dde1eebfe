"""List the backups in a location, and choose the newest one for `--snapshot DIRECTORY` or `--snapshot latest`."""

import asyncio
import posixpath
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.stores.directory import find_other_writer, list_local_backups
from orchestrator.adapters.stores.listing import describe_backups, list_cluster_files
from orchestrator.adapters.stores.master import MasterDirectory, list_master_backups
from orchestrator.adapters.stores.wal_archive import list_copied_archive, list_master_archive
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.sources.local_paths import resolve_local
from orchestrator.app.sources.locations import master_connection, open_directory, open_external_storage
from orchestrator.app.sources.survey import survey_directory
from orchestrator.core.backups.catalog import (
    BackupPicker,
    StoredBackup,
    describe_lacking_quorum,
    is_backup_of,
    newer_faulty_backups,
    newest_good_backup,
)
from orchestrator.core.backups.foreign import (
    ForeignSnapshot,
    Skipped,
    SnapshotLikelihood,
    Survey,
    describe_skipped,
    newest_of_each_cluster,
    order_by_content,
    promising,
    without_a_cluster,
)
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
    ObjectStoreLocation,
    SftpLocation,
    parent_of,
    parse_location,
)
from orchestrator.core.backups.sample import first_to_read, group_by_cluster, next_to_read
from orchestrator.core.backups.schedule_status import MasterSchedule, read_schedule
from orchestrator.core.backups.schedules import backup_directory, schedule_file_paths
from orchestrator.core.backups.wal_archive import WalArchive, parse_archive
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import format_utc, group_reasons, join_names, printable
from orchestrator.core.timeouts import reading_s
from orchestrator.errors import OrchestratorError, RefusedError, UsageError, suggest_command, suggest_retry
from orchestrator.formats import FormatError
from orchestrator.ports import Reporter
lazy from orchestrator.app.sources.foreign import read_foreign, read_in_order

LOCAL_BACKUP_DIRECTORIES = (Path(), Path("backups"))
"""Where `check` and the documentation tell the operator to store backups."""

Schedules = tuple[dict[str, MasterSchedule], dict[str, str]]
"""The result of ``query_schedules``."""

_USUAL_HOST_DIRECTORY = "/var/backups"
"""KubeKey and kubespray store their backups below this directory."""
_HINT_S = 10
"""The timeout for searching a location that the operator did not specify."""


def find_local_backups(cluster_name: str) -> dict[Path, StoredBackup]:
    """Return the cluster's backups in the default location on the laptop, whoever could have written them."""
    found: dict[Path, StoredBackup] = {}
    for directory in LOCAL_BACKUP_DIRECTORIES:
        with suppress(UsageError):
            found |= {directory / backup.file: backup for backup in list_local_backups(directory, cluster_name)}
    return found


def find_local_doubts(addresses: Iterable[str]) -> dict[str, str]:
    """Return the reason for each of the laptop's files among these that an ordinary user could have written."""
    local = [address for address in addresses if isinstance(parse_location(address), LocalLocation)]
    return {address: reason for address in local if (reason := find_other_writer(Path(address)))}


async def find_untrusted(directory: Location, names: Sequence[str], cluster: Cluster | None) -> dict[str, str]:
    """Return the reason for each file that an ordinary user could have written. A store has no owners to compare."""
    if isinstance(directory, HostLocation) and cluster and names:
        files = MasterDirectory(master_connection(directory, cluster), directory.path, cluster.scripts)
        return await files.find_untrusted(names)
    if isinstance(directory, LocalLocation):
        reasons = {name: find_other_writer(Path(directory.path, name)) for name in names}
        return {name: reason for name, reason in reasons.items() if reason}
    return {}


async def good_backups[Place: Location](
    listings: Mapping[Place, Sequence[StoredBackup]], cluster: Cluster | None
) -> tuple[dict[Location, StoredBackup], dict[str, str]]:
    """Return the good backups by their location, and the reason for each that an ordinary user could have written."""
    found: dict[Location, StoredBackup] = {}
    doubts: dict[str, str] = {}
    for place, backups in listings.items():
        good = {backup.file: backup for backup in backups if backup.good}
        reasons = await find_untrusted(place, list(good), cluster)
        doubts |= {str(place.child(name)): reason for name, reason in reasons.items()}
        found |= {place.child(name): backup for name, backup in good.items()}
    return found, doubts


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


async def survey_at(location: Location, cluster: Cluster | None, known: Sequence[StoredBackup]) -> Survey:
    async with open_directory(location, cluster) as directory:
        return await survey_directory(directory, known)


async def search_backups(
    location: Location, cluster: Cluster | None, name: str, pick: BackupPicker | None = newest_good_backup
) -> Survey:
    """List the named cluster's backups, and search further only if none is good.

    With ``pick``, a store's backups that cannot change its choice may be left out.
    """
    if pick and isinstance(location, SftpLocation | ObjectStoreLocation):
        backups = await _sample_backups(location, name, pick)
    else:
        backups = await list_backups_at(location, cluster, name)
    if any(backup.good for backup in backups):
        return Survey(backups)
    return await survey_at(location, cluster, backups)


async def _sample_backups(
    location: SftpLocation | ObjectStoreLocation, name: str, pick: BackupPicker
) -> tuple[StoredBackup, ...]:
    read: dict[str, StoredBackup] = {}

    def choose(cluster_name: str, names: Sequence[str]) -> StoredBackup | None:
        backups = [read[file] for file in names if file in read]
        with suppress(OrchestratorError):  # the caller picks again, among all backups
            return pick(backups, cluster_name, str(location), suggest_retry(), SystemClock().time())
        return None

    async with open_external_storage(location) as store:
        files = await list_cluster_files(store, name)
        groups = group_by_cluster(file for file in files if is_backup_of(file, name))
        wanted = [*first_to_read(names, files) for names in groups.values()]
        while wanted:
            backups = await describe_backups(store, wanted, files, are_first=not read)
            read.update(zip(wanted, backups, strict=True))
            wanted = [*next_to_read(names, read, choose(group, names)) for group, names in groups.items()]
    return tuple(read[file] for file in sorted(read))


async def wal_archive_at(location: Location, cluster: Cluster | None, backups: Sequence[StoredBackup]) -> WalArchive:
    """Return the WAL archive beside these backups. Raises OrchestratorError."""
    if not any(backup.has_wal_base for backup in backups):
        return parse_archive(())
    if isinstance(location, HostLocation) and cluster:
        return await list_master_archive(master_connection(location, cluster), location.path, cluster.scripts)
    async with open_directory(location, cluster) as directory:
        return await list_copied_archive(directory, backups)


async def newest_backup_at(
    location: Location, name: str, cluster: Cluster | None = None, pick: BackupPicker = newest_good_backup
) -> tuple[Location, StoredBackup]:
    """Return the newest good backup of the named cluster in a local or remote directory. Raises OrchestratorError."""
    return _pick_from(await search_backups(location, cluster, name, pick), location, name, cluster, pick, reporter=None)


def _pick_from(
    survey: Survey,
    location: Location,
    name: str,
    cluster: Cluster | None,
    pick: BackupPicker,
    reporter: Reporter | None,
) -> tuple[Location, StoredBackup]:
    next_step = suggest_command("backup list", str(location))
    clock = cluster.clock if cluster else SystemClock()
    try:
        name = name or _only_cluster_in(location, survey.backups_of(""))
        backups = survey.backups_of(name)
        chosen = pick(backups, name, str(location), next_step, clock.time())
    except UsageError as error:
        raise UsageError(_with_skipped(error.message, survey.unused()), error.next_step) from error
    if "/" in chosen.file:
        identified = [backup.file for backup in survey.backups if backup.metadata or backup in backups]
        _warn_skipped(reporter, describe_skipped(promising(survey.unused(identified))))
    _warn_skipped(
        reporter, (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, chosen))
    )
    if pick is newest_good_backup:
        _warn(reporter, describe_lacking_quorum(backups, chosen))
    return location.child(chosen.file), chosen


async def choose_newest(
    requested: NewestInDirectory | LatestScheduled, session: Session, pick: BackupPicker
) -> Location:
    if isinstance(requested, NewestInDirectory):
        chosen = await _newest_in_directory(requested.location, session, pick)
    else:
        chosen = _announce_choice(session, *await newest_scheduled_backup(await session.cluster(), pick))
    if doubt := await doubt_about_writer(chosen, session.connected):
        if session.needs_hosts and not session.only_checks:  # the other commands only read it
            raise RefusedError(doubt, suggest_retry(snapshot=str(chosen)))
        session.warn(doubt)
    return chosen


async def doubt_about_writer(newest: Location, cluster: Cluster | None) -> str | None:
    """Return why only the operator may choose this backup. An older one must not take its place unnoticed."""
    name = posixpath.basename(str(newest))
    if reason := (await find_untrusted(parent_of(newest), [name], cluster)).get(name):
        return f"the newest backup is {printable(str(newest))}, but {reason}; specify it only if you trust that user"
    return None


async def foresee_refusal(backup: Location, cluster: Cluster | None) -> str | None:
    """Return a warning if a restore would not choose this backup, so that the operator learns it before an outage."""
    name = posixpath.basename(str(backup))
    if reason := (await find_untrusted(parent_of(backup), [name], cluster)).get(name):
        return f"a restore will use {printable(name)} only if you specify that file, because {reason}"
    return None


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
            listings[directory] = (await search_backups(directory, cluster, name, pick=None)).backups_of(name)
    found, doubts = await good_backups(listings, session.connected)
    _warn_skipped(session.reporter, describe_skipped(Skipped(address, reason) for address, reason in doubts.items()))
    good = {location: backup for location, backup in found.items() if str(location) not in doubts}
    names = {backup.metadata.cluster for backup in good.values() if backup.metadata}
    return good if len(names) == 1 else {}


async def _newest_in_directory(directory: Location, session: Session, pick: BackupPicker) -> Location:
    cluster = await session.cluster(needs=[directory.host]) if isinstance(directory, HostLocation) else None
    name = session.inventory.cluster if session.has_inventory or cluster else ""
    survey = await search_backups(directory, cluster, name, pick)
    candidates = survey.foreign_candidates()
    if not candidates:
        return _announce_choice(session, *_pick_from(survey, directory, name, cluster, pick, session.reporter))
    read: dict[str, ForeignSnapshot] = {}
    unread: list[Skipped] = []
    if sum("/" not in file for file in candidates) != 1:
        session.reporter.note(f"comparing the snapshots in {directory}")
        read, unread = await read_in_order(candidates, lambda file: read_foreign(file, directory.child(file), session))
    others = without_a_cluster(read)
    files = [file for file in candidates if file not in others]
    direct = [file for file in files if "/" not in file]
    if len(direct) != 1:
        read = {file: read[file] for file in files if file in read}
        skipped = [*unread, *others.values(), *promising(survey.unused(candidates))]
        raise await _choice_error(directory, files, read, skipped, session)
    skipped = [*others.values(), *promising(survey.unused([*direct, *others]))]
    _warn_skipped(session.reporter, describe_skipped(skipped))
    session.reporter.note(f"snapshot: {printable(direct[0])}, the only one in {directory}")
    return directory.child(direct[0])


async def _choice_error(
    directory: Location,
    files: Sequence[str],
    read: Mapping[str, ForeignSnapshot],
    skipped: Sequence[Skipped],
    session: Session,
) -> UsageError:
    """Make the operator choose, because the files may be from another cluster. Suggest the newest intact file."""
    unusable = {skip.name for skip in skipped if skip.prospect is SnapshotLikelihood.UNREADABLE}
    names = order_by_content([file for file in files if file not in unusable], read)
    if not names:
        return UsageError(_with_skipped(f"{directory} has no usable snapshot", skipped))
    newest = newest_of_each_cluster(names, read)
    typed = str(directory.child("") if isinstance(directory, ObjectStoreLocation) else directory)
    next_step = replace(suggest_retry(), replaced_value=(typed, str(directory.child(names[0]))))
    message = f"{directory} has several backups without metadata, so specify one; "
    if len(newest) > 1:
        message += f"these may be from different clusters: {join_names(newest)}"
        next_step = suggest_command("backup list", str(directory))
    elif len(names) > 1:
        message += f"the newest seems to be {printable(names[0])}, and before it {printable(names[1])}"
    else:
        message = f"{directory} has {printable(names[0])}, without metadata; specify it if it is from the right cluster"
    if doubt := await doubt_about_writer(directory.child(names[0]), session.connected):
        message += f"\n  {doubt}"
    return UsageError(_with_skipped(message, skipped), next_step)


def _with_skipped(message: str, skipped: Iterable[Skipped]) -> str:
    return "\n  skipped ".join((message, *describe_skipped(skipped)))


def _only_cluster_in(directory: Location, backups: Iterable[StoredBackup]) -> str:
    names = sorted({backup.metadata.cluster for backup in backups if backup.metadata})
    if len(names) != 1:
        found = f"backups of {join_names(names)}: pass the inventory with -i, or" if names else "no complete backup:"
        next_step = suggest_command("backup list", str(directory))
        raise UsageError(f"{directory} has {found} specify a file in it", next_step)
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
    all_backups = [*listing for listing in listings.values()]
    searched = "the masters' backup directories"
    if unread := {host.name for host in cluster.inventory.masters} - {location.host for location in listings}:
        searched += f" (not read: {join_names(sorted(unread))})"
    try:
        best = pick(all_backups, name, searched, suggest_command("backup status"), cluster.clock.time())
    except UsageError as error:
        if any(backup.good for backup in all_backups):
            raise
        lines, place = await _find_unused_backups(cluster, list(listings))
        next_step = suggest_command("backup list", str(place)) if place else error.next_step
        raise UsageError("\n  ".join((error.message, *lines)), next_step) from error
    for location, backups in listings.items():
        _warn_skipped(
            cluster.reporter,
            (f"{location.child(backup.file)}: {backup.fault}" for backup in newer_faulty_backups(backups, best)),
        )
    if pick is newest_good_backup:
        _warn(cluster.reporter, describe_lacking_quorum(all_backups, best))
    location = next(location for location, listing in listings.items() if best in listing)
    return location.child(best.file), best


async def _find_unused_backups(
    cluster: Cluster, scheduled: Sequence[HostLocation]
) -> tuple[list[str], Location | None]:
    """Describe the files in the usual places that are named like backups. Also return the first place that has any."""
    places: list[Location] = [place for place in scheduled if not place.path.startswith(f"{_USUAL_HOST_DIRECTORY}/")]
    places += [HostLocation(place.host, _USUAL_HOST_DIRECTORY) for place in scheduled]
    places.append(LocalLocation("backups"))
    results = await asyncio.gather(*(optional(_named_like_backups(place, cluster), _HINT_S) for place in places))
    lines = []
    first = None
    for place, result in zip(places, results, strict=True):
        if isinstance(result, Unavailable):
            lines.append(f"{place} was not searched: {result.reason}")
        elif result:
            lines += [f"skipped in {place}: {line}" for line in describe_skipped(result)]
            first = first or place
    return lines, first


async def _named_like_backups(place: Location, cluster: Cluster) -> list[Skipped] | Unavailable:
    try:
        async with open_directory(place, cluster) as directory:
            # The operator did not request these files, and /var/backups may hold a copy of /etc/shadow.
            survey = await survey_directory(directory, reads_content=False)
    except OrchestratorError as error:
        is_missing = re.search(r"No such file|can't cd", error.message)  # the second is dash's wording
        return [] if is_missing else Unavailable(error.message)
    return [skip for skip in promising(survey.unused()) if re.search(r"etcd|snap|\.db\b|/$", skip.name)]


async def list_scheduled_backups(
    cluster: Cluster, known: Schedules | None = None
) -> dict[HostLocation, tuple[StoredBackup, ...]]:
    """Return the cluster's backups in the directory of each master's schedule."""
    name = cluster.inventory.cluster
    schedules, unreachable = known or await query_schedules(cluster)
    for api_host in cluster.inventory.api_hosts:  # they do not take backups
        schedules.pop(api_host.name, None)
        unreachable.pop(api_host.name, None)
    _warn_skipped(cluster.reporter, (f"the backups on {reason}" for reason in group_reasons(unreachable)))
    directories = {host: backup_directory(name, schedule.directory) for host, schedule in schedules.items()}
    listings, unlisted = await list_directories(cluster, directories)
    _warn_skipped(cluster.reporter, (f"the backups on {reason}" for reason in group_reasons(unlisted)))
    gone = (schedule for host, schedule in schedules.items() if schedule.name and listings.get(host) == ())
    _warn_skipped(cluster.reporter, (f"{schedule.host}: {schedule.directory} has no backup" for schedule in gone))
    return {HostLocation(host, directory): listings.get(host, ()) for host, directory in directories.items()}


async def list_directories(
    cluster: Cluster, directories: Mapping[str, str]
) -> tuple[dict[str, tuple[StoredBackup, ...]], dict[str, str]]:
    """Return the cluster's backups in a directory of each host, and the reason for each that could not be read."""
    listings: dict[str, tuple[StoredBackup, ...]] = dict.fromkeys(directories, ())
    unlisted = {}

    async def list_host(host: str) -> None:
        try:
            listings[host] = await list_backups_at(
                HostLocation(host, directories[host]), cluster, cluster.inventory.cluster
            )
        except UsageError as error:
            if "No such file" not in error.message:  # a master that has never taken a backup has no directory
                del listings[host]
                unlisted[host] = error.message.removeprefix(f"{host}: ")

    await asyncio.gather(*map(list_host, directories))
    return listings, unlisted


def _warn_skipped(reporter: Reporter | None, skipped: Iterable[str]) -> None:
    """Warn about skipped backups that may be newer than the chosen one.

    `--quiet` does not hide these warnings, because the restored data may be older than the operator expects.
    """
    for text in skipped:
        _warn(reporter, f"skipped {text}")


def _warn(reporter: Reporter | None, text: str | None) -> None:
    if text:
        with reporter.suspended() if reporter else nullcontext():
            print_warning(stderr_console(), text)


async def query_schedules_if_possible(cluster: Cluster) -> Schedules | None:
    """Return None after a note, for the advice that a command can do without."""
    answer = await optional(query_schedules(cluster), reading_s(0))
    if isinstance(answer, Unavailable):
        cluster.reporter.note(f"the backup schedules were not read: {answer.reason}")
        return None
    return answer


async def query_schedules(cluster: Cluster, names: Sequence[str] | None = None) -> Schedules:
    """Query the named hosts, or every host of the control plane, for their schedule and backups.

    Return two mappings by master: the schedules that were read, and the reasons why the others could not be read.
    """
    masters = [host for host in cluster.inventory.hosts_to_stop if host.name in cluster.connections.hosts]
    if names is not None:
        masters = [host for host in masters if host.name in names]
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
