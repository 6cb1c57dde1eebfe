"""Compare an object in a snapshot with its live counterpart, ignoring the fields that the cluster added."""

from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.differences import diff_fields
from orchestrator.core.objects.recovery import BEING_DELETED_REASON, RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import (
    LAST_APPLIED_ANNOTATION,
    annotations_of,
    built_in_kind,
    is_generated_job_label,
    is_generated_token,
    manifest_for_apply,
    manifest_for_create,
    system_annotations,
)
from orchestrator.core.objects.schedulers import with_live_scheduler
from orchestrator.core.objects.volumes import is_retained, reserved_pvc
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
        return _compare(key, value, live.body, replaces=replace_existing)
    except AttributeError, KeyError, TypeError:
        return RecoveryItem(key, RecoveryAction.CONFLICT, "the API server returned an invalid object")


def has_same_content(one: Mapping[str, Json] | None, other: Mapping[str, Json] | None) -> bool:
    """Return whether two objects are known, and equal in all fields that their author writes."""
    if one is None or other is None:
        return False
    return not any(diff_fields(manifest_for_apply(one), manifest_for_apply(other)))


def _compare(key: ObjectKey, value: Mapping[str, Json], live: Mapping[str, Json], *, replaces: bool) -> RecoveryItem:
    desired = manifest_for_apply(with_live_scheduler(value, live))
    metadata = live["metadata"]
    if metadata.get("deletionTimestamp"):
        return RecoveryItem(key, RecoveryAction.CONFLICT, BEING_DELETED_REASON, is_terminating=True)
    changed_paths = tuple(change.path for change in diff_fields(desired, manifest_for_apply(live)))
    if not changed_paths:
        return RecoveryItem(key, RecoveryAction.SAME)
    reason = f"{', '.join(changed_paths)}{_describe_last_write(metadata)}"
    if not replaces:
        return RecoveryItem(key, RecoveryAction.DIFFERS, reason)
    if built_in_kind(live) == "PersistentVolume" and (conflict := volume_conflict(desired, live)):
        return RecoveryItem(key, RecoveryAction.CONFLICT, conflict)
    # The next `kubectl apply` removes a field only if this annotation has it.
    if last_applied := annotations_of(value).get(LAST_APPLIED_ANNOTATION):
        annotations = {**desired["metadata"].get("annotations", {}), LAST_APPLIED_ANNOTATION: last_applied}
        desired["metadata"] = {**desired["metadata"], "annotations": annotations}
    return RecoveryItem(key, RecoveryAction.REPLACE, reason, _replacement(desired, live))


def changes_nothing(dry_run: ApiResponse, live: ApiResponse) -> bool:
    """Return whether the dry run of a replacement, with the API server's defaults, gave the live object."""
    return dry_run.is_success and "metadata" in dry_run.body and has_same_content(dry_run.body, live.body)


def volume_conflict(desired: Mapping[str, Json], live: Mapping[str, Json]) -> str:
    """Return why replacing a PV would do harm, or an empty string."""
    pvc = reserved_pvc(live)
    if not pvc or not live["spec"]["claimRef"].get("uid"):
        return ""
    if pvc != reserved_pvc(desired):
        return f"it belongs to {pvc.full_name}, which would lose it"
    phase = (live.get("status") or {}).get("phase")
    if phase != "Bound" and is_retained(live) and not is_retained(desired):
        return f"its old reclaim policy would delete its data: recover the PVC {pvc.full_name} first"
    return ""


def _describe_last_write(metadata: Mapping[str, Json]) -> str:
    """Return a message suffix that says when and by whom the live object was last written, if that is recorded."""
    entries = metadata.get("managedFields") or ()
    dated = [entry for entry in entries if entry.get("time")]
    writes = [entry for entry in dated if entry.get("subresource") != "status"]
    if not writes:
        return ""
    last = max(writes, key=lambda entry: str(entry["time"]))
    return f"; written at {last['time']} by {last.get('manager') or 'an unknown client'}"


def _replacement(desired: Mapping[str, Json], live: Mapping[str, Json]) -> dict[str, Json]:
    """Return the body of the request that replaces the live object with the desired one.

    The live object keeps its UID, finalizers, owners, status and whatever the cluster generated. The body includes the
    live resourceVersion, so the API server rejects the request if the object has changed since.
    """
    kept_fields = ("uid", "resourceVersion", "finalizers", "ownerReferences")
    metadata = {name: live["metadata"][name] for name in kept_fields if live["metadata"].get(name)}
    body = {**desired, "metadata": {**desired["metadata"], **metadata}}
    generated = system_annotations(live)
    if generated:
        body["metadata"]["annotations"] = generated | body["metadata"].get("annotations", {})
    if "status" in live and not built_in_kind(live):  # without a status subresource, a PUT writes the status too
        body["status"] = live["status"]
    if built_in_kind(live) == "PersistentVolume" and (live["spec"].get("claimRef") or {}).get("uid"):
        # A bound PVC becomes Lost if its PV does not refer to its UID.
        body["spec"] = {**body["spec"], "claimRef": live["spec"]["claimRef"]}
    if built_in_kind(live) == "Job" and not live["spec"].get("manualSelector"):
        # The selector and its labels are generated only on creation, and are immutable.
        template = body["spec"]["template"]
        live_labels = live["spec"]["template"]["metadata"].get("labels") or {}
        labels = {name: text for name, text in live_labels.items() if is_generated_job_label(name)}
        labels |= template["metadata"]["labels"]
        template = {**template, "metadata": {**template["metadata"], "labels": labels}}
        body["spec"] = {**body["spec"], "selector": live["spec"].get("selector"), "template": template}
    if live.get("kind") == "ServiceAccount":
        name = live["metadata"]["name"]
        secrets = live.get("secrets") or ()
        tokens = [secret for secret in secrets if is_generated_token(secret.get("name", ""), name)]
        if tokens:
            body["secrets"] = [*desired.get("secrets", ()), *tokens]
    return with_live_scheduler(body, live)
