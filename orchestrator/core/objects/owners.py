"""Restore the owner references of recovered objects.

An owner reference contains the owner's UID, and a recreated owner gets a new UID. The garbage collector deletes an
object if none of its owners' UIDs exist. A reference is therefore only written with a UID that exists in the cluster.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.recovery import WRITE_ACTIONS, ObjectsByKey, RecoveryAction, RecoveryItem

Json = Any
OwnerReference = Mapping[str, Json]


class Owner(NamedTuple):
    """An owner as an owner reference identifies it. ``namespace`` is the namespace of the dependent object."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str


def owner_references(value: Mapping[str, Json]) -> list[OwnerReference]:
    return value["metadata"].get("ownerReferences") or []


def distinct_owners(values: ObjectsByKey) -> list[Owner]:
    return sorted(
        {
            Owner(ref["apiVersion"], ref["kind"], key.namespace, ref["name"], ref["uid"])
            for key, value in values.items()
            for ref in owner_references(value)
        }
    )


def discovery_request(api_version: str) -> ApiRequest:
    """Return the discovery request that lists the resources of an API version."""
    return ApiRequest("GET", f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}")


def owner_request(owner: Owner, resources: ApiResponse) -> ApiRequest | None:
    """Return the request that reads an owner, or None if the API server does not serve its kind.

    ``resources`` is the response to ``discovery_request``.
    """
    for resource in resources.body.get("resources") or ():
        if resource.get("kind") == owner.kind and "/" not in resource["name"]:
            scope = f"/namespaces/{quote(owner.namespace, safe='')}" if resource.get("namespaced") else ""
            base = discovery_request(owner.api_version).path
            return ApiRequest("GET", f"{base}{scope}/{quote(resource['name'])}/{quote(owner.name, safe='')}")
    return None


def live_uid(response: ApiResponse) -> str:
    """Return the UID of the object in a response, or an empty string if it was not returned or is being deleted."""
    metadata = response.body.get("metadata") or {}
    if not response.is_success or metadata.get("deletionTimestamp"):
        return ""
    return str(metadata.get("uid") or "")


def with_owner_references(
    item: RecoveryItem,
    stored: Mapping[str, Json],
    live: ApiResponse,
    live_uids: Mapping[tuple[str, str], str],
    pending_uids: Collection[str],
) -> RecoveryItem:
    """Return the item with its owner references from the snapshot, if those owners exist or are being recovered too.

    An object that already exists in the cluster gets its references back in only two cases. Either it has no
    references, as after an interrupted recovery, or its references point to the old UIDs of recreated owners.

    Args:
        item: The planned recovery of the object.
        stored: The object in the snapshot.
        live: The API server's response to a GET for the object.
        live_uids: The current UID of each existing owner, keyed by the dependent's namespace and the owner's old UID.
        pending_uids: The old UIDs, from the snapshot, of the objects that the recovery will create.
    """
    if item.action is RecoveryAction.CONFLICT:
        return item
    namespace = item.key.namespace
    is_new = item.action is RecoveryAction.CREATE
    live_refs = [] if is_new else owner_references(live.body)
    referenced = {ref["uid"] for ref in live_refs}
    recreated = {uid for uid in referenced if live_uids.get((namespace, uid), uid) != uid}
    stale = recreated | {uid for uid in referenced if uid in pending_uids}
    if not stale and (live_refs or item.action is RecoveryAction.DIFFERS):
        return item
    lost_refs = owner_references(stored)
    if live_refs:
        lost_refs = [ref for ref in lost_refs if ref["uid"] in stale]
    restored = [
        {**ref, "uid": live_uids[namespace, ref["uid"]]} for ref in lost_refs if (namespace, ref["uid"]) in live_uids
    ]
    absent = [ref for ref in lost_refs if (namespace, ref["uid"]) not in live_uids]
    pending = [ref for ref in absent if ref["uid"] in pending_uids]
    gone = [ref for ref in absent if ref not in pending]
    if is_new and gone:
        item = item.with_remark(f"without its owner {_format_owners(gone)}, which was deleted or cannot be read")
    if not (restored or pending):
        return item
    if not is_new:
        item = item.with_remark(f"to its owner {_format_owners([*restored, *pending])}")
    if item.action not in WRITE_ACTIONS:
        metadata = {"name": item.key.name, "uid": live.body["metadata"]["uid"]}
        body = {"apiVersion": live.body["apiVersion"], "kind": live.body["kind"], "metadata": metadata}
        item = replace(item, action=RecoveryAction.RECONNECT, value=body)
    owners = [*(ref for ref in live_refs if ref["uid"] not in stale), *restored]
    return replace(
        item,
        value=_with_references(item.value, owners) if owners or live_refs else item.value,
        pending_owners=tuple(pending),
    )


def _format_owners(owners: Iterable[OwnerReference]) -> str:
    return ", ".join(f"{owner['kind']} {owner['name']}" for owner in owners)


def _with_references(value: Mapping[str, Json], owners: list[OwnerReference]) -> Mapping[str, Json]:
    return {**value, "metadata": {**value["metadata"], "ownerReferences": owners}}


def order_dependents_first(items: Iterable[RecoveryItem]) -> list[RecoveryItem]:
    """Return the items with a ``write_order`` that puts dependents before their owners.

    A Kubernetes operator that finds an owner without its dependents would create new ones.
    """
    items = list(items)
    by_uid = {item.snapshot_uid: item for item in items if item.pending_owners}

    def count_ancestors(item: RecoveryItem) -> int:
        ancestor_uids: set[str] = set()
        while item.pending_owners and (uid := item.pending_owners[0]["uid"]) not in ancestor_uids:
            ancestor_uids.add(uid)
            if uid not in by_uid:
                break
            item = by_uid[uid]
        return len(ancestor_uids)

    return [
        replace(item, write_order=item.write_order - count_ancestors(item)) if item.pending_owners else item
        for item in items
    ]


def attach_created_owners(item: RecoveryItem, new_uids: Mapping[str, str]) -> RecoveryItem:
    """Return the item with references to those of its ``pending_owners`` that the recovery has created so far.

    ``new_uids`` maps each created object's old UID, from the snapshot, to its new UID.
    """
    new_refs = [{**ref, "uid": new_uids[ref["uid"]]} for ref in item.pending_owners if ref["uid"] in new_uids]
    if not new_refs:
        return item
    still_pending = tuple(ref for ref in item.pending_owners if ref["uid"] not in new_uids)
    return replace(
        item,
        value=_with_references(item.value, [*owner_references(item.value), *new_refs]),
        pending_owners=still_pending,
    )


def managed_fields_to_restore(stored: Mapping[str, Json]) -> tuple[Mapping[str, Json], ...]:
    """Return the managedFields of a snapshot's object if it is managed by server-side apply, or else an empty tuple.

    If these entries were not restored, the orchestrator would own every field, and the next apply that changes a value
    would conflict.
    """
    entries = stored["metadata"].get("managedFields") or ()
    managers = tuple(entry for entry in entries if entry.get("subresource") != "status")
    return managers if any(entry.get("operation") == "Apply" for entry in managers) else ()
