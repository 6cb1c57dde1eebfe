"""Bind a recovered PersistentVolumeClaim (PVC) to its old PersistentVolume."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import PVCS, VOLUMES, RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import manifest_for_create
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_DATA_SOURCE_FIELDS = ("volumeName", "dataSource", "dataSourceRef")
"""The fields that say where a PVC's data comes from. A PVC whose source is gone would stay pending forever."""


def requested_volume(item: RecoveryItem) -> str:
    """Return the name of the requested volume if the item creates a PVC, or else an empty string."""
    if item.key.resource != PVCS or item.action is not RecoveryAction.CREATE:
        return ""
    return str((item.value.get("spec") or {}).get("volumeName") or "")


def unbound_volume(item: RecoveryItem, live: ApiResponse) -> str:
    """Return the name of the requested volume if the item's PVC exists but is not bound, or else an empty string.

    ``live`` is the API server's response to a GET for the PVC.
    """
    if item.key.resource != PVCS or not live.is_success:
        return ""
    if (live.body.get("status") or {}).get("phase") == "Bound":
        return ""
    return str((live.body.get("spec") or {}).get("volumeName") or "")


def is_retained(volume: Mapping[str, Json]) -> bool:
    """Return whether a PV's data outlives its PVC."""
    return bool((volume.get("spec") or {}).get("persistentVolumeReclaimPolicy") == "Retain")


def reserved_pvc(volume: Mapping[str, Json]) -> ObjectKey | None:
    reference = (volume.get("spec") or {}).get("claimRef") or {}
    name = reference.get("name")
    return ObjectKey(PVCS, reference.get("namespace", ""), name) if name else None


def pvc_of(item: RecoveryItem) -> ObjectKey | None:
    """Return the PVC that the item's volume is reserved for, if the item writes one."""
    return reserved_pvc(item.value) if item.key.resource == VOLUMES else None


def with_live_pvc(volume: RecoveryItem, pvc: ApiResponse) -> RecoveryItem:
    """Give a PV the UID of the live PVC that uses it. Kubernetes binds a Lost PVC again only by its UID."""
    if not pvc.is_success and pvc.status != 404:
        return RecoveryItem(volume.key, RecoveryAction.CONFLICT, f"cannot read its PVC: {pvc.message}")
    if not _requests(pvc, volume.key.name):
        return volume
    spec = volume.value["spec"]
    reference = {**spec["claimRef"], "uid": pvc.body["metadata"]["uid"]}
    value = {**volume.value, "spec": {**spec, "claimRef": reference}}
    return replace(volume, value=value, pvc_to_bind=pvc_of(volume))


def stored_binding(key: ObjectKey, stored: Mapping[str, Json], live: ApiResponse) -> tuple[ObjectKey, ObjectKey] | None:
    """Return the volume and the PVC of the snapshot's binding, if this live volume or PVC is not Bound."""
    if key.resource not in (VOLUMES, PVCS) or not live.is_success:
        return None
    if (live.body.get("status") or {}).get("phase") == "Bound":
        return None
    if key.resource == VOLUMES:
        return (key, pvc) if (pvc := reserved_pvc(stored)) else None
    name = (stored.get("spec") or {}).get("volumeName")
    return (ObjectKey(VOLUMES, "", name), key) if name else None


def plan_rebinding(key: ObjectKey, volume: ApiResponse, pvc_key: ObjectKey, pvc: ApiResponse) -> RecoveryItem | None:
    """Return the repair of a live PV and a live PVC that refer to each other, but without the PVC's UID."""
    if not (volume.is_success and reserved_pvc(volume.body) == pvc_key and _requests(pvc, key.name)):
        return None
    uid = pvc.body["metadata"]["uid"]
    if volume.body["spec"]["claimRef"].get("uid") == uid:
        return None
    return replace(_reconnection(key, volume, pvc_key, uid), pvc_to_bind=pvc_key)


def _requests(pvc: ApiResponse, volume: str) -> bool:
    # A PVC that is being deleted does not count: its deletion would release the PV, and may delete the data.
    return bool(live_uid(pvc)) and pvc.body["spec"].get("volumeName") == volume


def _reconnection(key: ObjectKey, volume: ApiResponse, pvc: ObjectKey, uid: str | None) -> RecoveryItem:
    body = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"resourceVersion": volume.body["metadata"]["resourceVersion"]},
        "spec": {"claimRef": {"uid": uid, "resourceVersion": None}},
    }
    return RecoveryItem(key, RecoveryAction.RECONNECT, f"to {pvc.full_name}", body)


def pvc_to_bind(item: RecoveryItem) -> ObjectKey | None:
    """Return the PVC that must become Bound once the item is written."""
    return item.key if requested_volume(item) and not item.is_waiting else item.pvc_to_bind


def plan_volume_binding(
    pvc: RecoveryItem, live: ApiResponse, stored: Mapping[str, Json] | None, *, allow_empty: bool
) -> tuple[RecoveryItem, ...]:
    """Return the recovery items that bind a PVC to its old PV.

    The volume's item comes first, if one is needed, and the PVC's item comes last. ``live`` is the API server's
    response to a GET for the volume, and ``stored`` is the volume in the snapshot.

    A deleted PV is recreated only if its reclaim policy was Retain, because only then should its storage still exist.
    With any other policy, the PVC stays pending, or gets a new, empty volume if ``allow_empty`` is set.
    """
    name = requested_volume(pvc)
    key = ObjectKey(VOLUMES, "", name)
    if not live.is_success and live.status != 404:
        return (RecoveryItem(pvc.key, RecoveryAction.CONFLICT, f"cannot read its PV {name}: {live.message}"),)
    if live.is_success and not live.body["metadata"].get("deletionTimestamp"):
        claim_ref = (live.body.get("spec") or {}).get("claimRef") or {}
        if claim_ref and (claim_ref.get("namespace"), claim_ref.get("name")) != (pvc.key.namespace, pvc.key.name):
            reason = f"its PV {name} belongs to {claim_ref.get('namespace')}/{claim_ref.get('name')}"
            return (replace(pvc, reason=reason, is_waiting=True),)
        if not claim_ref.get("uid"):
            return (pvc,)
        return _reconnection(key, live, pvc.key, None), pvc
    if stored and is_retained(stored) and live.status == 404:
        return RecoveryItem(
            key, RecoveryAction.CREATE, "its storage must still exist", manifest_for_create(stored)
        ), pvc
    if not allow_empty:
        reason = f"its PV {name} was deleted: the PVC will stay Pending (see --empty-volumes)"
        return (replace(pvc, reason=reason, is_waiting=True, has_lost_volume=True),)
    spec = {field: value for field, value in pvc.value["spec"].items() if field not in _DATA_SOURCE_FIELDS}
    reason = f"its PV {name} was deleted: the PVC will get an empty PV"
    return (replace(pvc, reason=reason, value={**pvc.value, "spec": spec}, has_lost_volume=True),)
