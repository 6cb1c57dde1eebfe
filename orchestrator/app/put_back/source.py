"""Open the archive that `put-back --from` means, and find an earlier one if that has the mistake already."""

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.app.put_back.choice import DamagedCluster
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import Archive, NoArchiveError, open_archive, own_copy_error
from orchestrator.app.sources.newest_archives import ArchiveShelf, join_archives, require_trusted
from orchestrator.core.backups.locations import (
    LatestScheduled,
    LocalLocation,
    NewestInDirectory,
    parent_of,
    parse_location,
    parse_snapshot,
)
from orchestrator.core.times import parse_timestamp
from orchestrator.errors import RefusedError, UsageError, suggest_command


@dataclass(frozen=True, slots=True)
class ArchiveSource:
    """``saved_s`` says when each host's files were archived. ``shelf`` has the other archives in the same place."""

    archive: Archive
    saved_s: dict[str, float]
    shelf: ArchiveShelf | None = None


async def open_source(address: str, identity: Path | None, cluster: Cluster) -> ArchiveSource:
    place = parse_snapshot(address)
    if isinstance(place, LatestScheduled | NewestInDirectory):
        shelf = await ArchiveShelf.open(place, identity, cluster)
        if shelf.locations or isinstance(place, LatestScheduled):
            return await _newest_on(shelf, address)
    archive = await _open_named(address, identity, cluster)
    return ArchiveSource(archive, dict.fromkeys(archive.files, _saved_s(archive)))


async def _newest_on(shelf: ArchiveShelf, address: str) -> ArchiveSource:
    if shelf.locations:
        age.require_identity(shelf.identity, "the secrets archive")
    newest = await shelf.newest()
    if not newest:
        lack = f"--from {address} finds no usable secrets archive; only a backup with --with-secrets has one"
        raise RefusedError("\n  ".join((lack, *shelf.problems)), suggest_command("backup status"))
    for problem in shelf.problems:
        shelf.cluster.reporter.note(f"warning: skipped: {problem}")
    archive = join_archives(newest)
    await require_trusted(list(newest.values()), archive.address, shelf.cluster)
    return ArchiveSource(archive, {host: _saved_s(own) for host, own in newest.items()}, shelf)


async def _open_named(address: str, identity: Path | None, cluster: Cluster) -> Archive:
    try:
        return await open_archive(address, identity, cluster)
    except NoArchiveError as error:
        message = f"{error.message}\n  `restore --with-secrets` can rebuild empty masters from your own copy of pki"
        raise RefusedError(message, suggest_command("check", snapshot=address)) from error
    except (RefusedError, UsageError) as error:
        if copy := read_copy(Path(address)):  # a directory, or a tar that is too large for a secrets archive
            raise own_copy_error(LocalLocation(copy.address)) from error
        raise


def _saved_s(archive: Archive) -> float:
    return parse_timestamp(archive.about.taken_at_utc) or 0


async def find_earlier(
    source: ArchiveSource, hosts: list[str], damaged: DamagedCluster, identity: Path | None
) -> Archive | None:
    """Return the newest of the earlier archives that would repair these hosts, or some of them."""
    cluster = damaged.cluster
    shelf = source.shelf
    if shelf is None:
        directory = parent_of(parse_location(source.archive.address.split(", ")[0]))
        shelf = await ArchiveShelf.open(NewestInDirectory(directory), identity, cluster)
    earlier = {}
    for host in hosts:
        async for archive in shelf.of_host(host):
            if _saved_s(archive) >= source.saved_s[host]:
                continue
            chosen = await damaged.choose_files(replace(archive, files={host: archive.files[host]}))
            if chosen[host].repairs_fault:
                earlier[host] = archive
                break
    if not earlier:
        return None
    joined = join_archives(earlier)
    await require_trusted(list(earlier.values()), joined.address, cluster)
    return joined
