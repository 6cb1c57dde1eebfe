"""Compare an object in a snapshot with its live counterpart, ignoring the fields that the cluster added."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.authored import for_apply, for_create, is_generated_token
from orchestrator.core.objects.differences import differences
from orchestrator.core.objects.recovery import BEING_DELETED, Item, RecoveryAction
from orchestrator.kubernetes.registry import ObjectKey

Json = Any


def decide(
    key: ObjectKey, value: Mapping[str, Json], live: ApiResponse, *, replaces: bool, with_status: bool = False
) -> Item:
    """Decide how to recover the snapshot's object ``value``, given the API server's response to a GET for it.

    A missing object is created, with its status if ``with_status`` is set. A live object that differs is replaced only
    if ``replace_existing`` is set.
    """
    if live.status == 404:
        return Item(key, RecoveryAction.CREATE, value=for_create(value, with_status=with_status))
    if not live.is_good:
        return Item(key, RecoveryAction.IN_THE_WAY, live.message)
    try:
        return _compare(key, for_apply(value), live.body, replaces=replaces)
    except (AttributeError, KeyError, TypeError):
        return Item(key, RecoveryAction.IN_THE_WAY, "the API server returned an invalid object")


def _compare(key: ObjectKey, desired: Mapping[str, Json], live: Mapping[str, Json], *, replaces: bool) -> Item:
    metadata = live["metadata"]
    if metadata.get("deletionTimestamp"):
        return Item(key, RecoveryAction.IN_THE_WAY, BEING_DELETED)
    changed_paths = tuple(change.path for change in differences(desired, for_apply(live)))
    if not changed_paths:
        return Item(key, RecoveryAction.SAME)
    reason = f"{', '.join(changed_paths)}{_describe_last_write(metadata)}"
    if not replaces:
        return Item(key, RecoveryAction.DIFFERS, reason)
    return Item(key, RecoveryAction.REPLACE, reason, _replacement(desired, live))


def _describe_last_write(metadata: Mapping[str, Json]) -> str:
    """Return a message suffix that says when and by whom the live object was last written, if that is recorded."""
    entries = metadata.get("managedFields") or ()
    writes = [entry for entry in entries if entry.get("time") and entry.get("subresource") != "status"]
    if not writes:
        return ""
    last = max(writes, key=lambda entry: str(entry["time"]))
    return f"; written at {last['time']} by {last.get('manager') or 'somebody'}"


def _replacement(desired: Mapping[str, Json], live: Mapping[str, Json]) -> dict[str, Json]:
    """Return the body of the request that replaces the live object with the desired one.

    The live object keeps its UID, finalizers, owners and generated tokens. The body includes the live resourceVersion,
    so the API server rejects the request if the object has changed in the meantime.
    """
    kept_fields = ("uid", "resourceVersion", "finalizers", "ownerReferences")
    metadata = {name: live["metadata"][name] for name in kept_fields if live["metadata"].get(name)}
    body = {**desired, "metadata": {**desired["metadata"], **metadata}}
    if live.get("kind") == "ServiceAccount":
        name = live["metadata"]["name"]
        if tokens := [ref for ref in live.get("secrets") or () if is_generated_token(ref.get("name", ""), name)]:
            body["secrets"] = [*desired.get("secrets", ()), *tokens]
    return body
