"""Compare an archive's files with those on the hosts, for `put-back` and for `restore --with-secrets`."""

import asyncio
import hashlib
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from orchestrator.adapters.stores.archive import write_host_archive
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.archives import Archive
from orchestrator.core.backups.catalog import FileFingerprint
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_changes import (
    FileState,
    HostPaths,
    compare_with_host,
    find_directory_conflict,
    find_foreign_file,
    parse_host_paths,
    paths_to_write,
)
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.plans.put_back import HostFileSet, control_plane_units
from orchestrator.core.plans.steps import query_script
from orchestrator.core.text import printable
from orchestrator.distros.rebuild.unit_file import read_unit
from orchestrator.errors import RefusedError, suggest_command


@dataclass(frozen=True, slots=True)
class ComparedHost:
    """A host, its archived files, and what it has at their paths. ``programs`` are those that its units start."""

    host: Host
    files: tuple[HostFile, ...]
    found: HostPaths
    units: tuple[str, ...]
    programs: tuple[str, ...]

    @property
    def states(self) -> dict[str, FileState]:
        return compare_with_host(self.files, self.found)

    def change(self, issued: Iterable[str] = ()) -> HostFileSet:
        content = write_host_archive(self.files)
        bundle = FileFingerprint(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest())
        paths = tuple(sorted({*paths_to_write(self.states), *issued}))
        return HostFileSet(bundle, paths, self.units, any(file.label for file in self.files))

    def obstacles(self) -> Iterator[str]:
        name = self.host.name
        if path := find_directory_conflict(self.files, self.found):
            yield f"{name}: {path} is a directory in the archive, but not on this host: move it away"
        lacking = [*self.found.missing_owners, *(path for path in self.programs if path not in self.found.existing)]
        if lacking:
            yield f"{name} has no {printable(' and no '.join(lacking))}: install the packages first"


def require_own_archive(cluster: Cluster, archive: Archive) -> None:
    name = cluster.inventory.cluster
    if archive.about.cluster != name:
        raise RefusedError(f"{archive.address} belongs to cluster {archive.about.cluster}, not to {name}")


async def compare_hosts(
    cluster: Cluster,
    archive: Archive,
    files: Mapping[str, tuple[HostFile, ...]],
    faulty: Mapping[str, Collection[str]] | None = None,
) -> list[ComparedHost]:
    """Compare the hosts that have ``files``. Raises RefusedError if one belongs to another cluster.

    ``faulty`` has each host's broken files, which say nothing about its cluster.
    """
    hosts = [host for host in cluster.inventory.hosts_to_stop if host.name in files]
    compared = await asyncio.gather(*(_compare(cluster, host, files[host.name]) for host in hosts))
    reasons = []
    for comparison in compared:
        broken = (faulty or {}).get(comparison.host.name, ())
        path = find_foreign_file(archive.about, comparison.found, broken)
        if path:
            reasons.append(
                f"{comparison.host.name} belongs to another cluster: its {path} is not in {archive.address}; if that "
                "cluster is no longer needed, move the file away"
            )
    refuse_all(reasons)
    return compared


def refuse_all(reasons: Iterable[str]) -> None:
    """Raise one RefusedError for all hosts, so that the operator need not try again for each."""
    if lines := list(reasons):
        raise RefusedError("\n  ".join(lines))


async def _compare(cluster: Cluster, host: Host, files: tuple[HostFile, ...]) -> ComparedHost:
    tree = FileTree(files)
    units = control_plane_units(cluster.distro, host)
    services = [read_unit(tree, f"{host.paths.units}/{unit}") for unit in units]
    started = (path for service in services for path in service["ExecStart"][:1])
    absolute = (path for path in started if path.startswith("/"))
    programs = tuple(path for path in absolute if path not in tree)
    users = {file.user for file in files}.union(*(service["User"] for service in services))
    values: ScriptValues = {
        "users": " ".join(sorted(users)),
        "groups": " ".join(sorted({file.group for file in files})),
        "paths": (*(file.path for file in files), *programs),
    }
    output = await cluster.query(host.name, query_script("observe/files.sh", values))
    if output.exit_code != 0:
        raise RefusedError(f"{host.name}: cannot compare its files: {output.reason}", suggest_command("check"))
    return ComparedHost(host, files, parse_host_paths(output.text), units, programs)
