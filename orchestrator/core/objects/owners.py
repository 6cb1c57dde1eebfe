"""Restore the owner references of recovered objects.

An owner reference contains the owner's UID, and a recreated owner gets a new UID. The garbage collector deletes an
object if none of its owners' UIDs exist. A reference is therefore only written with a UID that exists in the cluster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.recovery import WRITTEN, Item, RecoveryAction, Values

Json = Any
Reference = Mapping[str, Json]


class Owner(NamedTuple):
    """An owner as an owner reference identifies it. ``namespace`` is the namespace of the dependent object."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str


def references(value: Mapping[str, Json]) -> list[Reference]:
    """Return the owner references of an object."""
    return value["metadata"].get("ownerReferences") or []


def owners_of(values: Values) -> list[Owner]:
    """Return the distinct owners of these objects, sorted."""
    return sorted(
        {
            Owner(ref["apiVersion"], ref["kind"], key.namespace, ref["name"], ref["uid"])
            for key, value in values.items()
            for ref in references(value)
        }
    )


def ask_resources(api_version: str) -> ApiRequest:
    """Return the discovery request that lists the resources of an API version."""
    return ApiRequest("GET", f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}")


def ask_owner(owner: Owner, resources: ApiResponse) -> ApiRequest | None:
    """Return the request that reads an owner, or None if the API server does not serve its kind.

    ``resources`` is the response to ``discovery_request``.
    """
    for resource in resources.body.get("resources") or ():
        if resource.get("kind") == owner.kind and "/" not in resource["name"]:
            scope = f"/namespaces/{quote(owner.namespace, safe='')}" if resource.get("namespaced") else ""
            base = ask_resources(owner.api_version).path
            return ApiRequest("GET", f"{base}{scope}/{quote(resource['name'])}/{quote(owner.name, safe='')}")
    return None


def live_uid(answer: ApiResponse) -> str:
    """Return the UID of the object in a response, or an empty string if it was not returned or is being deleted."""
    metadata = answer.body.get("metadata") or {}
    return str(metadata.get("uid") or "") if answer.is_good and not metadata.get("deletionTimestamp") else ""


def with_owners(
    item: Item,
    stored: Mapping[str, Json],
    live: ApiResponse,
    alive: Mapping[tuple[str, str], str],
    coming: Collection[str],
) -> Item:
    """Return the item with its old references to those owners that still exist or are being recovered too.

    A live object gets its references back in two cases: it has none, as after an interrupted recovery, or they point
    to the old UIDs of recreated owners.

    Args:
        item: The planned recovery of the object.
        stored: The object in the snapshot.
        live: The API server's response to a GET for the object.
        live_uids: The current UID of each existing owner, keyed by namespace and by its UID in the snapshot.
        pending_uids: The UIDs in the snapshot of the objects that the recovery will create.
    """
    if item.fate is RecoveryAction.IN_THE_WAY:
        return item
    namespace, is_new = item.key.namespace, item.fate is RecoveryAction.CREATE
    live_refs = [] if is_new else references(live.body)
    referenced = {ref["uid"] for ref in live_refs}
    stale = {uid for uid in referenced if uid in coming or alive.get((namespace, uid), uid) != uid}
    if not stale and (live_refs or item.fate is RecoveryAction.DIFFERS):
        return item
    lost_refs = [ref for ref in references(stored) if not live_refs or ref["uid"] in stale]
    restored = [{**ref, "uid": alive[namespace, ref["uid"]]} for ref in lost_refs if (namespace, ref["uid"]) in alive]
    absent = [ref for ref in lost_refs if (namespace, ref["uid"]) not in alive]
    pending = [ref for ref in absent if ref["uid"] in coming]
    if is_new and (gone := [ref for ref in absent if ref not in pending]):
        item = item.noting(f"without its owner {_format_owners(gone)}, which is gone or cannot be read")
    if not (restored or pending):
        return item
    if not is_new:
        item = item.noting(f"to its owner {_format_owners([*restored, *pending])}")
    if item.fate not in WRITTEN:
        metadata = {"name": item.key.name, "uid": live.body["metadata"]["uid"]}
        body = {"apiVersion": live.body["apiVersion"], "kind": live.body["kind"], "metadata": metadata}
        item = replace(item, fate=RecoveryAction.RECONNECT, value=body)
    owners = [*(ref for ref in live_refs if ref["uid"] not in stale), *restored]
    return replace(
        item,
        value=_with_references(item.value, owners) if owners or live_refs else item.value,
        later_owners=tuple(pending),
    )


def _format_owners(owners: Iterable[Reference]) -> str:
    return ", ".join(f"{owner['kind']} {owner['name']}" for owner in owners)


def _with_references(value: Mapping[str, Json], owners: list[Reference]) -> Mapping[str, Json]:
    return {**value, "metadata": {**value["metadata"], "ownerReferences": owners}}


def dependents_first(items: Iterable[Item]) -> list[Item]:
    """Return the items with a ``write_order`` that puts dependents before their owners.

    A Kubernetes operator that finds an owner without its dependents would create new ones.
    """
    items = list(items)
    by_uid = {item.uid: item for item in items if item.later_owners}

    def count_ancestors(item: Item) -> int:
        ancestor_uids: set[str] = set()
        while item.later_owners and (uid := item.later_owners[0]["uid"]) not in ancestor_uids:
            ancestor_uids.add(uid)
            if uid not in by_uid:
                break
            item = by_uid[uid]
        return len(ancestor_uids)

    return [replace(item, turn=item.turn - count_ancestors(item)) if item.later_owners else item for item in items]


def adopt(item: Item, new_uids: Mapping[str, str]) -> Item:
    """Return the item with references to those pending owners that have been created by now.

    ``new_uids`` maps the UID that each created object had in the snapshot to its new UID.
    """
    new_refs = [{**ref, "uid": new_uids[ref["uid"]]} for ref in item.later_owners if ref["uid"] in new_uids]
    if not new_refs:
        return item
    still_pending = tuple(ref for ref in item.later_owners if ref["uid"] not in new_uids)
    return replace(
        item, value=_with_references(item.value, [*references(item.value), *new_refs]), later_owners=still_pending
    )


def managers_of(stored: Mapping[str, Json]) -> tuple[Mapping[str, Json], ...]:
    """Return the managedFields to restore: those of an object that is managed by server-side apply, otherwise none.

    Without them, the orchestrator would own every field, and the next apply that changes a value would conflict.
    """
    entries = stored["metadata"].get("managedFields") or ()
    managers = tuple(entry for entry in entries if entry.get("subresource") != "status")
    return managers if any(entry.get("operation") == "Apply" for entry in managers) else ()
