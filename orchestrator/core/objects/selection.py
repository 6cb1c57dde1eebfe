"""Which objects of a selection are skipped: the cluster recreates them, or they must not come back.

Sources: the controllers in kubernetes/kubernetes pkg/controller; `nonRestorableResources` in vmware-tanzu/velero
pkg/controller/restore_controller.go.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from orchestrator.core.objects.authored import ACCOUNT, OF_ACCOUNT, built_in_kind, for_apply, is_generated_token
from orchestrator.core.objects.recovery import RecoveryAction, Values
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_TRANSIENT = ("events", "leases", "masterleases", "ranges")
_OF_API_SERVER = ("services", "endpoints", "endpointslices")
"""The API server writes these itself, as `default/kubernetes`."""
_RECREATES = {
    "CronJob": ("jobs",),
    "DaemonSet": ("pods", "controllerrevisions"),
    "Deployment": ("replicasets",),
    "Endpoints": ("endpointslices",),
    "Job": ("pods",),
    "Node": ("pods", "resourceslices"),
    "Pod": ("persistentvolumeclaims", "resourceclaims"),
    "ReplicaSet": ("pods",),
    "ReplicationController": ("pods",),
    "Service": ("endpointslices",),
    "StatefulSet": ("pods", "controllerrevisions"),
}
"""What the controller of each built-in kind recreates. Custom controllers often only adopt objects."""
_EXCLUDED = (
    "backuprepositories.velero.io",
    "backups.velero.io",
    "csinodes",
    "nodes",
    "resticrepositories.velero.io",
    "restores.velero.io",
    "volumeattachments",
)
_END_TIMES = ("completionTime", "completionTimestamp", "finishedAt")
_GOOD_ENDS = ("Complete", "Completed", "Finished", "PartiallyFailed", "Succeeded")
_BAD_ENDS = ("Error", "Failed", "FailedValidation")
_TASKS = ("Backup", "Job", "Restore", "Run", "Task", "Workflow")
"""Endings of kinds for which a failure is final. A failed database or cluster is still wanted."""
_LONG_LIVED = ("Canary", "ClusterServiceVersion", "DataVolume", "Rollout")
"""Kinds of Flagger, OLM, KubeVirt and Argo that report success for as long as they are in use."""


def skipped(values: Values, live_owners: Collection[tuple[str, str]] | None = None) -> dict[ObjectKey, RecoveryAction]:
    """Return the objects to skip, with the reason.

    ``live_owners`` has the namespace and old UID of each owner that is in the cluster; None assumes that all are. An
    object whose controller is neither there nor among ``values`` is not skipped: nothing would recreate it.
    """
    uids = {it["metadata"].get("uid") for it in values.values()}
    paused = {
        it["metadata"].get("uid") for key, it in values.items() if key.resource == "deployments" and _is_paused(it)
    }
    selecting = {
        (key.namespace, key.name)
        for key, it in values.items()
        if key.resource == "services" and (it.get("spec") or {}).get("selector")
    }
    found: dict[ObjectKey, RecoveryAction] = {}
    for key, value in values.items():
        uid = recreating_owner(key.resource, value).get("uid")
        has_controller = uid and (live_owners is None or uid in uids or (key.namespace, uid) in live_owners)
        has_service = key.resource == "endpoints" and (key.namespace, key.name) in selecting
        if has_ended(value):
            found[key] = RecoveryAction.ENDED
        elif key.resource in _EXCLUDED:
            found[key] = RecoveryAction.EXCLUDED
        elif (has_controller and uid not in paused) or has_service or _is_generated(key, value):
            found[key] = RecoveryAction.MADE_AGAIN
    return found


def recreating_owner(resource: str, value: Mapping[str, Json]) -> Mapping[str, Json]:
    """Return the reference to the built-in controller that recreates this object; empty if there is none."""
    owners = value["metadata"].get("ownerReferences") or ()
    return next((it for it in owners if it.get("controller") and resource in _RECREATES.get(built_in_kind(it), ())), {})


def _is_paused(deployment: Mapping[str, Json]) -> bool:
    """A paused Deployment creates no ReplicaSet."""
    return bool((deployment.get("spec") or {}).get("paused"))


def _is_generated(key: ObjectKey, value: Mapping[str, Json]) -> bool:
    """Whether the control plane writes the object although nothing owns it."""
    if (key.resource, key.name) == ("serviceaccounts", "default"):
        own = for_apply(value)  # it may have image pull secrets, which nothing recreates
        return {*own, *own["metadata"]} <= {"apiVersion", "kind", "metadata", "name", "namespace"}
    if key.resource == "secrets" and value.get("type") == OF_ACCOUNT:
        return is_generated_token(key.name, str((value["metadata"].get("annotations") or {}).get(ACCOUNT, "")))
    if (key.namespace, key.name) == ("default", "kubernetes") and key.resource in _OF_API_SERVER:
        return True
    return key.resource in _TRANSIENT or (key.resource, key.name) == ("configmaps", "kube-root-ca.crt")


def has_ended(value: Mapping[str, Json]) -> bool:
    """Whether the object is finished work, which would run again if it were recreated."""
    status = value.get("status")
    if not isinstance(status, Mapping):
        return False
    match built_in_kind(value):
        case "Job":
            return "True" in (_condition(status, "Complete"), _condition(status, "Failed"))
        case "Pod":
            return status.get("phase") in ("Succeeded", "Failed")
        case "" if _is_custom(value):
            return _custom_has_ended(str(value.get("kind", "")), status)
    return False


def _is_custom(value: Mapping[str, Json]) -> bool:
    """Whether it is no built-in kind. Of the groups below k8s.io, only that of volume snapshots has finished work."""
    group = str(value.get("apiVersion", "")).partition("/")[0]
    return not group.endswith(".k8s.io") or group == "snapshot.storage.k8s.io"


def _custom_has_ended(kind: str, status: Mapping[str, Json]) -> bool:
    if kind == "VolumeSnapshot":  # it would take a new snapshot under the old name
        return status.get("readyToUse") is True
    if kind in _LONG_LIVED or _condition(status, "Available") == "True":
        return False
    phase = status.get("phase") or status.get("state")
    if phase in _GOOD_ENDS or any(status.get(name) for name in _END_TIMES):
        return True
    if "True" in (_condition(status, "Succeeded"), _condition(status, "Complete"), _condition(status, "Completed")):
        return True
    has_failed = phase in _BAD_ENDS or _condition(status, "Failed") == "True"
    return kind.endswith(_TASKS) and (has_failed or _condition(status, "Succeeded") == "False")


def _condition(status: Mapping[str, Json], name: str) -> Json:
    conditions = status.get("conditions")
    found = (it for it in conditions if isinstance(it, Mapping)) if isinstance(conditions, list) else iter(())
    return next((it.get("status") for it in found if it.get("type") == name), None)
