"""Decide which selected objects a recovery skips, because the cluster recreates them or they must stay deleted.

Sources: the controllers in kubernetes/kubernetes pkg/controller; `nonRestorableResources` in vmware-tanzu/velero
pkg/controller/restore_controller.go.
"""

from collections.abc import Collection, Mapping
from typing import Any

from orchestrator.core.objects.recovery import ObjectsByKey, RecoveryAction
from orchestrator.core.objects.sanitize import (
    ACCOUNT_CREDENTIAL_TYPE,
    ACCOUNT_NAME_ANNOTATION,
    built_in_kind,
    is_generated_token,
    manifest_for_apply,
)
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_TRANSIENT_RESOURCES = ("events", "leases", "masterleases", "peerserverleases", "ranges")
_API_SERVER_RESOURCES = ("services", "endpoints", "endpointslices")
"""The resources in which the API server maintains its own object, `default/kubernetes`."""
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
"""The resources that each built-in controller recreates. Custom controllers often only adopt existing objects."""
_EXCLUDED_RESOURCES = (
    "backuprepositories.velero.io",
    "backups.velero.io",
    "csinodes",
    "nodes",
    "resticrepositories.velero.io",
    "restores.velero.io",
    "volumeattachments",
)
"""The resources whose objects are recovered only if the user names them."""
_FINISH_TIME_FIELDS = ("completionTime", "completionTimestamp", "finishedAt")
_COMPLETED_PHASES = ("Complete", "Completed", "Finished", "PartiallyFailed", "Succeeded")
_FAILED_PHASES = ("Error", "Failed", "FailedValidation")
_TASK_KIND_SUFFIXES = ("Backup", "Job", "Restore", "Run", "Task", "Workflow")
"""Suffixes of the kinds that represent one-off tasks, for which a failure is final.

A failed object of any other kind, such as a database, is still needed.
"""
_LONG_LIVED_KINDS = ("Canary", "ClusterServiceVersion", "DataVolume", "Rollout")
"""Kinds from Flagger, OLM, KubeVirt and Argo that report success while they are still in use."""


def objects_to_skip(
    values: ObjectsByKey, live_owners: Collection[tuple[str, str]] | None = None
) -> dict[ObjectKey, RecoveryAction]:
    """Return the objects to skip, each with the action that says why.

    ``values`` are the objects that are selected for recovery. An object that has a controller is skipped only if that
    controller is in the cluster or among ``values``, because otherwise nothing would recreate the object.

    ``live_owners`` identifies each owner that is in the cluster by its namespace and the UID that it had in the
    snapshot. If ``live_owners`` is None, all owners are assumed to exist.
    """
    uids = {value["metadata"].get("uid") for value in values.values()}
    deployments = [value for key, value in values.items() if key.resource == "deployments"]
    paused_uids = {value["metadata"].get("uid") for value in deployments if _is_paused(value)}
    skipped_objects: dict[ObjectKey, RecoveryAction] = {}
    for key, value in values.items():
        uid = recreating_owner(key.resource, value).get("uid")
        owner_exists = live_owners is None or uid in uids or (key.namespace, uid) in live_owners
        has_controller = uid and owner_exists and uid not in paused_uids
        has_service = key.resource == "endpoints" and _has_selector(values.get(key._replace(resource="services"), {}))
        if is_finished_work(value):
            skipped_objects[key] = RecoveryAction.FINISHED
        elif key.resource in _EXCLUDED_RESOURCES:
            skipped_objects[key] = RecoveryAction.EXCLUDED
        elif has_controller or has_service or is_generated(key, value):
            skipped_objects[key] = RecoveryAction.RECREATED_BY_CONTROLLER
    return skipped_objects


def recreating_owner(resource: str, value: Mapping[str, Json]) -> Mapping[str, Json]:
    """Return the owner reference to the built-in controller that recreates the object, or an empty mapping."""
    owners: Collection[Mapping[str, Json]] = value["metadata"].get("ownerReferences") or ()
    for owner in owners:
        if owner.get("controller") and resource in _RECREATES.get(built_in_kind(owner), ()):
            return owner
    return {}


def _has_selector(service: Mapping[str, Json]) -> bool:
    return bool((service.get("spec") or {}).get("selector"))


def _is_paused(deployment: Mapping[str, Json]) -> bool:
    """Return whether a Deployment is paused, in which case it does not create a ReplicaSet."""
    return bool((deployment.get("spec") or {}).get("paused"))


def is_generated(key: ObjectKey, value: Mapping[str, Json]) -> bool:
    """Return whether the control plane creates the object even though it has no owner."""
    if (key.resource, key.name) == ("serviceaccounts", "default"):
        # The control plane recreates only the bare account, without additions such as image pull secrets.
        manifest = manifest_for_apply(value)
        return {*manifest, *manifest["metadata"]} <= {"apiVersion", "kind", "metadata", "name", "namespace"}
    if key.resource == "secrets" and value.get("type") == ACCOUNT_CREDENTIAL_TYPE:
        return is_generated_token(
            key.name, str((value["metadata"].get("annotations") or {}).get(ACCOUNT_NAME_ANNOTATION, ""))
        )
    if (key.namespace, key.name) == ("default", "kubernetes") and key.resource in _API_SERVER_RESOURCES:
        return True
    return key.resource in _TRANSIENT_RESOURCES or (key.resource, key.name) == ("configmaps", "kube-root-ca.crt")


def is_finished_work(value: Mapping[str, Json]) -> bool:
    """Return whether the object represents finished work, which would run again if the object were recreated."""
    status = value.get("status")
    if not isinstance(status, Mapping):
        return False
    match built_in_kind(value):
        case "Job":
            return "True" in (_condition_status(status, "Complete"), _condition_status(status, "Failed"))
        case "Pod":
            return status.get("phase") in ("Succeeded", "Failed")
        case "" if _is_custom(value):
            return _is_custom_finished(str(value.get("kind", "")), status)
    return False


def _is_custom(value: Mapping[str, Json]) -> bool:
    """Return whether an object whose API group contains a dot is treated as a custom resource.

    The groups under k8s.io count as built-in, because their objects never represent finished work. The exception is the
    group of volume snapshots.
    """
    group = str(value.get("apiVersion", "")).partition("/")[0]
    return not group.endswith(".k8s.io") or group == "snapshot.storage.k8s.io"


def _is_custom_finished(kind: str, status: Mapping[str, Json]) -> bool:
    """Guess from common status conventions whether a custom object represents finished work."""
    if kind == "VolumeSnapshot":  # recreating it would take a new snapshot under the old name
        return status.get("readyToUse") is True
    if kind in _LONG_LIVED_KINDS or _condition_status(status, "Available") == "True":
        return False
    phase = status.get("phase") or status.get("state")
    if phase in _COMPLETED_PHASES or any(status.get(name) for name in _FINISH_TIME_FIELDS):
        return True
    if any(_condition_status(status, name) == "True" for name in ("Succeeded", "Complete", "Completed")):
        return True
    has_failed = phase in _FAILED_PHASES or _condition_status(status, "Failed") == "True"
    return kind.endswith(_TASK_KIND_SUFFIXES) and (has_failed or _condition_status(status, "Succeeded") == "False")


def _condition_status(status: Mapping[str, Json], name: str) -> Json:
    conditions = status.get("conditions")
    if not isinstance(conditions, list):
        return None
    for condition in conditions:
        if isinstance(condition, Mapping) and condition.get("type") == name:
            return condition.get("status")
    return None
