"""What all actions of `fleet` share: the task, what it finds, and the backup that it is about."""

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
    """What to do with one cluster. ``etcd`` is the folder of etcd's programs for a rehearsal; empty for the PATH.
    ``zone`` is what a worker on another machine must have. Nothing in a task is secret."""

    action: FleetAction
    inventory: str
    policy: BackupPolicy
    zone: str = ""
    etcd: str = ""


@dataclass(frozen=True, slots=True)
class Found:
    """What to tell of a cluster. ``taken_at_s`` is the time of its backup, ``error`` what is wrong."""

    what: str
    taken_at_s: float | None = None
    error: OrchestratorError | None = None


Action = Callable[[Inventory, ClusterTask], Found]


async def newest(
    inventory: Inventory, policy: BackupPolicy, cluster: Cluster | None = None
) -> tuple[Location, StoredBackup]:
    """The newest backup of a cluster; ``cluster`` is for one that a master has. Raises OrchestratorError, also if it is
    incomplete."""
    if policy.backups:
        return await newest_at(parse_location(policy.backups), inventory.cluster, pick=strict_newest_of)
    assert cluster is not None
    return await latest_scheduled(cluster, strict_newest_of)
