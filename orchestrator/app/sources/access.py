"""Make the snapshot that the operator names readable on this laptop while a command runs.

``opening`` is the cluster's connection context, not yet entered. Imports that only a remote snapshot needs are inside
the functions, so that commands on a local file start fast.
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
    snapshot: str, opening: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, Located]]:
    """Connect to the cluster, and yield it with the snapshot. A missing local file is refused before any login."""
    from orchestrator.app.sources.catalog import choose
    from orchestrator.app.sources.locations import located

    wanted = parse_snapshot(snapshot)
    location = wanted.place if isinstance(wanted, Folder) else wanted
    if isinstance(location, Local) and (database := database_of(location)) != location:
        wanted = database
    if isinstance(wanted, Local):
        refuse_missing(Path(wanted.path))
    async with opening as cluster, located(await choose(wanted, cluster), cluster.reporter, cluster) as source:
        with under_its_name(source):
            yield cluster, source


@contextmanager
def standalone_snapshot(
    snapshot: str, opening: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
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
        nullcontext(local) if local else _temporary_copy(location, opening, new_reporter) as source,
        new_reporter() as reporter,
        under_its_name(source),
    ):
        if local:
            verify_local_checksum(local.path, reporter)
        yield source, reporter


@contextmanager
def _temporary_copy(
    location: Location, opening: AbstractAsyncContextManager[Cluster], new_reporter: ReporterFactory
) -> Iterator[Located]:
    import asyncio

    from orchestrator.app.sources.locations import fetch, private_spool

    async def copy(spool: Spool) -> Located:
        try:
            if isinstance(location, OnHost):
                async with opening as cluster:
                    return await fetch(location, spool, cluster.reporter, cluster)
            with new_reporter() as reporter:
                return await fetch(location, spool, reporter)
        except asyncio.CancelledError as error:
            raise KeyboardInterrupt from error

    with private_spool() as spool:
        yield asyncio.run(copy(spool))
