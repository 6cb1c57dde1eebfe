"""What becomes of each object that is recovered into a live cluster, and in which order.

Source of the rules: Velero's documentation, "Restore Reference"; Kubernetes' documentation of each kind.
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
_WORDS = """
namespaces customresourcedefinitions
storageclasses volumeattributesclasses priorityclasses runtimeclasses ingressclasses deviceclasses persistentvolumes
serviceaccounts secrets configmaps persistentvolumeclaims limitranges resourcequotas
clusterroles clusterrolebindings roles rolebindings services endpoints *
controllers replicasets deployments statefulsets daemonsets pods jobs cronjobs
apiservices mutatingwebhookconfigurations validatingwebhookconfigurations
"""
_RANKS = {name: rank for rank, name in enumerate(_WORDS.split())}
"""The order: what others refer to comes first, what runs containers late. Webhooks come last: they would be asked about
all others before they run. `*` is everything else."""


class RecoveryAction(StrEnum):
    """What becomes of an object."""

    CREATE = "create"
    REPLACE = "replace"
    RECONNECT = "reconnect"  # a volume that waits for its deleted claim, or an object that has lost its owner
    SAME = "same"
    DIFFERS = "differs"
    IN_THE_WAY = "in the way"
    MADE_AGAIN = "made again"
    ENDED = "ended"  # finished work
    EXCLUDED = "excluded"  # of a resource that is recovered only by name
    UNREADABLE = "unreadable"


WRITTEN = (RecoveryAction.CREATE, RecoveryAction.REPLACE, RecoveryAction.RECONNECT)
BEING_DELETED = "it is being deleted"


@dataclass(frozen=True, slots=True)
class Item:
    """One object and its fate. ``why`` says more, never a value. ``value`` is what is written."""

    key: ObjectKey
    fate: RecoveryAction
    why: str = ""
    value: Mapping[str, Json] = field(default_factory=dict, repr=False)
    uid: str = ""  # in the snapshot
    later_owners: tuple[Mapping[str, Json], ...] = ()  # references, by old UID, to owners that are recovered, too
    managers: tuple[Mapping[str, Json], ...] = field(default=(), repr=False)  # managedFields to put back
    turn: int = 0  # within its resource, a lower turn is written first
    changed: tuple[str, ...] = ()  # fields that differ from the snapshot's
    is_waiting: bool = False  # it can be written, but will not work
    was_encrypted: bool = False

    @property
    def is_secret(self) -> bool:
        return self.was_encrypted or self.key.resource == "secrets"

    def noting(self, text: str) -> Item:
        """Return the item with one more remark."""
        return replace(self, why=f"{self.why}; {text}" if self.why else text)


@dataclass(frozen=True, slots=True)
class Recovery:
    """What happens to each object, in order."""

    items: tuple[Item, ...]
    refused: Mapping[ObjectKey, str]  # writes that the API server would refuse, and why
    unknown: Mapping[ObjectKey, tuple[str, ...]] = field(default_factory=dict)  # fields of a newer Kubernetes, left out
    missing: Mapping[ObjectKey, ObjectKey] = field(
        default_factory=dict
    )  # cluster-wide objects, and one that needs each
    cluster_check: str = ""  # why this may not be the snapshot's cluster
    instances: tuple[str, ...] = ()  # custom resources whose definition is chosen without their objects

    @property
    def written(self) -> tuple[Item, ...]:
        """The objects to write."""
        return tuple(it for it in self.items if it.fate in WRITTEN)


@dataclass(frozen=True, slots=True)
class Outcome:
    """Why objects were not written, and how others differ from the plan."""

    failed: Mapping[ObjectKey, str]
    remarks: Mapping[ObjectKey, str] = field(default_factory=dict)


def in_order(items: Iterable[Item]) -> tuple[Item, ...]:
    """The items in the order in which they are written, one for each object. A volume may be wanted itself and by its
    claim: then it must be reconnected."""
    each = {it.key: it for it in sorted(items, key=lambda it: it.fate is RecoveryAction.RECONNECT)}.values()
    return tuple(sorted(each, key=lambda it: (stage_of(it), it.key)))


def stage_of(item: Item) -> tuple[int, int]:
    """Return the item's position in the order. Items of one stage can be written at the same time."""
    return place_of(item.key)[0], item.turn


def place_of(key: ObjectKey) -> tuple[int, ObjectKey]:
    """Sorts objects into the order in which they can be created."""
    return _RANKS.get(key.resource.partition(".")[0], _RANKS["*"]), key


def parents(keys: Iterable[ObjectKey]) -> frozenset[ObjectKey]:
    """What must be there first: the namespaces of these objects, and the definitions of custom kinds."""
    keys = tuple(keys)
    namespaces = {ObjectKey(NAMESPACES, "", it.namespace) for it in keys if it.namespace}
    return frozenset(namespaces | {ObjectKey(DEFINITIONS, "", it.resource) for it in keys if "." in it.resource})
