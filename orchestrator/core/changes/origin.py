"""Tell whether a person or a controller made a write.

A field manager is only a name that a client chooses, and some writes have none. So a write is a controller's only if
Kubernetes made it, or if the object shows that. It is a person's if a well-known tool made it. The rest is listed as
unclassified. The result depends on that one write alone, so it is the same in every part of the WAL that is read.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any

from orchestrator.core.changes.changes import ROUTINE_RESOURCES, ChangeVerb
from orchestrator.core.objects.authors import (
    Author,
    has_set_owner,
    is_control_plane,
    is_peoples_tool,
    managers_of,
    writes_status,
)
from orchestrator.core.objects.derived import USUALLY_DERIVED, presumed_source
from orchestrator.core.objects.differences import diff_for_reading, without_bookkeeping
from orchestrator.kubernetes.registry import ObjectKey

Json = Any
Object = Mapping[str, Json]

_MAINTAINED_BY_CONTROLLERS = frozenset(
    (
        *("certificatesigningrequests", "controllerrevisions", "csinodes", "csistoragecapacities", "endpoints"),
        *("endpointslices", "ipaddresses", "replicasets", "resourceslices", "volumeattachments"),
    )
)
"""Resources whose objects a controller creates and deletes, unless their field managers show otherwise."""
DISPOSABLE = _MAINTAINED_BY_CONTROLLERS | ROUTINE_RESOURCES | {"jobs", "pods", "resourceclaims"}
"""Resources whose objects their owner deletes routinely."""
_AUTOMATIC_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
_MANUAL_TAINT = "node.kubernetes.io/out-of-service"
_AUTOMATIC_API_SERVICE = "kube-aggregator.kubernetes.io/automanaged"
_CSI_SIDECARS = ("csi-attacher", "csi-provisioner", "csi-resizer")
_PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
_DISK_FIELDS = (
    "spec.capacity",
    "spec.volumeAttributesClassName",
    "metadata.finalizers",
    "metadata.annotations.volume.",
)
"""The fields of a PV in which a storage driver records what it has done to the storage."""


class AuthorKind(Enum):
    PERSON = auto()
    CONTROLLER = auto()
    UNCLASSIFIED = auto()


def find_origin(key: ObjectKey, verb: ChangeVerb, author: Author, before: Object | None, value: Object) -> AuthorKind:
    """``value`` is the written object, or else the deleted one. ``before`` is None if it is unknown."""
    if is_control_plane(author.name) or _is_automatic(key, verb, value):
        return AuthorKind.CONTROLLER
    if is_peoples_tool(author.name):
        return AuthorKind.PERSON
    if _is_upkeep(key, verb, author, before, value):
        return AuthorKind.CONTROLLER
    if any(owner.get("controller") for owner in owners_of(value)):
        # Only the writes around a deletion tell whether the owner caused it: see `ActionFinder.add`.
        is_owners = verb is not ChangeVerb.UPDATED or _is_owners_update(key, author, before, value)
        return AuthorKind.CONTROLLER if is_owners else AuthorKind.UNCLASSIFIED
    return AuthorKind.UNCLASSIFIED if author.name else AuthorKind.PERSON


def _is_owners_update(key: ObjectKey, author: Author, before: Object | None, after: Object) -> bool:
    # A status update also changes other fields if the API server prunes them. The controller did not request that.
    if has_set_owner(author.name, after) and not author.wrote_status:
        return True
    if key.resource not in DISPOSABLE:
        return False
    # Schedulers and network plugins write pods all the time. But removing a label takes a pod away from its owner.
    return before is None or metadata_texts(before, "labels").keys() <= metadata_texts(after, "labels").keys()


def _is_upkeep(key: ObjectKey, verb: ChangeVerb, author: Author, before: Object | None, after: Object) -> bool:
    """Return whether the write only records what a controller has done or seen."""
    if key.resource == "persistentvolumes" and author.name:
        return _is_by_storage_driver(verb, author, before, after)
    if verb.is_deletion or before is None:
        return False
    if key.resource == "nodes" and not author.name:  # a removal records no author
        return _without_automatic_taints(before) == _without_automatic_taints(after)
    return writes_status(author.name, after) and _changes_only(("metadata.finalizers",), before, after)


def _is_by_storage_driver(verb: ChangeVerb, author: Author, before: Object | None, volume: Object) -> bool:
    """Undoing such a write would not change the storage, but only make the PV describe it wrongly."""
    if author.name in _CSI_SIDECARS:
        return True
    is_provisioned = _PROVISIONED_BY in metadata_texts(volume, "annotations")
    if before is None:
        return is_provisioned and verb is ChangeVerb.CREATED
    return is_provisioned and _changes_only(_DISK_FIELDS, before, volume)


def _changes_only(paths: tuple[str, ...], before: Object, after: Object) -> bool:
    return all(change.path.startswith(paths) for change in diff_for_reading(content(before), content(after)))


def _is_automatic(key: ObjectKey, verb: ChangeVerb, value: Object) -> bool:
    """Return whether the cluster makes such a write by itself, although nothing in the object says so."""
    if key.resource in ROUTINE_RESOURCES or _AUTOMATIC_API_SERVICE in metadata_texts(value, "labels"):
        return True
    if key.resource in USUALLY_DERIVED and not value["metadata"]:
        return presumed_source(key) is not None
    if key.resource in _MAINTAINED_BY_CONTROLLERS:
        return all(map(is_control_plane, managers_of(value)))
    if key.resource == "persistentvolumes" and verb.is_deletion:  # its provisioner has deleted the storage
        spec = value.get("spec") or {}
        status = value.get("status") or {}
        return spec.get("persistentVolumeReclaimPolicy") == "Delete" and status.get("phase") == "Released"
    # The controller manager creates a ServiceAccount in each namespace, and one for each of its controllers.
    is_own_account = key.resource == "serviceaccounts" and (key.name == "default" or key.namespace == "kube-system")
    return is_own_account and verb is ChangeVerb.CREATED and not managers_of(value)


def _without_automatic_taints(node: Object) -> Object:
    """Drop the taints by which the node controllers mirror a node's conditions."""
    spec = node.get("spec") or {}
    taints = []
    for taint in spec.get("taints") or ():
        name = str(taint.get("key"))
        if name == _MANUAL_TAINT or not name.startswith(_AUTOMATIC_TAINTS):
            taints.append(taint)
    return {**content(node), "spec": {**spec, "taints": taints}}


def content(value: Object) -> dict[str, Json]:
    return {name: part for name, part in without_bookkeeping(value).items() if name != "status"}


def owners_of(value: Object) -> list[Object]:
    references = value["metadata"].get("ownerReferences")
    if not references:
        return []
    return [owner for owner in references if isinstance(owner, Mapping)]


def metadata_texts(value: Object, part: str) -> Mapping[str, Json]:
    texts = value["metadata"].get(part)
    return texts if texts and isinstance(texts, Mapping) else {}
