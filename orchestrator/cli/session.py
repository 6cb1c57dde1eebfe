"""The begin of a command that asks hosts: opens the cluster's connections and a reporter."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.cli.complete import HERE
from orchestrator.cli.confirm import refuse_other_name
from orchestrator.errors import OrchestratorError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.app.session.local_snapshot import Located
    from orchestrator.core.inventory.inventory import Inventory
    from orchestrator.ports import Reporter


@asynccontextmanager
async def opened(
    inventory: Path | Inventory | None,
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
    from orchestrator.adapters.config.inventory_file import load_inventory
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.session.cluster import open_cluster

    left_out: list[str] = []
    if inventory is None or isinstance(inventory, Path):
        inventory = load_inventory(inventory or Path(HERE), left_out.append)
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
                    from orchestrator.app.runs.outage import add_what_is_down

                    await add_what_is_down(cluster, error)
                raise


@asynccontextmanager
async def with_any_snapshot(
    snapshot: str | None, opening: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, Located | None]]:
    """Connect to the cluster, and yield it with the snapshot, or with None if no snapshot is named."""
    if snapshot:  # without a snapshot, `check` starts faster by not importing the readers
        from orchestrator.app.sources.access import with_snapshot

        async with with_snapshot(snapshot, opening) as (cluster, source):
            yield cluster, source
    else:
        async with opening as cluster:
            yield cluster, None


def read_alone(
    snapshot: str, inventory: Path | None, *, quiet: bool
) -> AbstractContextManager[tuple[Located, Reporter]]:
    """Open a snapshot for a command that connects to the cluster only if the file is on a host."""
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.sources.access import standalone_snapshot

    return standalone_snapshot(snapshot, opened(inventory, quiet=quiet), lambda: make_reporter(quiet=quiet))
