"""Shared setup for commands that connect to hosts or read a snapshot."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.cli.complete import DEFAULT_INVENTORY
from orchestrator.cli.confirm import refuse_wrong_name
from orchestrator.errors import OrchestratorError

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.app.session.local_snapshot import ReadableSnapshot
    from orchestrator.core.inventory.inventory import Inventory
    from orchestrator.ports import Reporter


@asynccontextmanager
async def connect(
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
    """Load the inventory, connect to its hosts, and yield the cluster with a progress reporter.

    Arguments that can be checked locally are checked before the first login. If the command fails later, a list of the
    services that are down is added to its error.

    Args:
        inventory: The inventory, its path, or None for the default file.
        quiet: Whether to hide progress.
        without: Hosts that are permanently lost (`--without`). They must be in the inventory.
        gone: Lost etcd members that have no host in the inventory (`--gone`).
        confirm: The value of `--confirm`. If given, it must be the cluster's name.
        master: A host on which the command will act. If given, it must be a master.
        workers_later: Whether to postpone connecting to the workers.
        late: Masters to skip when an interrupted restore is continued (`--late`). They run the steps that they missed
            later, when the other masters already serve.
    """
    from orchestrator.adapters.config.inventory_file import load_inventory
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.session.cluster import open_cluster

    import_notes: list[str] = []
    if inventory is None or isinstance(inventory, Path):
        inventory = load_inventory(inventory or Path(DEFAULT_INVENTORY), import_notes.append)
    inventory = inventory.leave_out(without or ()).without_members(gone or ())
    refuse_wrong_name(inventory.cluster, confirm)
    if master:
        inventory.master(master)
    with make_reporter(quiet=quiet) as reporter:
        for note in import_notes:
            reporter.note(note)
        async with open_cluster(inventory, reporter, workers_later=workers_later, late=late or ()) as cluster:
            try:
                yield cluster
            except OrchestratorError as error:
                if cluster.remotes:
                    from orchestrator.app.runs.outage import record_down_components

                    await record_down_components(cluster, error)
                raise


@asynccontextmanager
async def with_optional_snapshot(
    snapshot: str | None, connection: AbstractAsyncContextManager[Cluster]
) -> AsyncIterator[tuple[Cluster, ReadableSnapshot | None]]:
    """Connect to the cluster, and yield the cluster and the snapshot. The snapshot is None if none is named."""
    if snapshot:  # the import is here so that `check` starts faster without a snapshot
        from orchestrator.app.sources.access import connect_with_snapshot

        async with connect_with_snapshot(snapshot, connection) as (cluster, source):
            yield cluster, source
    else:
        async with connection as cluster:
            yield cluster, None


def open_standalone_snapshot(
    snapshot: str, inventory: Path | None, *, quiet: bool
) -> AbstractContextManager[tuple[ReadableSnapshot, Reporter]]:
    """Open a snapshot for a command that needs no cluster. Connect only if ``snapshot`` names a path on a host."""
    from orchestrator.adapters.screen.reporters import make_reporter
    from orchestrator.app.sources.access import standalone_snapshot

    return standalone_snapshot(snapshot, connect(inventory, quiet=quiet), lambda: make_reporter(quiet=quiet))
