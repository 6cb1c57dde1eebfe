"""What all actions of the `fleet` command share: the task, its outcome, and the search for the newest backup."""

from dataclasses import dataclass

from pydantic import Field

from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import newest_backup_at, newest_scheduled_backup
from orchestrator.core.backups.catalog import StoredBackup, require_newest_good
from orchestrator.core.backups.locations import Location, parse_location
from orchestrator.core.backups.plaintext import Plaintext
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.fleet import ClusterVerdict, FleetAction
from orchestrator.errors import OrchestratorError
from orchestrator.frozen import Frozen


class ClusterTask(Frozen):
    """An action to run on one cluster. A task contains no secrets.

    Attributes:
        inventory: The path of the cluster's inventory.
        policy: Where the cluster's backups are stored, and how new ones are taken.
        zone: Restricts where the task runs if tasks are distributed with the Dask library: only a Dask worker process
            that is labelled with this zone may take it. If empty, any such process may.
        etcd: The directory with etcd's binaries, for the `rehearse` action. If empty, the PATH is searched.
        identity: The path of `--identity`. Like ``host_timeout``, it is not sent to other machines.
        namesakes: The zone of each inventory with this name and these `backups`, in the fleet file's order.
    """

    action: FleetAction
    inventory: str
    policy: BackupPolicy
    zone: str = ""
    etcd: str = ""
    identity: str = ""
    host_timeout: str = ""
    require_healthy: bool = False
    plaintext: Plaintext = Plaintext.REFUSED
    namesakes: dict[str, str] = Field(default_factory=dict)

    @property
    def turn(self) -> tuple[int, int]:
        paths = list(self.namesakes) or [self.inventory]
        return paths.index(self.inventory), len(paths)

    def session(self, inventory: Inventory) -> Session:
        return Session(declared=inventory, host_timeout=self.host_timeout, quiet=True)


@dataclass(frozen=True, slots=True)
class ClusterOutcome:
    """The outcome of a fleet action on one cluster.

    Attributes:
        summary: The line to show for the cluster.
        taken_at_s: The Unix time of the backup that the action took or examined, if there is such a backup.
        error: The problem that the action found, if any.
        verdict: The verdict if there is no error.
        backup: The backup that the action examined.
    """

    summary: str
    taken_at_s: float | None = None
    error: OrchestratorError | None = None
    verdict: ClusterVerdict = ClusterVerdict.GOOD
    backup: Location | None = None


async def find_newest_backup(policy: BackupPolicy, session: Session) -> tuple[Location, StoredBackup]:
    """Return the newest backup. Raises OrchestratorError if there is no backup, or the newest one is incomplete."""
    if policy.backups:
        name = session.inventory.cluster
        return await newest_backup_at(parse_location(policy.backups), name, pick=require_newest_good)
    return await newest_scheduled_backup(await session.cluster(), require_newest_good)
