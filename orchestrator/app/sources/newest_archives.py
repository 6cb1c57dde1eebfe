"""Choose secrets archives for live data, which needs the newest files rather than those of a snapshot's time."""

import posixpath
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import Archive, combine_archives, list_archive_directory, read_archive_at
from orchestrator.app.sources.catalog import LOCAL_BACKUP_DIRECTORIES, find_untrusted, query_schedules
from orchestrator.app.sources.locations import open_directory
from orchestrator.core.backups.archive_choice import ALL_HOSTS, ArchiveName, parse_archive_names
from orchestrator.core.backups.host_files import ScheduledArchiveMetadata
from orchestrator.core.backups.locations import (
    LATEST,
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
    parent_of,
    parse_location,
)
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import backup_directory
from orchestrator.core.text import printable
from orchestrator.core.timeouts import MAX_CLOCK_AHEAD_S
from orchestrator.errors import OrchestratorError, RefusedError, UsageError, suggest_retry

_MAX_TRIES = 20
"""How many archives of one host are read. Each takes a download."""


@dataclass
class ArchiveShelf:
    """The cluster's archives in one place, newest first. Each is read at most once.

    ``problems`` says why a directory or an archive was passed over.
    """

    cluster: Cluster
    identity: Path | None
    locations: Mapping[ArchiveName, Location]
    problems: list[str]
    _read: dict[ArchiveName, Archive | None] = field(default_factory=dict)

    @classmethod
    async def open(
        cls, place: LatestScheduled | NewestInDirectory, identity: Path | None, cluster: Cluster
    ) -> ArchiveShelf:
        if isinstance(place, LatestScheduled):
            schedules, _ = await query_schedules(cluster)
            files, problems = await _list_scheduled(cluster, schedules)
        else:
            files, problems = await list_archive_directory(place.location, cluster)
        return cls(cluster, identity, _newest_first(files, cluster), problems)

    async def of_host(self, host: str) -> AsyncIterator[Archive]:
        """Yield the intact archives that have the host's files, newest first."""
        names = [name for name in self.locations if name.host in (host, ALL_HOSTS)]
        for name in names[:_MAX_TRIES]:
            if name not in self._read:
                self._read[name] = await self._try_reading(self.locations[name])
            archive = self._read[name]
            if archive and host in archive.files:
                yield archive

    async def newest(self) -> dict[str, Archive]:
        """Return each host's newest intact archive."""
        newest = {}
        for host in self.cluster.inventory.hosts_to_stop:
            if archive := await anext(self.of_host(host.name), None):
                newest[host.name] = archive
        return newest

    async def _try_reading(self, location: Location) -> Archive | None:
        try:
            return await read_archive_at(location, self.identity, self.cluster)
        except (RefusedError, UsageError) as error:
            self.problems.append(error.message)
            return None


def join_archives(archives: Mapping[str, Archive]) -> Archive:
    """Merge the archives of these hosts, in an order that their joint address reproduces: the later one wins."""
    unique = {archive.address: archive for archive in archives.values()}.values()
    own = [archive for archive in unique if isinstance(archive.about, ScheduledArchiveMetadata)]
    common = [archive for archive in unique if archive not in own]
    common.sort(key=lambda archive: archive.about.taken_at_utc)
    own.sort(key=lambda archive: archive.about.taken_at_utc, reverse=True)  # the first has the newest encryption keys
    return combine_archives([*common, *own])


async def require_trusted(archives: Sequence[Archive], joint_address: str, cluster: Cluster) -> None:
    """Raise RefusedError if an ordinary user could have written an archive that the operator has not named."""
    for archive in archives:
        location = parse_location(archive.address)
        name = posixpath.basename(archive.address)
        if reason := (await find_untrusted(parent_of(location), [name], cluster)).get(name):
            message = f"the newest archive is {printable(archive.address)}, but {reason}"
            retry = suggest_retry(from_=joint_address)
            raise RefusedError(f"{message}; specify it only if you trust that user", retry)


async def find_archive_places(
    cluster: Cluster, schedules: Mapping[str, MasterSchedule], snapshot: str = ""
) -> dict[str, str]:
    """Return, by host, the value of `--from` that has its newest archive. This needs no key."""
    listings = {LATEST: (await _list_scheduled(cluster, schedules))[0]}
    directories: list[Location] = [LocalLocation(str(directory)) for directory in LOCAL_BACKUP_DIRECTORIES]
    if snapshot:
        directories.append(parent_of(parse_location(snapshot)))
    for directory in directories:
        listings[f"{str(directory).rstrip('/')}/"], _ = await list_archive_directory(directory, cluster)
    found = [(name, place) for place, files in listings.items() for name in _newest_first(files, cluster)]
    places: dict[str, str] = {}
    for name, place in sorted(found):
        hosts = [host.name for host in cluster.inventory.hosts_to_stop if name.host in (host.name, ALL_HOSTS)]
        places |= dict.fromkeys(hosts, place)
    return places


async def _list_scheduled(
    cluster: Cluster, schedules: Mapping[str, MasterSchedule]
) -> tuple[dict[str, Location], list[str]]:
    files: dict[str, Location] = {}
    problems = []
    # A host that only saves its files does not report the directory, which is the same on all hosts.
    usual = next((schedule.directory for schedule in schedules.values() if schedule.directory), "")
    for host, schedule in schedules.items():
        place = HostLocation(host, backup_directory(cluster.inventory.cluster, schedule.directory or usual))
        try:
            async with open_directory(place, cluster) as opened:
                files |= {file.name: place.child(file.name) for file in await opened.list_files()}
        except OrchestratorError as error:
            if schedule.secrets:  # the other hosts need not have the directory
                problems.append(error.message)
    return files, problems


def _newest_first(files: Mapping[str, Location], cluster: Cluster) -> dict[ArchiveName, Location]:
    """Put an archive that is dated in the future last, because it would stay the newest for ever."""
    latest_s = cluster.clock.time() + MAX_CLOCK_AHEAD_S
    names = parse_archive_names(files, cluster.inventory.cluster)
    names.sort(key=lambda name: (name.saved_s <= latest_s, name.saved_s), reverse=True)
    return {name: files[name.file] for name in names}
