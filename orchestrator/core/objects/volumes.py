"""Bind a recovered PersistentVolumeClaim (PVC) to its old PersistentVolume."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import VOLUME_CLAIMS, VOLUMES, RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import manifest_for_create
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_DATA_SOURCE_FIELDS = ("volumeName", "dataSource", "dataSourceRef")
"""The fields that say where a PVC's data comes from. A PVC whose source is gone would stay pending forever."""


def requested_volume(item: RecoveryItem) -> str:
    """Return the name of the requested volume if the item creates a PVC, or else an empty string."""
    if item.key.resource != VOLUME_CLAIMS or item.action is not RecoveryAction.CREATE:
        return ""
    return str((item.value.get("spec") or {}).get("volumeName") or "")


def unbound_volume(item: RecoveryItem, live: ApiResponse) -> str:
    """Return the name of the requested volume if the item's PVC exists but is not bound, or else an empty string.

    ``live`` is the API server's response to a GET for the PVC.
    """
    if (
        item.key.resource != VOLUME_CLAIMS
        or not live.is_success
        or (live.body.get("status") or {}).get("phase") == "Bound"
    ):
        return ""
    return str((live.body.get("spec") or {}).get("volumeName") or "")


def claim_of(item: RecoveryItem) -> ObjectKey | None:
    """Return the PVC that the item's volume is reserved for, if the item writes one."""
    reference = item.value.get("spec", {}).get("claimRef") if item.key.resource == VOLUMES else None
    if not reference or not reference.get("name"):
        return None
    return ObjectKey(VOLUME_CLAIMS, reference.get("namespace", ""), reference["name"])


def with_live_claim(volume: RecoveryItem, claim: ApiResponse) -> RecoveryItem:
    """Give a volume the UID of the live PVC that uses it. Kubernetes binds a Lost PVC again only by its UID."""
    if not claim.is_success and claim.status != 404:
        return RecoveryItem(volume.key, RecoveryAction.CONFLICT, f"cannot read its claim: {claim.message}")
    if not claim.is_success or claim.body["spec"].get("volumeName") != volume.key.name:
        return volume
    spec = volume.value["spec"]
    reference = {**spec["claimRef"], "uid": claim.body["metadata"]["uid"]}
    return replace(volume, value={**volume.value, "spec": {**spec, "claimRef": reference}})


def claim_to_bind(item: RecoveryItem) -> ObjectKey | None:
    """Return the PVC that must become Bound once the item is written."""
    if requested_volume(item):
        return None if item.is_waiting else item.key
    claim = claim_of(item) if item.action is RecoveryAction.CREATE else None
    return claim if claim and item.value["spec"]["claimRef"].get("uid") else None


def plan_volume_binding(
    claim: RecoveryItem, live: ApiResponse, stored: Mapping[str, Json] | None, *, allow_empty: bool
) -> tuple[RecoveryItem, ...]:
    """Return the recovery items that bind the PVC ``claim`` to its old volume.

    The volume's item comes first, if one is needed, and the PVC's item comes last. ``live`` is the API server's
    response to a GET for the volume, and ``stored`` is the volume in the snapshot.

    A deleted volume is recreated only if its reclaim policy was Retain, because only then should its disk still exist.
    With any other policy, the PVC stays pending, or gets a new, empty volume if ``allow_empty`` is set.
    """
    name = requested_volume(claim)
    key = ObjectKey(VOLUMES, "", name)
    if not live.is_success and live.status != 404:
        return (RecoveryItem(claim.key, RecoveryAction.CONFLICT, f"cannot read its volume {name}: {live.message}"),)
    if live.is_success and not live.body["metadata"].get("deletionTimestamp"):
        claim_ref = (live.body.get("spec") or {}).get("claimRef") or {}
        if claim_ref and (claim_ref.get("namespace"), claim_ref.get("name")) != (claim.key.namespace, claim.key.name):
            reason = f"its volume {name} belongs to {claim_ref.get('namespace')}/{claim_ref.get('name')}"
            return (replace(claim, reason=reason, is_waiting=True),)
        if not claim_ref.get("uid"):
            return (claim,)
        released = {"spec": {"claimRef": {"uid": None, "resourceVersion": None}}}
        version = {"metadata": {"resourceVersion": live.body["metadata"]["resourceVersion"]}}
        body = {"apiVersion": "v1", "kind": "PersistentVolume", **released, **version}
        return RecoveryItem(key, RecoveryAction.RECONNECT, f"to {claim.key.full_name}", body), claim
    if stored and stored["spec"].get("persistentVolumeReclaimPolicy") == "Retain" and live.status == 404:
        return RecoveryItem(key, RecoveryAction.CREATE, "its disk must still exist", manifest_for_create(stored)), claim
    if not allow_empty:
        reason = f"its volume {name} is gone: the claim stays pending (see --empty-volumes)"
        return (replace(claim, reason=reason, is_waiting=True),)
    spec = {field: value for field, value in claim.value["spec"].items() if field not in _DATA_SOURCE_FIELDS}
    reason = f"its volume {name} is gone: it gets an empty one"
    return (replace(claim, reason=reason, value={**claim.value, "spec": spec}),)
