"""Compare an object in a snapshot with its live counterpart, ignoring the fields that the cluster added."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.differences import diff_fields
from orchestrator.core.objects.recovery import BEING_DELETED_REASON, RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import is_generated_token, manifest_for_apply, manifest_for_create
from orchestrator.kubernetes.registry import ObjectKey

Json = Any


def decide_action(
    key: ObjectKey, value: Mapping[str, Json], live: ApiResponse, *, replace_existing: bool, with_status: bool = False
) -> RecoveryItem:
    """Decide how to recover the snapshot's object ``value``, given the API server's response to a GET for that object.

    A missing object is created, with its status if ``with_status`` is set. A live object that differs is replaced only
    if ``replace_existing`` is set.
    """
    if live.status == 404:
        return RecoveryItem(key, RecoveryAction.CREATE, value=manifest_for_create(value, with_status=with_status))
    if not live.is_success:
        return RecoveryItem(key, RecoveryAction.CONFLICT, live.message)
    try:
        return _compare(key, manifest_for_apply(value), live.body, replaces=replace_existing)
    except (AttributeError, KeyError, TypeError):
        return RecoveryItem(key, RecoveryAction.CONFLICT, "the API server returned an invalid object")


def _compare(key: ObjectKey, desired: Mapping[str, Json], live: Mapping[str, Json], *, replaces: bool) -> RecoveryItem:
    metadata = live["metadata"]
    if metadata.get("deletionTimestamp"):
        return RecoveryItem(key, RecoveryAction.CONFLICT, BEING_DELETED_REASON)
    changed_paths = tuple(change.path for change in diff_fields(desired, manifest_for_apply(live)))
    if not changed_paths:
        return RecoveryItem(key, RecoveryAction.SAME)
    reason = f"{', '.join(changed_paths)}{_describe_last_write(metadata)}"
    if not replaces:
        return RecoveryItem(key, RecoveryAction.DIFFERS, reason)
    return RecoveryItem(key, RecoveryAction.REPLACE, reason, _replacement(desired, live))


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
