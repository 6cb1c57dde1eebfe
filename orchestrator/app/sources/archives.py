"""Find secrets archives and read them into the laptop's memory, without ever writing them to disk."""

import io
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.archive import read_archive
from orchestrator.adapters.stores.listing import list_cluster_files
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.app.sources.locations import open_directory, open_location
from orchestrator.core.backups.archive_choice import (
    ALL_HOSTS,
    SnapshotTime,
    archives_around,
    is_of_other_cluster,
    parse_archive_names,
    rank_fit,
    unchanged_since_s,
)
from orchestrator.core.backups.catalog import SECRETS_SUFFIX, describe_stored_backup, strip_backup_suffix
from orchestrator.core.backups.host_files import (
    MAX_HOST_FILES_BYTES,
    ArchiveMetadata,
    HostFile,
    ScheduledArchiveMetadata,
)
from orchestrator.core.backups.locations import (
    HostLocation,
    LatestScheduled,
    LocalLocation,
    Location,
    NewestInDirectory,
    parent_of,
    parse_location,
    parse_snapshot,
)
from orchestrator.core.text import format_utc, join_names, printable
from orchestrator.core.times import parse_timestamp
from orchestrator.distros.encryption_file import with_equal_encryption
from orchestrator.errors import OrchestratorError, RefusedError, UsageError, suggest_command, suggest_retry
from orchestrator.formats import NewerFormatError
from orchestrator.reasons import reason_for
lazy from orchestrator.adapters.stores.pki_copy import read_tar_copy
lazy from orchestrator.app.sources.catalog import doubt_about_writer, newest_backup_at, newest_scheduled_backup

_BETWEEN_ADDRESSES = re.compile(rf"(?<={re.escape(SECRETS_SUFFIX)}), ")


@dataclass(frozen=True, slots=True)
class Archive:
    """A decrypted archive of the masters' files.

    Attributes:
        address: The archive's location. A local path is absolute. If each host has saved its own files, this
            lists their locations, separated by commas.
        about: The metadata in the archive, which describes the archive and its cluster.
        files: The archived files, by host.
        hosts: The hosts that the cluster had at the time, according to the archive. Some may have no ``files``.
        is_derived: Whether the files were derived from the snapshot, and from a copy of `pki` at ``address``.
    """

    address: str
    about: ArchiveMetadata
    files: Mapping[str, tuple[HostFile, ...]]
    hosts: tuple[str, ...] = ()
    is_derived: bool = False


class NoArchiveError(RefusedError):
    """A snapshot of a kubeadm cluster has no secrets archive. The operator's own copy of `pki` can replace one."""


def split_address(address: str) -> list[str]:
    """Return the locations in the address of an `Archive`."""
    return _BETWEEN_ADDRESSES.split(address)


async def open_archive(address: str, identity: Path | None, cluster: Cluster) -> Archive:
    """Read and decrypt a local or remote archive. Raises OrchestratorError.

    ``address`` may also specify a backup, as `--snapshot` does. The archive that matches that backup is then read.
    """
    parts = split_address(address)
    if len(parts) > 1:
        return combine_archives([await read_archive_at(parse_location(part), identity, cluster) for part in parts])
    location = await _locate(address, cluster)
    if not strip_backup_suffix(str(location)):
        return await read_archive_at(location, identity, cluster)
    async with open_location(location, cluster) as stored:
        moment = _moment_of_backup(str(location), await stored.read_metadata(), cluster)
    return await _find(location, moment, identity, cluster, needs_all=True)


async def find_archive(source: ReadableSnapshot, identity: Path | None, cluster: Cluster) -> Archive:
    """Open the files that the masters had at the time of the snapshot's data, from the snapshot's directory.

    A master may be missing from the result, because it may not need any files. Raises OrchestratorError if all
    masters are missing.
    """
    moment = _moment_of_backup(source.address, source.metadata, cluster)
    if source.replay:
        replayed_s = parse_timestamp(source.replay.time_utc or "") or 0
        moment = replace(moment, at_s=max(moment.at_s, replayed_s), is_replayed=True)
    return await _find(parse_location(source.address), moment, identity, cluster, needs_all=False)


async def has_archive(source: ReadableSnapshot, cluster: Cluster) -> bool:
    """Return whether ``find_archive`` has anything to choose from. Raises RefusedError if that is unknown."""
    location = parse_location(source.address)
    files, problems = await list_archive_directory(parent_of(location), cluster)
    if _own_archive_name(location) in files or parse_archive_names(files, cluster.inventory.cluster):
        return True
    if problems:
        raise RefusedError(f"whether the backup has a secrets archive: {problems[0]}")
    return False


def _own_archive_name(snapshot: Location) -> str:
    return strip_backup_suffix(posixpath.basename(str(snapshot))) + SECRETS_SUFFIX


async def _locate(address: str, cluster: Cluster) -> Location:
    requested = parse_snapshot(address)
    if isinstance(requested, LatestScheduled):
        chosen, _ = await newest_scheduled_backup(cluster)
    elif isinstance(requested, NewestInDirectory):
        chosen, _ = await newest_backup_at(requested.location, cluster.inventory.cluster, cluster)
    else:
        return requested
    if doubt := await doubt_about_writer(chosen, cluster):
        raise RefusedError(doubt, replace(suggest_retry(), replaced_value=(address, str(chosen))))
    return chosen


def _moment_of_backup(address: str, metadata: bytes, cluster: Cluster) -> SnapshotTime:
    backup = describe_stored_backup(posixpath.basename(address), 0, metadata)
    if not backup.taken_at_s:
        cluster.reporter.note(f"the time of {address} is unknown: looking for the newest secrets archive")
        return SnapshotTime(cluster.clock.time())
    return SnapshotTime(backup.taken_at_s, backup.metadata.shared_files if backup.metadata else {})


async def _find(
    snapshot: Location, moment: SnapshotTime, identity: Path | None, cluster: Cluster, *, needs_all: bool
) -> Archive:
    directory = parent_of(snapshot)
    own = _own_archive_name(snapshot)
    locations, problems = await list_archive_directory(directory, cluster)
    if problems and not locations:  # a store may allow reading, but not listing
        locations[own] = directory.child(own)
    if own in locations and not moment.is_replayed:
        return await read_archive_at(locations[own], identity, cluster)

    names = parse_archive_names(locations, cluster.inventory.cluster)
    if names:
        identity = age.require_identity(identity, f"the secrets archive in {directory}")
    best = {}
    for host in sorted({name.host for name in names}):
        candidates = [locations[name.file] for name in archives_around(names, host, moment.at_s)]
        archives, reasons = await _read_candidates(candidates, moment, identity, cluster)
        problems += reasons
        if archives:
            best[host] = max(archives, key=lambda archive: rank_fit(archive.about, moment))
    if not best:
        lack = f"{directory} has no secrets archive for this snapshot; only `backup --with-secrets` makes one"
        if not problems and cluster.inventory.distribution == "kubeadm":
            raise NoArchiveError(lack)
        raise RefusedError("\n  ".join((lack, *problems)))

    chosen, missing = _choose_set(best, moment)
    if missing:
        problems.insert(0, f"{directory} has no usable secrets archive of {join_names(missing)}")
    lacking = set(missing).difference(*(archive.files for archive in chosen))
    if needs_all and any(host.name in lacking for host in cluster.inventory.hosts_to_stop):
        raise RefusedError("\n  ".join(problems))
    for archive in chosen:
        if unchanged_since_s(archive.about) > moment.at_s:
            problems.append(f"{archive.address} may have changes from after {format_utc(moment.at_s)}")
    for problem in problems:
        cluster.reporter.note(f"warning: {problem}")
    return combine_archives(sorted(chosen, key=lambda archive: rank_fit(archive.about, moment), reverse=True))


async def list_archive_directory(directory: Location, cluster: Cluster) -> tuple[dict[str, Location], list[str]]:
    """Return the files by name, and why a directory was not read. On the masters, each has only its own archives."""
    directories = [directory]
    if isinstance(directory, HostLocation):
        directories = [replace(directory, host=host.name) for host in cluster.inventory.hosts_to_stop]
    locations = {}
    problems = []
    for place in directories:
        try:
            async with open_directory(place, cluster) as opened:
                files = await list_cluster_files(opened, cluster.inventory.cluster)
                locations.update({name: place.child(name) for name in files})
        except OrchestratorError as error:
            problems.append(error.message)
    return locations, problems


async def _read_candidates(
    locations: Sequence[Location], moment: SnapshotTime, identity: Path | None, cluster: Cluster
) -> tuple[list[Archive], list[str]]:
    """Return the usable archives, and why the others are not. One may be encrypted for a key that was replaced."""
    archives = []
    problems = []
    for location in locations:
        try:
            archive = await read_archive_at(location, identity, cluster)
        except (RefusedError, UsageError) as error:
            problems.append(error.message)
            continue
        if is_of_other_cluster(archive.about, moment):
            problems.append(f"{location} has the keys of another cluster")
        else:
            archives.append(archive)
    return archives, problems


def _choose_set(best: Mapping[str, Archive], moment: SnapshotTime) -> tuple[list[Archive], list[str]]:
    """Return the archives of the hosts that the cluster had at that moment, and those of its hosts that have none."""
    ranked = sorted(best.values(), key=lambda archive: rank_fit(archive.about, moment), reverse=True)
    hosts = next((each.about.hosts for each in ranked if isinstance(each.about, ScheduledArchiveMetadata)), ())
    missing = [host for host in hosts if host not in best]
    chosen = {host: best[host] for host in hosts if host in best}
    common = best.get(ALL_HOSTS)
    if common is ranked[0]:
        return [ranked[0], *(chosen[host] for host in chosen if host not in ranked[0].files)], missing
    if common and missing:
        return [common, *chosen.values()], missing  # a host's own archive replaces its part of the common one
    return list(chosen.values()), missing


def combine_archives(archives: Sequence[Archive]) -> Archive:
    """Merge the hosts' archives, of which the first matches the snapshot best."""
    if len({archive.about.cluster for archive in archives}) != 1:
        raise UsageError("these secrets archives are from different clusters")
    folders: dict[str, tuple[str, ...]] = {}
    shared_files: dict[str, str] = {}
    for archive in archives:
        folders |= archive.about.folders
        shared_files = archive.about.shared_files | shared_files
    about = ArchiveMetadata(
        cluster=archives[0].about.cluster,
        taken_at_utc=max(archive.about.taken_at_utc for archive in archives),
        folders=folders,
        shared_files=shared_files,
    )
    files = {host: files for archive in archives for host, files in archive.files.items()}
    if len(archives) > 1:
        files = with_equal_encryption(files)
    address = ", ".join(archive.address for archive in archives)
    return Archive(address, about, dict(sorted(files.items())), archives[0].hosts)


async def read_archive_at(location: Location, identity: Path | None, cluster: Cluster) -> Archive:
    cluster.reporter.note(f"reading {location}")
    content = bytearray()
    max_bytes = MAX_HOST_FILES_BYTES * max(1, len(cluster.inventory.hosts))  # a rehearsal may have no inventory
    async with open_location(location, cluster) as stored:
        if isinstance(location, HostLocation):
            await warn_of_sudo_log(cluster, location.host)
        async for chunk in stored.chunks():
            content += chunk
            if len(content) > max_bytes:
                raise UsageError(f"{location} is too large for an archive of `backup --with-secrets`")
    plain = b""
    try:
        plain = _decrypt_if_needed(bytes(content), str(location), identity)
        about, files = read_archive(plain)
    except NewerFormatError as error:
        raise UsageError(f"the archive {location} is {error}") from error
    except (ValueError, OSError) as error:
        if read_tar_copy(io.BytesIO(plain), str(location)):
            raise own_copy_error(location) from error
        reason = reason_for(error, "its content is damaged")
        raise RefusedError(f"{location} is not an intact archive of `backup --with-secrets`: {reason}") from error
    hosts = about.hosts if isinstance(about, ScheduledArchiveMetadata) else ()
    return Archive(_absolute_address(location), about, files, hosts)


def own_copy_error(location: Location) -> RefusedError:
    return RefusedError(
        f"{printable(str(location))} is your own copy of pki, and `put-back` needs a secrets archive\n"
        "  if the masters have lost only certificates, unpack those there yourself\n"
        "  if they are empty, `restore --with-secrets` rebuilds them from this copy and a snapshot in its directory",
        suggest_command("check", snapshot=f"{str(parent_of(location)).rstrip('/')}/"),
    )


def _decrypt_if_needed(content: bytes, name: str, identity: Path | None) -> bytes:
    if not content.startswith(age.MAGIC_PREFIXES):
        return content
    return age.decrypt_bytes(content, age.require_identity(identity, name), name)


def _absolute_address(location: Location) -> str:
    return str(Path(location.path).absolute()) if isinstance(location, LocalLocation) else str(location)
