"""Compare an object of a snapshot with the live one, both as their author wrote them."""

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
    """Return the fate of an object that must be in the cluster, given what the cluster answers about it."""
    if live.status == 404:
        return Item(key, RecoveryAction.CREATE, value=for_create(value, with_status=with_status))
    if not live.is_good:
        return Item(key, RecoveryAction.IN_THE_WAY, live.message)
    try:
        return _compare(key, for_apply(value), live.body, replaces=replaces)
    except (AttributeError, KeyError, TypeError):
        return Item(key, RecoveryAction.IN_THE_WAY, "the API server's answer is not such an object")


def _compare(key: ObjectKey, wanted: Mapping[str, Json], live: Mapping[str, Json], *, replaces: bool) -> Item:
    metadata = live["metadata"]
    if metadata.get("deletionTimestamp"):
        return Item(key, RecoveryAction.IN_THE_WAY, BEING_DELETED)
    changed = tuple(it.path for it in differences(wanted, for_apply(live)))
    if not changed:
        return Item(key, RecoveryAction.SAME)
    why = f"{', '.join(changed)}{_last_write(metadata)}"
    if not replaces:
        return Item(key, RecoveryAction.DIFFERS, why)
    return Item(key, RecoveryAction.REPLACE, why, _over(wanted, live))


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
    found = {**wanted, "metadata": {**wanted["metadata"], **metadata}}
    if live.get("kind") == "ServiceAccount":
        name = live["metadata"]["name"]
        if tokens := [it for it in live.get("secrets") or () if is_generated_token(it.get("name", ""), name)]:
            found["secrets"] = [*wanted.get("secrets", ()), *tokens]
    return found
