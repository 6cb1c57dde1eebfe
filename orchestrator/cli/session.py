"""The begin of a command that asks hosts: opens the cluster's connections and a reporter."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.cli.complete import HERE
from orchestrator.cli.confirm import refuse_other_name
from orchestrator.errors import OrchestratorError

if TYPE_CHECKING:
    from orchestrator.adapters.stores.spool import Spool
    from orchestrator.app.cluster import Cluster
    from orchestrator.app.located import Located
    from orchestrator.core.inventory.inventory import Inventory
    from orchestrator.core.snapshots.locations import Location
    from orchestrator.ports import Reporter


@asynccontextmanager
async def opened(
    inventory: Path | Inventory,
    *,
    quiet: bool,
    without: Collection[str] | None = None,
    gone: Collection[str] | None = None,
    confirm: str | None = None,
    master: str = "",
    workers_later: bool = False,
    late: Collection[str] | None = None,
) -> AsyncIterator[Cluster]:
    """The cluster, with a reporter, while the connections are open. What the laptop alone can refuse is refused before
    the first login: a host that the inventory does not have, a ``master`` that is not one, a ``confirm`` that is not
    the cluster's name."""
    from orchestrator.adapters.inventory_file import load_inventory
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.cluster import open_cluster

    left_out: list[str] = []
    if isinstance(inventory, Path):
        inventory = load_inventory(inventory, left_out.append)
    inventory = inventory.leave_out(without or ()).without_members(gone or ())
    refuse_other_name(inventory.cluster, confirm)
    if master:
        inventory.master(master)
    with make_reporter(quiet=quiet) as reporter:
        for sentence in left_out:
            reporter.note(sentence)
        async with open_cluster(inventory, reporter, workers_later=workers_later, late=late or ()) as cluster:
            try:
                yield cluster
            except OrchestratorError as error:
                if cluster.remotes:
                    from orchestrator.app.down import add_what_is_down

                    await add_what_is_down(cluster, error)
                raise


@asynccontextmanager
async def with_snapshot(
    snapshot: str, opening: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, Located]]:
    """The cluster of ``opened``, and a snapshot that can be read on this laptop while the connections are open."""
    from orchestrator.adapters.stores.first_bytes import refuse_missing
    from orchestrator.app.catalog import choose
    from orchestrator.app.located import database_of, under_its_name
    from orchestrator.app.snapshot_locations import located
    from orchestrator.core.snapshots.locations import Folder, Local, parse_snapshot

    wanted = parse_snapshot(snapshot)
    place = wanted.place if isinstance(wanted, Folder) else wanted
    if isinstance(place, Local) and (database := database_of(place)) != place:
        wanted = database
    if isinstance(wanted, Local):
        refuse_missing(Path(wanted.path))
    async with (
        opening as cluster,
        located(await choose(wanted, cluster), cluster.reporter, cluster) as found,
    ):
        with under_its_name(found):
            yield cluster, found


@asynccontextmanager
async def with_any_snapshot(
    snapshot: str | None, opening: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, Located | None]]:
    """The same, without a snapshot if none is named."""
    if snapshot:
        async with with_snapshot(snapshot, opening) as found:
            yield found
    else:
        async with opening as cluster:
            yield cluster, None


@contextmanager
def read_alone(snapshot: str, inventory: Path | None, *, quiet: bool) -> Iterator[tuple[Located, Reporter]]:
    """A snapshot for a command that asks no host. One that is stored elsewhere is copied first, so that reading it can
    be interrupted like reading a local file."""
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.adapters.stores.first_bytes import refuse_missing
    from orchestrator.app.checksums import verify_local_checksum
    from orchestrator.app.located import database_of, in_place, under_its_name
    from orchestrator.core.snapshots.locations import Local, OnHost, parse_location

    location = parse_location(snapshot)
    inventory = (inventory or Path(HERE)) if isinstance(location, OnHost) else None
    if isinstance(location, Local):
        location = database_of(location)
        refuse_missing(Path(location.path))
    found = in_place(location)
    with (
        nullcontext(found) if found else _brought(location, inventory, quiet=quiet) as source,
        make_reporter(quiet=quiet) as reporter,
        under_its_name(source),
    ):
        if found:
            verify_local_checksum(found.path, reporter)
        yield source, reporter


@contextmanager
def _brought(location: Location, inventory: Path | None, *, quiet: bool) -> Iterator[Located]:
    import asyncio

    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.snapshot_locations import fetch, private_spool

    async def bring(spool: Spool) -> Located:
        try:
            if inventory:
                async with opened(inventory, quiet=quiet) as cluster:
                    return await fetch(location, spool, cluster.reporter, cluster)
            with make_reporter(quiet=quiet) as reporter:
                return await fetch(location, spool, reporter)
        except asyncio.CancelledError as error:
            raise KeyboardInterrupt from error

    with private_spool() as spool:
        yield asyncio.run(bring(spool))
