"""Bind a recovered PersistentVolumeClaim (PVC) to its old PersistentVolume."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.authored import for_create
from orchestrator.core.objects.recovery import CLAIMS, VOLUMES, Item, RecoveryAction
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_DATA_SOURCE_FIELDS = ("volumeName", "dataSource", "dataSourceRef")
"""The fields that say where a PVC's data comes from. A PVC whose source is gone would stay pending forever."""


def volume_of(item: Item) -> str:
    """Return the name of the volume that a PVC to be created refers to, or an empty string for any other item."""
    if item.key.resource != CLAIMS or item.fate is not RecoveryAction.CREATE:
        return ""
    return str((item.value.get("spec") or {}).get("volumeName") or "")


def awaited_volume(item: Item, live: ApiResponse) -> str:
    """Return the name of the volume that a live PVC refers to but is not bound to, or else an empty string."""
    if item.key.resource != CLAIMS or not live.is_good or (live.body.get("status") or {}).get("phase") == "Bound":
        return ""
    return str((live.body.get("spec") or {}).get("volumeName") or "")


def reconnect(claim: Item, live: ApiResponse, stored: Mapping[str, Json] | None, *, empty: bool) -> tuple[Item, ...]:
    """Return the items that bind a PVC to its old volume: the volume's item, if one is needed, and then the PVC's.

    ``live`` is the API server's response to a GET for the volume, and ``stored`` is the volume in the snapshot. A
    deleted volume is recreated only if its reclaim policy was Retain, so that its disk should still exist. Otherwise
    the PVC stays pending, or gets a new, empty volume if ``allow_empty`` is set.
    """
    name = volume_of(claim)
    key = ObjectKey(VOLUMES, "", name)
    if not live.is_good and live.status != 404:
        return (Item(claim.key, RecoveryAction.IN_THE_WAY, f"cannot read its volume {name}: {live.message}"),)
    if live.is_good and not live.body["metadata"].get("deletionTimestamp"):
        claim_ref = (live.body.get("spec") or {}).get("claimRef") or {}
        if claim_ref and (claim_ref.get("namespace"), claim_ref.get("name")) != (claim.key.namespace, claim.key.name):
            reason = f"its volume {name} belongs to {claim_ref.get('namespace')}/{claim_ref.get('name')}"
            return (replace(claim, why=reason, is_waiting=True),)
        if not claim_ref.get("uid"):
            return (claim,)
        released = {"spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        version = {"metadata": {"resourceVersion": live.body["metadata"]["resourceVersion"]}}
        body = {"apiVersion": "v1", "kind": "PersistentVolume", **released, **version}
        return Item(key, RecoveryAction.RECONNECT, f"to {claim.key.full_name}", body), claim
    if stored and stored["spec"].get("persistentVolumeReclaimPolicy") == "Retain" and live.status == 404:
        return Item(key, RecoveryAction.CREATE, "its disk must still exist", for_create(stored)), claim
    if not empty:
        reason = f"its volume {name} is gone: the claim stays pending (see --empty-volumes)"
        return (replace(claim, why=reason, is_waiting=True),)
    spec = {field: value for field, value in claim.value["spec"].items() if field not in _DATA_SOURCE_FIELDS}
    reason = f"its volume {name} is gone: it gets an empty one"
    return (replace(claim, why=reason, value={**claim.value, "spec": spec}),)
