"""What all fleet actions share: the task, its outcome, and the search for a cluster's newest backup."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.app.sources.catalog import latest_scheduled, newest_at
from orchestrator.core.backups.catalog import StoredBackup
from orchestrator.core.backups.locations import Location, parse_location
from orchestrator.core.backups.metadata_check import strict_newest_of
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
        zone: The zone that a Dask worker must belong to in order to run the task.
        etcd: The directory with etcd's binaries, for a rehearsal. If it is empty, they are looked up in the PATH.
    """

    action: FleetAction
    inventory: str
    policy: BackupPolicy
    zone: str = ""
    etcd: str = ""


@dataclass(frozen=True, slots=True)
class Found:
    """The outcome of a fleet action on one cluster.

    Attributes:
        summary: The line to show for the cluster.
        taken_at_s: When the backup that the action concerns was taken, if there is one.
        error: The problem that the action found, if any.
    """

    what: str
    taken_at_s: float | None = None
    error: OrchestratorError | None = None


Action = Callable[[Inventory, ClusterTask], Found]


async def newest(
    inventory: Inventory, policy: BackupPolicy, cluster: Cluster | None = None
) -> tuple[Location, StoredBackup]:
    """Return the location and the description of a cluster's newest backup.

    ``cluster`` is needed only if the backups are stored on the masters. Raises OrchestratorError if there is no backup
    or the newest one is incomplete.
    """
    if policy.backups:
        return await newest_at(parse_location(policy.backups), inventory.cluster, pick=strict_newest_of)
    assert cluster is not None
    return await latest_scheduled(cluster, strict_newest_of)
