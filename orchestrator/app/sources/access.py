"""Make the snapshot that the operator names readable on the laptop while a command runs.

The ``cluster_context`` parameters take a context manager that connects to the cluster when it is entered. Imports that
only a remote snapshot needs are inside the functions, so that commands on a local file start fast.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
    nullcontext,
)
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.stores.file_type import require_snapshot_file
from orchestrator.app.session.local_snapshot import (
    ReadableSnapshot,
    errors_with_original_name,
    readable_in_place,
    resolve_database_file,
)
from orchestrator.app.sources.checksums import verify_local_checksum
from orchestrator.core.backups.locations import (
    HostLocation,
    LocalLocation,
    Location,
    NewestInDirectory,
    parse_location,
    parse_snapshot,
)
from orchestrator.ports import Reporter

if TYPE_CHECKING:
    from orchestrator.adapters.stores.spool import Spool
    from orchestrator.app.session.cluster import Cluster

ReporterFactory = Callable[[], AbstractContextManager[Reporter]]
"""A function that creates the context in which progress is shown."""


@asynccontextmanager
async def connect_with_snapshot(
    snapshot: str, cluster_context: AbstractAsyncContextManager[Cluster], before_s: float = math.inf
) -> AsyncIterator[tuple[Cluster, ReadableSnapshot]]:
    """Connect, and yield the cluster and the snapshot. A missing local file is refused before any login.

    Among several backups, one from before the time ``before_s`` is chosen.
    """
    from orchestrator.app.sources.catalog import resolve_snapshot_location
    from orchestrator.app.sources.locations import readable_snapshot

    requested = parse_snapshot(snapshot)
    location = requested.location if isinstance(requested, NewestInDirectory) else requested
    if isinstance(location, LocalLocation) and (database := resolve_database_file(location)) != location:
        requested = database
    if isinstance(requested, LocalLocation):
        require_snapshot_file(Path(requested.path))
    async with (
        cluster_context as cluster,
        readable_snapshot(
            await resolve_snapshot_location(requested, cluster, before_s), cluster.reporter, cluster
        ) as source,
    ):
        with errors_with_original_name(source):
            yield cluster, source


@contextmanager
def standalone_snapshot(
    snapshot: str, cluster_context: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
) -> Iterator[tuple[ReadableSnapshot, Reporter]]:
    """Yield a snapshot and a progress reporter. This connects to the cluster only if the file is on one of its hosts.

    A remote snapshot is copied before it is yielded, so that Ctrl-C interrupts the caller just as for a local file.
    """
    location = parse_location(snapshot)
    if isinstance(location, LocalLocation):
        location = resolve_database_file(location)
        require_snapshot_file(Path(location.path))
    local = readable_in_place(location)
    with (
        nullcontext(local) if local else _temporary_copy(location, cluster_context, new_reporter) as source,
        new_reporter() as reporter,
        errors_with_original_name(source),
    ):
        if local:
            verify_local_checksum(local.path, reporter)
        yield source, reporter


@contextmanager
def _temporary_copy(
    location: Location, cluster_context: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
) -> Iterator[ReadableSnapshot]:
    import asyncio

    from orchestrator.app.sources.locations import fetch_snapshot, private_spool

    async def copy(spool: Spool) -> ReadableSnapshot:
        try:
            if isinstance(location, HostLocation):
                async with cluster_context as cluster:
                    return await fetch_snapshot(location, spool, cluster.reporter, cluster)
            with new_reporter() as reporter:
                return await fetch_snapshot(location, spool, reporter)
        except asyncio.CancelledError as error:
            raise KeyboardInterrupt from error

    with private_spool() as spool:
        yield asyncio.run(copy(spool))
