"""Make a temporary local snapshot of the moment that `--at` names, for a command to read."""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
    suppress,
)
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.stores.spool import Spool, cannot_write_error, create_private_file
from orchestrator.app.replay.snapshot import ReplayRequest, replay_snapshot
from orchestrator.app.session.local_snapshot import ReadableSnapshot, errors_with_original_name, resolve_database_file
from orchestrator.app.sources.access import ReporterFactory, connect_with_snapshot
from orchestrator.app.sources.locations import private_spool, readable_snapshot
from orchestrator.core.backups.locations import (
    LocalLocation,
    ObjectStoreLocation,
    SftpLocation,
    parse_snapshot,
)
from orchestrator.errors import RefusedError
from orchestrator.ports import Reporter

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


@asynccontextmanager
async def connect_with_replay(
    base: str, request: ReplayRequest, cluster_context: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, ReadableSnapshot]]:
    """Connect to the cluster, and yield it with the replayed snapshot."""
    async with connect_with_snapshot(base, cluster_context, request.latest_base_s) as (cluster, source):
        with private_spool() as spool:
            replayed = await _replay_chosen_base(base, source, request, spool, cluster)
            with errors_with_original_name(replayed):
                yield cluster, replayed


async def _replay_chosen_base(
    base: str, source: ReadableSnapshot, request: ReplayRequest, spool: Spool, cluster: Cluster
) -> ReadableSnapshot:
    """Replay the WAL onto ``source``, the backup that the argument ``base`` selected.

    A refusal suggests another `--at`, for which `latest` could select a different backup. The suggested command
    therefore names the backup's file.
    """
    try:
        return await replay_snapshot(source, request, spool, cluster.reporter, cluster)
    except RefusedError as error:
        if error.next_step:
            error.next_step = replace(error.next_step, replaced_value=(base, source.address))
        raise


def standalone_replay(
    base: str,
    request: ReplayRequest,
    cluster_context: AbstractAsyncContextManager[Cluster],
    new_reporter: ReporterFactory,
    *,
    always_connect: bool = False,
) -> AbstractContextManager[tuple[ReadableSnapshot, Reporter]]:
    """Return a context with the replayed snapshot and a reporter, for a command that needs no connection afterwards.

    The cluster is contacted only if it has the base snapshot or the WAL, or if ``always_connect`` is set.
    """
    location = parse_snapshot(base)

    async def make(spool: Spool) -> ReadableSnapshot:
        needs_no_host = request.wal_directories and isinstance(
            location, LocalLocation | SftpLocation | ObjectStoreLocation
        )
        if always_connect or not needs_no_host:
            async with connect_with_snapshot(base, cluster_context, request.latest_base_s) as (cluster, source):
                return await _replay_chosen_base(base, source, request, spool, cluster)
        assert isinstance(location, LocalLocation | SftpLocation | ObjectStoreLocation)
        file = resolve_database_file(location) if isinstance(location, LocalLocation) else location
        with new_reporter() as reporter:
            async with readable_snapshot(file, reporter) as source:
                with errors_with_original_name(source):
                    return await replay_snapshot(source, request, spool, reporter, None)

    return temporary_snapshot(make, new_reporter)


@contextmanager
def temporary_snapshot(
    make: Callable[[Spool], Awaitable[ReadableSnapshot]], new_reporter: ReporterFactory
) -> Iterator[tuple[ReadableSnapshot, Reporter]]:
    """Run ``make`` in a private spool, and yield its snapshot and a reporter. This is for synchronous commands."""

    async def run(spool: Spool) -> ReadableSnapshot:
        try:
            return await make(spool)
        except asyncio.CancelledError as error:
            raise KeyboardInterrupt from error

    with private_spool() as spool:
        snapshot = asyncio.run(run(spool))
        with new_reporter() as reporter, errors_with_original_name(snapshot):
            yield snapshot, reporter


def save_snapshot(snapshot: ReadableSnapshot, path: Path) -> None:
    """Copy a snapshot to a private file, which appears only when it is complete. Raises UsageError."""
    part = path.with_name(f"{path.name}.part")
    try:
        with snapshot.path.open("rb") as source, create_private_file(part) as file:
            shutil.copyfileobj(source, file, 1 << 20)
            file.flush()
            os.fsync(file.fileno())
        part.rename(path)
    except OSError as error:
        raise cannot_write_error(path, error) from error
    finally:
        with suppress(OSError):
            part.unlink()
