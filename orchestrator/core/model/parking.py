"""How a run keeps a pod from running beside the pod that has replaced it. `core.applications.parking` explains it."""

from pydantic import Field

from orchestrator.core.model.applications import ProtectiveWrite
from orchestrator.frozen import Frozen


class ReplacementPod(Frozen):
    """A newer pod that must be gone from its host, with its mounts, before a parked pod starts.

    Attributes:
        uid: Empty if the host did not respond, so that any of its newer pods may be the replacement.
        mounts: The names that the host gives to the mounts of the volumes which both pods use.
    """

    host: str
    uid: str = ""
    mounts: tuple[str, ...] = ()


class ParkedPod(Frozen):
    """A pod that has no Node in the copy of the snapshot, and so stays Pending until the run releases it.

    Attributes:
        name: `NAMESPACE/NAME`.
        node: The Node to which the run binds it. If that Node is gone, this is empty, and the run deletes the pod
            instead, so that its controller recreates it.
    """

    name: str
    uid: str
    node: str
    rivals: tuple[ReplacementPod, ...] = ()


class Parking(Frozen):
    """Which pods are parked, and on which workers the run must stop pods itself.

    Attributes:
        grace_s: The longest grace period of a replacement pod.
        stopping: The hosts whose pods stop during the outage, each with the UIDs of the pods that are known to need
            it. Any other worker is left alone, unless a pod on it was replaced after the plan.
        revision: The live data's revision before the hosts listed their pods.
        had_quorum: Whether the cluster could still replace pods then.
        recreated: The Deployments with the strategy `Recreate`, as `NAMESPACE/NAME`.
        unplaced: The UIDs of the newer pods that must not run twice, and had no Node yet.
        pods_by_host: The first digits of the UIDs of the pods that each host had. A rollback lets those run.
        sidecars: For a rollback too: the workloads' sidecars, joined with commas, by `NAMESPACE/NAME`.
        unbound: The UIDs of the running pods that the replaced data may lack, because that data came from an earlier
            restore. A rollback stops them.
        parked_before: The pods that an earlier restore had left parked in the replaced data. In the plan of an undo,
            these are the pods that the undo cannot release.
        unscheduled: The snapshot's pods without a Node, which the scheduler may give a parked pod's resources.
        unready: The writes that remove terminated stateless pods from their Services, until they have started again.
        service_nodes: For a rollback: the Nodes that ran the newer pods of each Service.
        addresses: The writes that give pods and their endpoints the addresses that the hosts report.
        attachments: The number of live VolumeAttachments, if disks could still move after the plan.
        disk_nodes: The Nodes from which the run must detach a disk. They restart first, which registers their driver.
        nodes_since: The revision after which the run keeps the Nodes that join, if it does.
        volumes_since: The same for the PVs that are created.
        jobs_since: The revision after which the run records the work of Jobs and CronJobs, if it does.
        writable_resources: What their roles name. The run records its keys too. Empty before format 19.
    """

    pods: tuple[ParkedPod, ...] = ()
    grace_s: int = 0
    stopping: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    revision: int = 0
    had_quorum: bool = False
    recreated: tuple[str, ...] = ()
    unplaced: tuple[str, ...] = ()
    pods_by_host: dict[str, str] = Field(default_factory=dict)
    sidecars: dict[str, str] = Field(default_factory=dict)
    unbound: tuple[str, ...] = ()
    parked_before: tuple[ParkedPod, ...] = ()
    unscheduled: tuple[str, ...] = ()
    unready: tuple[ProtectiveWrite, ...] = ()
    service_nodes: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    addresses: tuple[ProtectiveWrite, ...] = ()
    attachments: int | None = None
    disk_nodes: tuple[str, ...] = ()
    nodes_since: int | None = None
    volumes_since: int | None = None
    jobs_since: int | None = None
    writable_resources: tuple[str, ...] = ()

    @property
    def has_later_writes(self) -> bool:
        watched = (self.attachments, self.nodes_since, self.volumes_since, self.jobs_since)
        return any(value is not None for value in watched)
