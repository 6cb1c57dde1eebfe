"""The plan for recovering objects into a live cluster: the action for each object, and the order of the writes.

The rules come from "Restore Reference" in Velero's documentation and from the Kubernetes documentation of each kind.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from orchestrator.kubernetes.registry import ObjectKey

Json = Any
Values = Mapping[ObjectKey, Mapping[str, Json]]

DEFINITIONS, NAMESPACES = "customresourcedefinitions.apiextensions.k8s.io", "namespaces"
CLAIMS, VOLUMES = "persistentvolumeclaims", "persistentvolumes"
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
    IN_THE_WAY = "in the way"  # the state of the cluster prevents the recovery
    MADE_AGAIN = "made again"  # skipped, because the cluster recreates the object
    ENDED = "ended"  # skipped, because finished work such as a completed Job would run again
    EXCLUDED = "excluded"  # skipped, because objects of this resource are only recovered when they are named
    UNREADABLE = "unreadable"


WRITTEN = (RecoveryAction.CREATE, RecoveryAction.REPLACE, RecoveryAction.RECONNECT)
BEING_DELETED = "it is being deleted"


@dataclass(frozen=True, slots=True)
class Item:
    """The planned recovery of one object.

    Attributes:
        reason: An explanation of the action for the user. It never contains the object's data.
        value: The body of the request that writes the object.
        snapshot_uid: The UID that the object has in the snapshot.
        pending_owners: References, with their old UIDs, to owners that the recovery has yet to create.
        managed_fields: The managedFields to restore after the object is created.
        write_order: Among the objects of one resource, those with a lower number are written first.
        changed_fields: The paths of the fields that are written differently from the snapshot.
        is_waiting: The object can be written, but will not work until something that it needs is available.
        was_encrypted: The object was encrypted at rest in the snapshot.
    """

    key: ObjectKey
    fate: RecoveryAction
    why: str = ""
    value: Mapping[str, Json] = field(default_factory=dict, repr=False)
    uid: str = ""
    later_owners: tuple[Mapping[str, Json], ...] = ()
    managers: tuple[Mapping[str, Json], ...] = field(default=(), repr=False)
    turn: int = 0
    changed: tuple[str, ...] = ()
    is_waiting: bool = False
    was_encrypted: bool = False

    @property
    def is_secret(self) -> bool:
        """Whether the object's data must be kept out of messages."""
        return self.was_encrypted or self.key.resource == "secrets"

    def noting(self, text: str) -> Item:
        """Return the item with ``text`` appended to its ``reason``."""
        return replace(self, why=f"{self.why}; {text}" if self.why else text)


@dataclass(frozen=True, slots=True)
class Recovery:
    """The planned recovery of all selected objects.

    Attributes:
        items: One item per object, in write order.
        rejections: The API server's reason for each write that it rejected in a dry run.
        unknown_fields: For each object, the fields that are omitted because they come from a newer Kubernetes.
        missing_dependencies: Maps each missing cluster-wide object to one selected object that needs it.
        cluster_check: A warning if the snapshot may come from another cluster, otherwise empty.
        unselected_resources: The custom resources whose definition is selected, but none of whose objects are.
    """

    items: tuple[Item, ...]
    refused: Mapping[ObjectKey, str]
    unknown: Mapping[ObjectKey, tuple[str, ...]] = field(default_factory=dict)
    missing: Mapping[ObjectKey, ObjectKey] = field(default_factory=dict)
    cluster_check: str = ""
    instances: tuple[str, ...] = ()

    @property
    def written(self) -> tuple[Item, ...]:
        """The items that require a write to the cluster."""
        return tuple(item for item in self.items if item.fate in WRITTEN)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of carrying out a recovery plan.

    Attributes:
        failed: The reason for each object that could not be written.
        remarks: For each object that was written differently than planned, what the difference is.
    """

    failed: Mapping[ObjectKey, str]
    remarks: Mapping[ObjectKey, str] = field(default_factory=dict)


def in_order(items: Iterable[Item]) -> tuple[Item, ...]:
    """Return the items in write order, with one item per object.

    A volume may have two items: one because it was selected, and one because its PersistentVolumeClaim needs it. The
    item that reconnects the volume takes precedence.
    """
    reconnects_last = sorted(items, key=lambda item: item.fate is RecoveryAction.RECONNECT)
    by_key = {item.key: item for item in reconnects_last}
    return tuple(sorted(by_key.values(), key=lambda item: (stage_of(item), item.key)))


def stage_of(item: Item) -> tuple[int, int]:
    """Return the item's stage in the write order. Items in the same stage can be written concurrently."""
    return place_of(item.key)[0], item.turn


def place_of(key: ObjectKey) -> tuple[int, ObjectKey]:
    """Return a sort key that puts objects into an order in which they can be created."""
    return _RANKS.get(key.resource.partition(".")[0], _RANKS["*"]), key


def parents(keys: Iterable[ObjectKey]) -> frozenset[ObjectKey]:
    """Return the keys of the namespaces and CustomResourceDefinitions that must exist before these objects."""
    keys = tuple(keys)
    namespaces = {ObjectKey(NAMESPACES, "", key.namespace) for key in keys if key.namespace}
    return frozenset(namespaces | {ObjectKey(DEFINITIONS, "", key.resource) for key in keys if "." in key.resource})
