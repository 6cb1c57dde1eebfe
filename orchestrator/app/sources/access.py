"""Make the snapshot that the operator names readable on the laptop while a command runs.

The ``cluster_context`` parameters take a context manager that connects to the cluster when it is entered. Imports that
only a remote snapshot needs are inside the functions, so that commands on a local file start fast.
"""

from __future__ import annotations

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

from orchestrator.adapters.stores.first_bytes import refuse_missing
from orchestrator.app.session.local_snapshot import Located, database_of, in_place, under_its_name
from orchestrator.app.sources.checksums import verify_local_checksum
from orchestrator.core.backups.locations import Folder, Local, Location, OnHost, parse_location, parse_snapshot
from orchestrator.ports import Reporter

if TYPE_CHECKING:
    from orchestrator.adapters.stores.spool import Spool
    from orchestrator.app.session.cluster import Cluster

ReporterFactory = Callable[[], AbstractContextManager[Reporter]]


@asynccontextmanager
async def with_snapshot(
    snapshot: str, cluster_context: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, Located]]:
    """Connect to the cluster, and yield it with the snapshot. A missing local file is refused before any login."""
    from orchestrator.app.sources.catalog import choose
    from orchestrator.app.sources.locations import located

    requested = parse_snapshot(snapshot)
    location = requested.place if isinstance(requested, Folder) else requested
    if isinstance(location, Local) and (database := database_of(location)) != location:
        requested = database
    if isinstance(requested, Local):
        refuse_missing(Path(requested.path))
    async with (
        cluster_context as cluster,
        located(await choose(requested, cluster), cluster.reporter, cluster) as source,
    ):
        with under_its_name(source):
            yield cluster, source


@contextmanager
def standalone_snapshot(
    snapshot: str, cluster_context: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
) -> Iterator[tuple[Located, Reporter]]:
    """Yield a snapshot and a reporter, connecting to the cluster only to copy a file from a host.

    A remote snapshot is copied first, so that reading it can be interrupted like reading a local file.
    """
    location = parse_location(snapshot)
    if isinstance(location, Local):
        location = database_of(location)
        refuse_missing(Path(location.path))
    local = in_place(location)
    with (
        nullcontext(local) if local else _temporary_copy(location, cluster_context, new_reporter) as source,
        new_reporter() as reporter,
        under_its_name(source),
    ):
        if local:
            verify_local_checksum(local.path, reporter)
        yield source, reporter


@contextmanager
def _temporary_copy(
    location: Location, cluster_context: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
) -> Iterator[Located]:
    import asyncio

    from orchestrator.app.sources.locations import fetch, private_spool

    async def copy(spool: Spool) -> Located:
        try:
            if isinstance(location, OnHost):
                async with cluster_context as cluster:
                    return await fetch(location, spool, cluster.reporter, cluster)
            with new_reporter() as reporter:
                return await fetch(location, spool, reporter)
        except asyncio.CancelledError as error:
            raise KeyboardInterrupt from error

    with private_spool() as spool:
        yield asyncio.run(copy(spool))
