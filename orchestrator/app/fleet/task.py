"""What all actions of the `fleet` command share: the task, its outcome, and the search for the newest backup."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.app.sources.catalog import newest_backup_at, newest_scheduled_backup
from orchestrator.core.backups.catalog import StoredBackup, require_newest_good
from orchestrator.core.backups.locations import Location, parse_location
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.fleet import FleetAction
from orchestrator.errors import OrchestratorError
from orchestrator.frozen import Frozen

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster


class ClusterTask(Frozen):
    """An action to run on one cluster. A task contains no secrets.

    Attributes:
        inventory: The path of the cluster's inventory.
        policy: Where the cluster's backups are stored, and how new ones are taken.
        zone: Restricts where the task runs if tasks are distributed with the Dask library: only a Dask worker process
            that is labelled with this zone may take it. If empty, any such process may.
        etcd: The directory with etcd's binaries, for the `rehearse` action. If empty, the PATH is searched.
    """

    action: FleetAction
    inventory: str
    policy: BackupPolicy
    zone: str = ""
    etcd: str = ""


@dataclass(frozen=True, slots=True)
class ClusterOutcome:
    """The outcome of a fleet action on one cluster.

    Attributes:
        summary: The line to show for the cluster.
        taken_at_s: The Unix time of the backup that the action took or examined, if there is such a backup.
        error: The problem that the action found, if any.
    """

    summary: str
    taken_at_s: float | None = None
    error: OrchestratorError | None = None


FleetHandler = Callable[[Inventory, ClusterTask], ClusterOutcome]
"""A function that performs one action on one cluster."""


async def find_newest_backup(
    inventory: Inventory, policy: BackupPolicy, cluster: Cluster | None = None
) -> tuple[Location, StoredBackup]:
    """Return the location and the description of a cluster's newest backup.

    ``cluster`` is needed only if the backups are stored on the masters. Raises OrchestratorError if there is no backup
    or the newest one is incomplete.
    """
    if policy.backups:
        return await newest_backup_at(parse_location(policy.backups), inventory.cluster, pick=require_newest_good)
    assert cluster is not None
    return await newest_scheduled_backup(cluster, require_newest_good)
