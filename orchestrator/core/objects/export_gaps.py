"""Find what an export for `kubectl apply` lacks. Unlike `recover`, it cannot ask the cluster what exists."""

from collections.abc import Collection

from orchestrator.core.objects.dependencies import ordinal_claims, pod_needs, runs_pods
from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.recovery import NAMESPACES, ObjectsByKey
from orchestrator.core.objects.sanitize import built_in_kind
from orchestrator.core.objects.skip_rules import is_generated
from orchestrator.kubernetes.registry import ObjectKey

_OWNER_RESOURCES = {
    "CronJob": "cronjobs",
    "DaemonSet": "daemonsets",
    "Deployment": "deployments",
    "Service": "services",
    "StatefulSet": "statefulsets",
}
"""The owners that users create themselves."""


def absent_claims(values: ObjectsByKey, present: Collection[ObjectKey]) -> dict[ObjectKey, list[ObjectKey]]:
    """Return the StatefulSets that may start on an empty volume, each with its PVCs that are not ``present``."""
    found = {}
    for key, value in values.items():
        if key.resource != "statefulsets":
            continue
        if claims := [claim for claim in ordinal_claims(key, value) if claim not in present]:
            found[key] = claims
    return found


def lost_references(values: ObjectsByKey, stored: Collection[ObjectKey]) -> list[ObjectKey]:
    """Return what the objects refer to, but a damaged file lacks. A lost page leaves no other trace of its keys."""
    referenced = {ObjectKey(NAMESPACES, "", key.namespace) for key in values if key.namespace}
    for key, value in values.items():
        if runs_pods(value):
            referenced.update(pod_needs(key, value))
        if key.resource == "statefulsets":
            referenced.update(ordinal_claims(key, value))
        for owner in owner_references(value):
            if resource := _OWNER_RESOURCES.get(built_in_kind(owner)):
                referenced.add(ObjectKey(resource, key.namespace, owner["name"]))
    return sorted(key for key in referenced if key not in stored and not is_generated(key, {"metadata": {}}))
