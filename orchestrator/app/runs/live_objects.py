"""Read the objects from the database of a member that does not respond. This changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.core.hosts.history import is_older
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import format_duration, format_size
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.kubernetes.outline_store import OutlineStore, index_outlines
from orchestrator.ports import HostReadError


async def read_from_disks(
    cluster: Cluster,
    masters: Iterable[HostFacts],
    snapshot: SnapshotFacts,
    limit_s: float,
    max_bytes: int | None = None,
) -> tuple[OutlineStore, str]:
    """Return the newest intact data that is newer than the snapshot, and its host. Raises ResponseError.

    Another master's file is read only if one is unusable, and within the same time limit.
    """
    try:
        async with asyncio.timeout(limit_s):
            for facts in sorted(masters, key=lambda facts: -facts.volume.data_written_s):
                size_bytes = facts.volume.database_bytes
                if max_bytes and size_bytes > max_bytes:
                    size = format_size(size_bytes)
                    raise ResponseError(f"the database on {facts.host} ({size}) would only delay the restore")
                if size_bytes and (objects := await _read_database(cluster, facts, snapshot)):
                    return objects, facts.host
    except TimeoutError as error:
        raise ResponseError(f"etcd's database could not be downloaded in {format_duration(limit_s)}") from error
    raise ResponseError("no member's own database is readable and newer than the snapshot")


async def _read_database(cluster: Cluster, facts: HostFacts, snapshot: SnapshotFacts) -> OutlineStore | None:
    if facts.member.config is None or cluster.stream is None:
        return None
    size_bytes = facts.volume.database_bytes
    cluster.reporter.note(f"reading the live objects from the database on {facts.host} ({format_size(size_bytes)})")
    script = database_query(facts.member.config.member_path)
    reader = ContentsReader()

    def show_progress(done_bytes: int) -> None:
        cluster.reporter.transfer_progress(facts.host, done_bytes, size_bytes)

    try:
        async with downloaded(cluster, facts.host, script, size_bytes, show_progress) as path:
            database = await asyncio.to_thread(open_snapshot, path, reader, allow_unhashed=True)
    except (HostReadError, OrchestratorError):
        return None
    contents = reader.result()
    data = database.facts.model_copy(update=contents.cluster_facts)
    if data.kube_system_uid != snapshot.kube_system_uid or is_older(data, snapshot):
        return None
    return index_outlines(database.keys, contents.prefix.encode())
