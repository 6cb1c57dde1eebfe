"""The plan for recovering objects into a live cluster: the action for each object, and the order of the writes.

The rules come from "Restore Reference" in Velero's documentation and from the Kubernetes documentation of each kind.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Literal

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.kubernetes.registry import ObjectKey

if TYPE_CHECKING:  # `changes` loads this module, but does not need the merge code
    from orchestrator.core.objects.three_way import FieldRevert

Json = Any
ObjectsByKey = Mapping[ObjectKey, Mapping[str, Json]]
"""Decoded Kubernetes objects, keyed by their resource, namespace and name."""

CRDS, NAMESPACES = "customresourcedefinitions.apiextensions.k8s.io", "namespaces"
PVCS, VOLUMES = "persistentvolumeclaims", "persistentvolumes"
_RESOURCE_ORDER = """
namespaces customresourcedefinitions
storageclasses volumeattributesclasses priorityclasses runtimeclasses ingressclasses deviceclasses persistentvolumes
serviceaccounts secrets configmaps persistentvolumeclaims limitranges resourcequotas
clusterroles clusterrolebindings roles rolebindings services endpoints *
controllers replicasets deployments statefulsets daemonsets pods jobs cronjobs
apiservices mutatingwebhookconfigurations validatingwebhookconfigurations
"""
_RANKS = {name: rank for rank, name in enumerate(_RESOURCE_ORDER.split())}
"""The position of each resource in the write order. `*` stands for all resources that are not listed.

Objects that others refer to come first, and workloads come late. Webhook configurations come last, because the API
server would otherwise call the webhooks for all other objects before the webhooks' pods are running.
"""


class RecoveryAction(StrEnum):
    """What a recovery does with an object."""

    CREATE = "create"
    REPLACE = "replace"
    RECONNECT = "reconnect"  # patch a live volume to bind its PVC again, or a live object to restore its owners
    SAME = "same"  # the live object equals the snapshot's
    DIFFERS = "differs"  # the live object differs and is left unchanged
    CONFLICT = "in the way"  # the state of the cluster prevents the recovery
    RECREATED_BY_CONTROLLER = "made again"  # skipped, because the cluster recreates the object
    FINISHED = "ended"  # skipped, because finished work such as a completed Job would run again
    EXCLUDED = "excluded"  # skipped, because objects of this resource are recovered only if the user names them
    UNREADABLE = "unreadable"  # skipped, because the snapshot's object cannot be decoded or no known API serves it


WRITE_ACTIONS = (RecoveryAction.CREATE, RecoveryAction.REPLACE, RecoveryAction.RECONNECT)
BEING_DELETED_REASON = "it is being deleted"


@dataclass(frozen=True, slots=True)
class Reversal:
    """The fields that an undo changes in the live object ``base``. `Merge` explains the paths."""

    base: Mapping[str, Json] = field(repr=False)
    fields: tuple[FieldRevert, ...]
    overwrites: bool
    conflicts: tuple[str, ...] = ()
    mixtures: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RecoveryItem:
    """The planned recovery of one object.

    Attributes:
        reason: An explanation of the action for the user. It never contains the object's data.
        value: The body of the request that writes the object.
        pending_owners: References, with their old UIDs, to owners that the recovery has yet to create.
        managed_fields: The managedFields to restore after the object is created.
        write_order: Among the objects of one resource, those with a lower number are written first.
        changed_fields: The paths of the fields whose written value differs from the value in the snapshot.
        is_waiting: Whether the object can be written but will not work yet, such as a PVC whose volume is gone.
        has_lost_volume: Whether it is a PVC whose PV was deleted with its data.
        is_terminating: Whether the live object is being deleted.
        was_encrypted: Whether the object was encrypted at rest in the snapshot.
        pvc_to_bind: For a PV, the live PVC that must become Bound once the PV is written.
        volumes_to_retain: For a displaced PVC that can be bound to its old PV again, those of its two PVs whose
            reclaim policy would destroy their data. None for any other object.
        deletion_advice: If the object can be recreated once the live one is deleted, a sentence on what that costs.
        obstacle: The cause of a conflict, if a command can resolve it.
        resize: The JSON patch for a pod's resources, which follows the write of ``value``.
    """

    key: ObjectKey
    action: RecoveryAction
    reason: str = ""
    value: Mapping[str, Json] = field(default_factory=dict, repr=False)
    snapshot_uid: str = ""
    pending_owners: tuple[Mapping[str, Json], ...] = ()
    managed_fields: tuple[Mapping[str, Json], ...] = field(default=(), repr=False)
    write_order: int = 0
    changed_fields: tuple[str, ...] = ()
    is_waiting: bool = False
    has_lost_volume: bool = False
    is_terminating: bool = False
    was_encrypted: bool = False
    pvc_to_bind: ObjectKey | None = None
    volumes_to_retain: tuple[str, ...] | None = None
    deletion_advice: str = ""
    obstacle: Literal["immutable", "later-change", "doubt", "unnamed"] | None = None
    reversal: Reversal | None = None
    resize: tuple[Json, ...] = ()

    @property
    def is_blocked(self) -> bool:
        """Whether the object, or a part of it, should be recovered and cannot be."""
        return self.action in (RecoveryAction.CONFLICT, RecoveryAction.UNREADABLE) or self.obstacle is not None

    @property
    def is_secret(self) -> bool:
        """Whether the object's data must be kept out of messages."""
        return self.was_encrypted or self.key.resource == "secrets"

    def with_remark(self, text: str) -> RecoveryItem:
        return replace(self, reason=f"{self.reason}; {text}" if self.reason else text)


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """The planned recovery of all selected objects.

    Attributes:
        items: One item per object, in write order.
        rejections: The API server's reason for each write that it rejected in a dry run.
        unknown_fields: For each object, the fields that are omitted because they come from a newer Kubernetes.
        missing_dependencies: Maps each missing object to one selected object that needs it.
        cluster_check: A warning if the snapshot may come from another cluster, otherwise empty.
        unselected_resources: The custom resources for which the user selected the CustomResourceDefinition but no
            objects.
        stored: The compared objects, as the snapshot has them.
        responses: The API server's response to a GET of each compared object.
    """

    items: tuple[RecoveryItem, ...]
    rejections: Mapping[ObjectKey, str]
    unknown_fields: Mapping[ObjectKey, tuple[str, ...]] = field(default_factory=dict)
    missing_dependencies: Mapping[ObjectKey, ObjectKey] = field(default_factory=dict)
    cluster_check: str = ""
    unselected_resources: tuple[str, ...] = ()
    is_undo: bool = False
    stored: ObjectsByKey = field(default_factory=dict, repr=False)
    responses: Mapping[ObjectKey, ApiResponse] = field(default_factory=dict, repr=False)

    @property
    def has_deleted_objects(self) -> bool:
        actions = (RecoveryAction.CREATE, RecoveryAction.CONFLICT)
        return bool(self.missing_dependencies) or any(item.action in actions for item in self.items)

    @property
    def items_to_write(self) -> tuple[RecoveryItem, ...]:
        return tuple(item for item in self.items if item.action in WRITE_ACTIONS)


@dataclass(frozen=True, slots=True)
class RecoveryOutcome:
    """The result of carrying out a recovery plan.

    Attributes:
        failed: For each object that could not be written, the reason.
        remarks: For each object that was not written exactly as planned, a description of the difference.
        written: The number of objects that were written. It includes those that then failed to get their owners.
    """

    failed: Mapping[ObjectKey, str]
    remarks: Mapping[ObjectKey, str] = field(default_factory=dict)
    written: int = 0
    bound_claims: tuple[ObjectKey, ...] = ()


def sort_for_writing(items: Iterable[RecoveryItem]) -> tuple[RecoveryItem, ...]:
    """Return the items in write order, with one item per object.

    A volume may have two items: one because it was selected, and one because its PersistentVolumeClaim needs it. The
    item that reconnects the volume takes precedence.
    """
    reconnects_last = sorted(items, key=lambda item: item.action is RecoveryAction.RECONNECT)
    by_key = {item.key: item for item in reconnects_last}
    return tuple(sorted(by_key.values(), key=lambda item: (write_stage(item), item.key)))


def write_stage(item: RecoveryItem) -> tuple[int, int]:
    """Return the item's stage in the write order. Items in the same stage can be written concurrently."""
    return creation_sort_key(item.key)[0], item.write_order


def creation_sort_key(key: ObjectKey) -> tuple[int, ObjectKey]:
    """Return a sort key that puts objects into an order in which they can be created."""
    return _RANKS.get(key.resource.partition(".")[0], _RANKS["*"]), key


def prerequisite_keys(keys: Iterable[ObjectKey]) -> frozenset[ObjectKey]:
    """Return the keys of the namespaces and CustomResourceDefinitions that must exist before these objects."""
    keys = tuple(keys)
    namespaces = {ObjectKey(NAMESPACES, "", key.namespace) for key in keys if key.namespace}
    return frozenset(namespaces | {ObjectKey(CRDS, "", key.resource) for key in keys if "." in key.resource})
