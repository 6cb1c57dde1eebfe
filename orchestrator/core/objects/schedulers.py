"""Find the scheduler of a pod that a restore has parked.

A pod's `schedulerName` is immutable, so a released pod keeps the name that parked it. A new pod with that name would
stay Pending without any event. Parking does not record the name that it replaces.
"""

import json
from collections.abc import Mapping
from typing import Any

from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION, annotations_of, built_in_kind
from orchestrator.kubernetes.parked_pods import SCHEDULER
from orchestrator.kubernetes.registry import ObjectKey

Json = Any
Object = Mapping[str, Json]
_CONTROLLER_RESOURCES = {
    "Job": "jobs",
    "ReplicaSet": "replicasets",
    "ReplicationController": "controllers",
    "StatefulSet": "statefulsets",
}
"""The built-in controllers whose pods can be parked, with their directories in etcd."""


def was_parked(value: Object) -> bool:
    return built_in_kind(value) == "Pod" and _scheduler_of(value) == SCHEDULER


def controller_key(pod: Object, namespace: str) -> ObjectKey | None:
    """Return the key of the built-in controller that has the pod's template."""
    for owner in owner_references(pod):
        resource = _CONTROLLER_RESOURCES.get(built_in_kind(owner))
        if resource and owner.get("controller"):
            return ObjectKey(resource, namespace, owner["name"])
    return None


def with_own_scheduler(pod: Object, controller: Object | None) -> dict[str, Json]:
    """Return the pod with the scheduler of its controller's template, or else of its last `kubectl apply`.

    If neither specifies a scheduler, the pod is unchanged, and `manifest_for_apply` gives it the default scheduler.
    """
    if controller:
        return _with_scheduler_of(pod, controller.get("spec", {}).get("template"))
    try:
        applied = json.loads(annotations_of(pod)[LAST_APPLIED_ANNOTATION])
    except KeyError, ValueError:
        return dict(pod)
    return _with_scheduler_of(pod, applied)


def with_live_scheduler(value: Object, live: Object) -> dict[str, Json]:
    """Return a pod with the live pod's scheduler if either was parked, so that parking is not seen as an edit."""
    if was_parked(value) or was_parked(live):
        return _with_scheduler_of(value, live)
    return dict(value)


def _with_scheduler_of(pod: Object, source: Json) -> dict[str, Json]:
    if name := _scheduler_of(source):
        return {**pod, "spec": {**pod["spec"], "schedulerName": name}}
    return dict(pod)


def _scheduler_of(pod: Json) -> str | None:
    match pod:
        case {"spec": {"schedulerName": str(name)}}:
            return name
    return None
