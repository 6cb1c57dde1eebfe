"""Give a recovered claim its volume back."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.authored import for_create
from orchestrator.core.objects.recovery import CLAIMS, VOLUMES, Item, RecoveryAction
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_SOURCES = ("volumeName", "dataSource", "dataSourceRef")
"""Where a claim's data comes from. With a source that is gone, it would wait for ever."""


def volume_of(item: Item) -> str:
    """The volume that a new claim names; empty for anything else."""
    if item.key.resource != CLAIMS or item.fate is not RecoveryAction.CREATE:
        return ""
    return str((item.value.get("spec") or {}).get("volumeName") or "")


def awaited_volume(item: Item, live: ApiResponse) -> str:
    """Return the volume that an existing claim names but is not bound to; empty for anything else."""
    if item.key.resource != CLAIMS or not live.is_good or (live.body.get("status") or {}).get("phase") == "Bound":
        return ""
    return str((live.body.get("spec") or {}).get("volumeName") or "")


def reconnect(claim: Item, live: ApiResponse, stored: Mapping[str, Json] | None, *, empty: bool) -> tuple[Item, ...]:
    """The claim, and what must be done first with the volume that it names, so that it gets its data back.

    ``stored`` is the volume in the snapshot. A volume that is gone is created again only if its disk was to be kept.
    With ``empty``, a claim gets a new volume if its own is gone.
    """
    name = volume_of(claim)
    key = ObjectKey(VOLUMES, "", name)
    if not live.is_good and live.status != 404:
        return (Item(claim.key, RecoveryAction.IN_THE_WAY, f"cannot ask for its volume {name}: {live.message}"),)
    if live.is_good and not live.body["metadata"].get("deletionTimestamp"):
        owner = (live.body.get("spec") or {}).get("claimRef") or {}
        if owner and (owner.get("namespace"), owner.get("name")) != (claim.key.namespace, claim.key.name):
            why = f"its volume {name} belongs to {owner.get('namespace')}/{owner.get('name')}"
            return (replace(claim, why=why, is_waiting=True),)
        if not owner.get("uid"):
            return (claim,)
        released = {"spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        version = {"metadata": {"resourceVersion": live.body["metadata"]["resourceVersion"]}}
        body = {"apiVersion": "v1", "kind": "PersistentVolume", **released, **version}
        return Item(key, RecoveryAction.RECONNECT, f"to {claim.key.full_name}", body), claim
    if stored and stored["spec"].get("persistentVolumeReclaimPolicy") == "Retain" and live.status == 404:
        return Item(key, RecoveryAction.CREATE, "its disk must still be there", for_create(stored)), claim
    if not empty:
        return (
            replace(claim, why=f"its volume {name} is gone: it waits for it (see --empty-volumes)", is_waiting=True),
        )
    spec = {part: it for part, it in claim.value["spec"].items() if part not in _SOURCES}
    return (
        replace(claim, why=f"its volume {name} is gone: it gets an empty one", value={**claim.value, "spec": spec}),
    )
