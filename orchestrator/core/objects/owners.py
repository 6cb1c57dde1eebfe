"""Owner references of recovered objects.

A reference holds its owner's UID, and the garbage collector deletes an object whose owners' UIDs are all gone. So a
reference is written only with a UID that the cluster has.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import Answer, Request
from orchestrator.core.objects.recovery import Fate, Item, Values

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


def ask_resources(api_version: str) -> Request:
    """Return the request for the resources that an API serves."""
    return Request("GET", f"/apis/{quote(api_version)}" if "/" in api_version else f"/api/{quote(api_version)}")


def ask_owner(owner: Owner, resources: Answer) -> Request | None:
    """Return the request for an owner, given the answer to ``ask_resources``; None if its kind is not served."""
    for it in resources.body.get("resources") or ():
        if it.get("kind") == owner.kind and "/" not in it["name"]:
            within = f"/namespaces/{quote(owner.namespace, safe='')}" if it.get("namespaced") else ""
            base = ask_resources(owner.api_version).path
            return Request("GET", f"{base}{within}/{quote(it['name'])}/{quote(owner.name, safe='')}")
    return None


def live_uid(answer: Answer) -> str:
    """Return the UID of the object in an answer; empty if it is gone or being deleted."""
    metadata = answer.body.get("metadata") or {}
    return str(metadata.get("uid") or "") if answer.is_good and not metadata.get("deletionTimestamp") else ""


def with_owners(
    item: Item, stored: Mapping[str, Json], live: Answer, alive: Mapping[tuple[str, str], str], coming: Collection[str]
) -> Item:
    """Return the item with the references that it had, as far as their owners exist or are recovered, too.

    ``alive`` has each live owner's UID by namespace and old UID; ``coming`` are the old UIDs of objects to be created.
    An unchanged live object that has lost its owners gets them back, so that an interrupted recovery can be repeated.
    """
    is_orphan = item.fate is Fate.SAME and not references(live.body)
    if not (item.fate is Fate.CREATE or is_orphan):
        return item
    kept, later = list[Reference](), list[Reference]()
    for it in references(stored):
        if uid := alive.get((item.key.namespace, it["uid"])):
            kept.append({**it, "uid": uid})
        elif it["uid"] in coming:
            later.append(it)
        elif not is_orphan:
            item = item.noting(f"without its owner {_name(it)}, which is not in the cluster")
    if not (kept or later):
        return item
    if is_orphan:
        metadata = {"name": item.key.name, "uid": live.body["metadata"]["uid"]}
        body = {"apiVersion": live.body["apiVersion"], "kind": live.body["kind"], "metadata": metadata}
        why = f"to its owner {', '.join(map(_name, (*kept, *later)))}"
        item = replace(item, fate=Fate.RECONNECT, why=why, value=body)
    return replace(item, value=_owned(item.value, kept), later_owners=tuple(later))


def _name(reference: Reference) -> str:
    return f"{reference['kind']} {reference['name']}"


def _owned(value: Mapping[str, Json], owners: list[Reference]) -> Mapping[str, Json]:
    return {**value, "metadata": {**value["metadata"], "ownerReferences": owners}} if owners else value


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
