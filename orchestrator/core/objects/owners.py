"""Owner references of recovered objects.

A reference holds its owner's UID, and the garbage collector deletes an object whose owners' UIDs are all gone. So a
reference is written only with a UID that the cluster has.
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
    """An owner as a dependent names it. ``namespace`` is the dependent's."""

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str


def references(value: Mapping[str, Json]) -> list[Reference]:
    """Return the owner references of an object."""
    return value["metadata"].get("ownerReferences") or []


def owners_of(values: Values) -> list[Owner]:
    """List the owners of these objects, each once."""
    return sorted(
        {
            Owner(it["apiVersion"], it["kind"], key.namespace, it["name"], it["uid"])
            for key, value in values.items()
            for it in references(value)
        }
    )


def ask_resources(api_version: str) -> ApiRequest:
    """Return the request for the resources that an API serves."""
    return ApiRequest("GET", f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}")


def ask_owner(owner: Owner, resources: ApiResponse) -> ApiRequest | None:
    """Return the request for an owner, given the answer to ``ask_resources``; None if its kind is not served."""
    for it in resources.body.get("resources") or ():
        if it.get("kind") == owner.kind and "/" not in it["name"]:
            within = f"/namespaces/{quote(owner.namespace, safe='')}" if it.get("namespaced") else ""
            base = ask_resources(owner.api_version).path
            return ApiRequest("GET", f"{base}{within}/{quote(it['name'])}/{quote(owner.name, safe='')}")
    return None


def live_uid(answer: ApiResponse) -> str:
    """Return the UID of the object in an answer; empty if it is gone or being deleted."""
    metadata = answer.body.get("metadata") or {}
    return str(metadata.get("uid") or "") if answer.is_good and not metadata.get("deletionTimestamp") else ""


def with_owners(
    item: Item,
    stored: Mapping[str, Json],
    live: ApiResponse,
    alive: Mapping[tuple[str, str], str],
    coming: Collection[str],
) -> Item:
    """Return the item with the references that it had, as far as their owners exist or are recovered, too.

    ``alive`` has each live owner's UID by namespace and old UID; ``coming`` are the old UIDs of objects to be created.
    A live object gets its owners back if it has none, as after an interrupted recovery, or if it has their old UIDs.
    """
    if item.fate is RecoveryAction.IN_THE_WAY:
        return item
    namespace, is_new = item.key.namespace, item.fate is RecoveryAction.CREATE
    present = [] if is_new else references(live.body)
    stale = {uid for it in present if (uid := it["uid"]) in coming or alive.get((namespace, uid), uid) != uid}
    if not stale and (present or item.fate is RecoveryAction.DIFFERS):
        return item
    lost = [it for it in references(stored) if not present or it["uid"] in stale]
    living = [{**it, "uid": alive[namespace, it["uid"]]} for it in lost if (namespace, it["uid"]) in alive]
    absent = [it for it in lost if (namespace, it["uid"]) not in alive]
    later = [it for it in absent if it["uid"] in coming]
    if is_new and (gone := [it for it in absent if it not in later]):
        item = item.noting(f"without its owner {_names(gone)}, which is gone or may not be read")
    if not (living or later):
        return item
    if not is_new:
        item = item.noting(f"to its owner {_names([*living, *later])}")
    if item.fate not in WRITTEN:
        metadata = {"name": item.key.name, "uid": live.body["metadata"]["uid"]}
        body = {"apiVersion": live.body["apiVersion"], "kind": live.body["kind"], "metadata": metadata}
        item = replace(item, fate=RecoveryAction.RECONNECT, value=body)
    owners = [*(it for it in present if it["uid"] not in stale), *living]
    return replace(
        item, value=_owned(item.value, owners) if owners or present else item.value, later_owners=tuple(later)
    )


def _names(owners: Iterable[Reference]) -> str:
    return ", ".join(f"{it['kind']} {it['name']}" for it in owners)


def _owned(value: Mapping[str, Json], owners: list[Reference]) -> Mapping[str, Json]:
    return {**value, "metadata": {**value["metadata"], "ownerReferences": owners}}


def dependents_first(items: Iterable[Item]) -> list[Item]:
    """Give dependents an earlier turn than their owners: an operator that misses its objects creates new ones."""
    items = list(items)
    by_uid = {it.uid: it for it in items if it.later_owners}

    def depth(item: Item) -> int:
        seen: set[str] = set()
        while item.later_owners and (uid := item.later_owners[0]["uid"]) not in seen:
            seen.add(uid)
            if uid not in by_uid:
                break
            item = by_uid[uid]
        return len(seen)

    return [replace(it, turn=it.turn - depth(it)) if it.later_owners else it for it in items]


def adopt(item: Item, new_uids: Mapping[str, str]) -> Item:
    """Return the item with references to those of its later owners that have been created."""
    ready = [{**it, "uid": new_uids[it["uid"]]} for it in item.later_owners if it["uid"] in new_uids]
    if not ready:
        return item
    left = tuple(it for it in item.later_owners if it["uid"] not in new_uids)
    return replace(item, value=_owned(item.value, [*references(item.value), *ready]), later_owners=left)


def managers_of(stored: Mapping[str, Json]) -> tuple[Mapping[str, Json], ...]:
    """Return the managedFields of an object that is managed by server-side apply; else nothing.

    Without them, this program would own every field, and the next apply of another value would conflict with it.
    """
    managers = tuple(it for it in stored["metadata"].get("managedFields") or () if it.get("subresource") != "status")
    return managers if any(it.get("operation") == "Apply" for it in managers) else ()
