"""Read the objects from the database of a member that does not respond. This changes nothing."""

import asyncio
from collections.abc import Iterable
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import open_database, release_mapped_pages
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.core.hosts.history import is_older
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import format_duration, format_size
from orchestrator.errors import OrchestratorError, UsageError
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.kubernetes.outline_store import OutlineStore, index_outlines
from orchestrator.ports import HostReadError

SMALL_DATABASE_BYTES = 64 << 20
"""A database of this size downloads in seconds."""


class NoRoomForDatabaseError(ResponseError):
    """The laptop cannot store the download. The master's file may be intact."""


async def read_from_disks(
    cluster: Cluster,
    masters: Iterable[HostFacts],
    snapshot: SnapshotFacts,
    limit_s: float,
    *,
    only_if_small: bool = False,
) -> tuple[OutlineStore, str]:
    """Return the newest intact data that is newer than the snapshot, and its host. Raises ResponseError.

    Another master's file is read only if one is unusable, and within the same time limit.
    """
    try:
        async with asyncio.timeout(limit_s):
            for facts in sorted(masters, key=lambda facts: -facts.volume.data_written_s):
                if not facts.volume.database_bytes:
                    continue
                _refuse_useless_download(facts, only_if_small=only_if_small)
                if objects := await _read_database(cluster, facts, snapshot):
                    return objects, facts.host
    except TimeoutError as error:
        raise ResponseError(f"etcd's database could not be downloaded in {format_duration(limit_s)}") from error
    raise ResponseError("no member's own database is readable and newer than the snapshot")


def _refuse_useless_download(facts: HostFacts, *, only_if_small: bool) -> None:
    size_bytes = facts.volume.database_bytes
    if size_bytes <= SMALL_DATABASE_BYTES:
        return
    database = f"the database on {facts.host} ({format_size(size_bytes)})"
    if only_if_small:
        raise ResponseError(f"{database} would only delay the restore")
    if facts.member.has_quorum:  # it writes every second, and a file that has changed meanwhile is discarded
        raise ResponseError(f"{database} cannot be copied while etcd writes to it")


async def _read_database(cluster: Cluster, facts: HostFacts, snapshot: SnapshotFacts) -> OutlineStore | None:
    if facts.member.config is None or cluster.stream is None:
        return None
    size_bytes = facts.volume.database_bytes
    database = f"the database on {facts.host} ({format_size(size_bytes)})"
    cluster.reporter.note(f"reading the live objects from {database}")
    script = database_query(facts.member.config.member_path, needs_header=True)

    def show_progress(done_bytes: int) -> None:
        cluster.reporter.transfer_progress(facts.host, done_bytes, size_bytes)

    try:
        async with downloaded(cluster, facts.host, script, size_bytes, show_progress, size_bytes) as path:
            return await asyncio.to_thread(_read_newer_objects, path, snapshot)
    except UsageError as error:  # the disk may also fill up meanwhile
        problem = f"{database} does not fit on this laptop: {error.message}"
        raise NoRoomForDatabaseError(f"{problem}; set TMPDIR to a directory with room") from error
    except HostReadError, OrchestratorError:
        return None


def _read_newer_objects(path: Path, snapshot: SnapshotFacts) -> OutlineStore | None:
    reader = ContentsReader(skips_volumes=True)
    release_mapped_pages()
    database = open_database(path, reader)
    contents = reader.result()
    data = contents.with_cluster_facts(database.facts)
    if data.kube_system_uid != snapshot.kube_system_uid or is_older(data, snapshot):
        return None
    return index_outlines(database.keys, contents.prefix.encode())
