"""What becomes of each object that is recovered from a snapshot into a live cluster, and in which order. Pure.

An object is created as its author wrote it (`core.snapshots.objects`). One that exists is compared in the same form.
Source of the rules: Velero's documentation, "Restore Reference"; Kubernetes' documentation of each kind.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import APPLY_PATCH, MERGE_PATCH, Answer, Request
from orchestrator.core.snapshots.differences import differences
from orchestrator.core.snapshots.objects import LAST_APPLIED, for_apply
from orchestrator.etcd.api_groups import served_as
from orchestrator.etcd.registry import ObjectKey

Json = Any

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


class Fate(StrEnum):
    """What becomes of an object."""

    CREATE = "create"
    REPLACE = "replace"
    RECONNECT = "reconnect"  # a volume that waits for its deleted claim
    SAME = "same"
    DIFFERS = "differs"
    IN_THE_WAY = "in the way"
    MADE_AGAIN = "made again"
    ENDED = "ended"  # a Job or a Pod that has run
    UNREADABLE = "unreadable"


WRITTEN = (Fate.CREATE, Fate.REPLACE, Fate.RECONNECT)
BEING_DELETED = "it is being deleted"


@dataclass(frozen=True, slots=True)
class Item:
    """One object and its fate. ``why`` says more, never a value. ``value`` is what is written."""

    key: ObjectKey
    fate: Fate
    why: str = ""
    value: Mapping[str, Json] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class Recovery:
    """What happens to each object, in order. ``refused`` says which writes the API server would refuse, and why.
    ``unknown`` are the fields of a newer Kubernetes that objects are written without."""

    items: tuple[Item, ...]
    refused: Mapping[ObjectKey, str]
    unknown: Mapping[ObjectKey, tuple[str, ...]] = field(default_factory=dict)

    @property
    def written(self) -> tuple[Item, ...]:
        """The objects to write."""
        return tuple(it for it in self.items if it.fate in WRITTEN)


def in_order(items: Iterable[Item]) -> tuple[Item, ...]:
    """The items in the order in which they are written, one for each object. A volume may be wanted itself and by its
    claim: then it must be reconnected."""
    each = {it.key: it for it in sorted(items, key=lambda it: it.fate is Fate.RECONNECT)}.values()
    return tuple(sorted(each, key=lambda it: place_of(it.key)))


def place_of(key: ObjectKey) -> tuple[int, ObjectKey]:
    """Sorts objects into the order in which they can be created."""
    return _RANKS.get(key.resource.partition(".")[0], _RANKS["*"]), key


def parents(keys: Iterable[ObjectKey]) -> frozenset[ObjectKey]:
    """What must be there first: the namespaces of these objects, and the definitions of custom kinds."""
    keys = tuple(keys)
    namespaces = {ObjectKey(NAMESPACES, "", it.namespace) for it in keys if it.namespace}
    return frozenset(namespaces | {ObjectKey(DEFINITIONS, "", it.resource) for it in keys if "." in it.resource})


# --- compare ------------------------------------------------------------------------------------------------


def decide(key: ObjectKey, value: Mapping[str, Json], live: Answer, *, replaces: bool) -> Item:
    """The fate of an object that must be in the cluster, given what the cluster answers about it."""
    wanted = for_apply(value)
    if live.status == 404:
        return Item(key, Fate.CREATE, value=_with_last_applied(wanted, value))
    if not live.is_good:
        return Item(key, Fate.IN_THE_WAY, live.message)
    try:
        return _compare(key, wanted, live.body, replaces=replaces)
    except (AttributeError, KeyError, TypeError):
        return Item(key, Fate.IN_THE_WAY, "the API server's answer is not such an object")


def _compare(key: ObjectKey, wanted: Mapping[str, Json], live: Mapping[str, Json], *, replaces: bool) -> Item:
    metadata = live["metadata"]
    if metadata.get("deletionTimestamp"):
        return Item(key, Fate.IN_THE_WAY, BEING_DELETED)
    changed = tuple(it.path for it in differences(wanted, for_apply(live)))
    if not changed:
        return Item(key, Fate.SAME)
    why = f"{', '.join(changed)}{_last_write(metadata)}"
    if not replaces:
        return Item(key, Fate.DIFFERS, why)
    return Item(key, Fate.REPLACE, why, _over(wanted, live))


def _with_last_applied(wanted: Mapping[str, Json], value: Mapping[str, Json]) -> Mapping[str, Json]:
    """The object with what kubectl has noted in it: the next `kubectl apply` compares with that."""
    noted = (value["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if not noted:
        return wanted
    metadata = wanted["metadata"]
    annotations = {**metadata.get("annotations", {}), LAST_APPLIED: noted}
    return {**wanted, "metadata": {**metadata, "annotations": annotations}}


def _last_write(metadata: Mapping[str, Json]) -> str:
    """When the live object was written last, and by whom."""
    writes = [it for it in metadata.get("managedFields") or () if it.get("time") and it.get("subresource") != "status"]
    if not writes:
        return ""
    last = max(writes, key=lambda it: str(it["time"]))
    return f"; written at {last['time']} by {last.get('manager') or 'somebody'}"


def _over(wanted: Mapping[str, Json], live: Mapping[str, Json]) -> dict[str, Json]:
    """The wanted object in the place of the live one: it keeps its identity, and who waits for its deletion. If it is
    written meanwhile, the API server refuses."""
    kept = ("uid", "resourceVersion", "finalizers", "ownerReferences")
    metadata = {name: live["metadata"][name] for name in kept if live["metadata"].get(name)}
    secrets = {"secrets": live["secrets"]} if live.get("kind") == "ServiceAccount" and live.get("secrets") else {}
    return {**wanted, **secrets, "metadata": {**wanted["metadata"], **metadata}}


# --- volumes ------------------------------------------------------------------------------------------------


def volume_of(item: Item) -> str:
    """The volume that a new claim names; empty for anything else."""
    if item.key.resource != CLAIMS or item.fate is not Fate.CREATE:
        return ""
    return str((item.value.get("spec") or {}).get("volumeName") or "")


def reconnect(claim: Item, live: Answer, stored: Mapping[str, Json] | None, *, empty: bool) -> tuple[Item, ...]:
    """The claim, and what must be done first with the volume that it names, so that it gets its data back.

    ``stored`` is the volume in the snapshot. A volume that is gone is created again only if its disk was to be kept.
    With ``empty``, a claim gets a new volume if its own is gone.
    """
    name = volume_of(claim)
    key = ObjectKey(VOLUMES, "", name)
    if not live.is_good and live.status != 404:
        return (Item(claim.key, Fate.IN_THE_WAY, f"cannot ask for its volume {name}: {live.message}"),)
    if live.is_good and not live.body["metadata"].get("deletionTimestamp"):
        owner = (live.body.get("spec") or {}).get("claimRef") or {}
        if owner and (owner.get("namespace"), owner.get("name")) != (claim.key.namespace, claim.key.name):
            why = f"its volume {name} belongs to {owner.get('namespace')}/{owner.get('name')} now"
            return (replace(claim, why=why),)
        if not owner.get("uid"):
            return (claim,)
        released = {"spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        version = {"metadata": {"resourceVersion": live.body["metadata"]["resourceVersion"]}}
        body = {"apiVersion": "v1", "kind": "PersistentVolume", **released, **version}
        return Item(key, Fate.RECONNECT, f"to {claim.key.full_name}", body), claim
    if stored and stored["spec"].get("persistentVolumeReclaimPolicy") == "Retain" and live.status == 404:
        return Item(key, Fate.CREATE, "its disk must still be there", for_apply(stored)), claim
    if not empty:
        return (replace(claim, why=f"its volume {name} is gone: it waits for it"),)
    spec = {part: it for part, it in claim.value["spec"].items() if part != "volumeName"}
    return (
        replace(claim, why=f"its volume {name} is gone: it gets an empty one", value={**claim.value, "spec": spec}),
    )


# --- requests and answers ------------------------------------------------------------------------------------


def ask_for(key: ObjectKey, api_version: str) -> Request:
    """The question for one object."""
    return Request("GET", f"{_folder(key, api_version)}/{quote(key.name, safe='')}")


def write(item: Item, *, rehearse_in: str | None = None) -> Request:
    """The request that writes an item. With ``rehearse_in`` the API server only says whether it would: in that
    namespace, if it is not empty, because the item's own does not exist yet."""
    key, value = item.key, item.value
    if rehearse_in and key.namespace:
        key = key._replace(namespace=rehearse_in)
        value = {**value, "metadata": {**value["metadata"], "namespace": rehearse_in}}
    folder = _folder(key, value["apiVersion"])
    one, options = f"{folder}/{quote(key.name, safe='')}", "?fieldManager=orchestrator&fieldValidation=Strict"
    if rehearse_in is not None:
        options += "&dryRun=All"
    if item.fate is Fate.REPLACE:
        return Request("PUT", one + options, value)
    if item.fate is Fate.RECONNECT:
        return Request("PATCH", one + options, value, MERGE_PATCH)
    if (key.resource, key.name) == ("serviceaccounts", "default"):  # a controller creates it with the namespace
        return Request("PATCH", f"{one}{options}&force=true", value, APPLY_PATCH)
    return Request("POST", folder + options, value)


def _folder(key: ObjectKey, api_version: str) -> str:
    """The path of a resource in its namespace."""
    base = f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}"
    plural = served_as(key.resource).rpartition("/")[2]
    return f"{base}/namespaces/{quote(key.namespace, safe='')}/{plural}" if key.namespace else f"{base}/{plural}"


def is_early(item: Item, answer: Answer) -> bool:
    """Whether the API server refuses only because something else is not there yet, or busy."""
    if answer.status == 404 or (answer.status == 403 and "not found" in answer.message):
        return True
    return answer.status == 429 or (item.fate is Fate.CREATE and answer.body.get("reason") == "Conflict")


def is_taken(answer: Answer) -> bool:
    """Whether the API server refuses because somebody has written the object since, maybe this program: a request is
    sent again if its connection broke."""
    return answer.body.get("reason") in ("AlreadyExists", "Conflict")


def refusal(item: Item, answer: Answer) -> str:
    """Why the API server refuses an item, without what it quotes of a Secret."""
    message = answer.message
    return message.partition("Invalid value")[0].rstrip(": ") if item.key.resource == "secrets" else message
