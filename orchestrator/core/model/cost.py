"""The cost of a restore: the changes to the cluster since the snapshot, which the restore reverts."""

from enum import StrEnum

from orchestrator.frozen import Frozen
from orchestrator.kubernetes.registry import DEFAULT_PREFIX

MAX_SAMPLE_NAMES = 3
"""How many object names are recorded per resource and kind of change."""
# Kubernetes resources, by their names in etcd's keys.
VOLUMES, NODES, MASTER_LEASES = "persistentvolumes", "nodes", "masterleases"
ATTACHMENTS, SERVICES = "volumeattachments", "services"
EXTERNAL_RESOURCES = (VOLUMES, ATTACHMENTS, NODES, MASTER_LEASES)
"""The resources that represent something outside etcd, such as a disk or a machine."""
MAX_EXTERNAL_NAMES = 20
"""How many object names are recorded for the EXTERNAL_RESOURCES."""


class ChangeKind(StrEnum):
    CREATED = "created"  # the restore deletes the object
    CHANGED = "changed"  # the restore reverts the object to its old content
    DELETED = "deleted"  # the restore recreates the object


class Changes(Frozen):
    """The number of changed objects of one resource, and the first few names as `NAMESPACE/NAME`, in key order."""

    total: int = 0
    names: tuple[str, ...] = ()


class ResourceCost(Frozen):
    """The changes to the objects of one Kubernetes resource since the snapshot.

    ``namespace`` is empty for cluster-scoped objects and for cluster-wide totals.
    """

    resource: str
    namespace: str = ""
    created: Changes = Changes()
    changed: Changes = Changes()
    deleted: Changes = Changes()

    def changes(self, change: ChangeKind) -> Changes:
        return {ChangeKind.CREATED: self.created, ChangeKind.CHANGED: self.changed, ChangeKind.DELETED: self.deleted}[
            change
        ]


class ResourceCount(Frozen):
    """The number of objects of a resource in the snapshot and in the live cluster. ``live`` is None if unknown."""

    resource: str
    snapshot: int
    live: int | None


class Cost(Frozen):
    """The cost of a restore. It is stored in the plan, so it has only totals and a few names per resource.

    Attributes:
        compared_with: The master whose etcd member was compared with the snapshot, or empty if no keys were compared.
        live_revision: The revision of the live cluster at the time of the comparison.
        live_keys: The number of keys in the live cluster at that revision.
        one_history: Whether the live cluster descends from the snapshot. If not, the changed objects are unknown.
        reason: If no keys were compared, the reason.
        resources: The changes that the restore undoes, by Kubernetes resource.
        kept: The number of further changes, which the edited copy of the snapshot keeps or corrects.
        cloud: The changes on which controllers act in the cloud. Its Services are those with a load balancer.
        cloud_unknown: The resources for which such changes are possible, but unknown.
        prefix: The etcd key prefix of the Kubernetes objects.
        counts: The object counts of every resource in the snapshot or in the live cluster.
        returning_volumes: The PersistentVolumes that were deleted after the snapshot, and that the restore therefore
            recreates. Each is given as `NAME (DRIVER HANDLE)`.
        snapshot_clock_utc: The time of the newest lease renewal in the snapshot, which shows when it was taken.
        lost_s: The length of the period whose changes are lost. It runs from ``snapshot_clock_utc`` to the time of
            planning, or to etcd's last write if no member responds.
    """

    compared_with: str = ""
    live_revision: int = 0
    live_keys: int = 0
    one_history: bool = True
    reason: str = ""
    resources: tuple[ResourceCost, ...] = ()
    kept: int = 0
    cloud: tuple[ResourceCost, ...] = ()
    cloud_unknown: tuple[str, ...] = ()
    prefix: str = DEFAULT_PREFIX.decode()
    counts: tuple[ResourceCount, ...] = ()
    returning_volumes: tuple[str, ...] = ()
    snapshot_clock_utc: str | None = None
    lost_s: int | None = None

    def total(self, change: ChangeKind) -> int:
        return sum(resource.changes(change).total for resource in self.resources)

    def changes(self, resource: str, change: ChangeKind) -> Changes:
        return next((row.changes(change) for row in self.resources if row.resource == resource), Changes())
