"""Find what recovered objects depend on: classes, cluster roles and their bindings, service accounts and webhooks.

The classes are StorageClasses, IngressClasses, PriorityClasses and RuntimeClasses.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from orchestrator.core.objects.recovery import PVCS, ObjectsByKey
from orchestrator.core.objects.sanitize import ACCOUNT_CREDENTIAL_TYPE, ACCOUNT_NAME_ANNOTATION, built_in_kind
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

CLUSTER_ROLE_BINDINGS, _CLUSTER_ROLES, _STORAGE_CLASSES = "clusterrolebindings", "clusterroles", "storageclasses"
DEPENDENCY_RESOURCES = (
    CLUSTER_ROLE_BINDINGS,
    _CLUSTER_ROLES,
    _STORAGE_CLASSES,
    "ingressclasses",
    "priorityclasses",
    "runtimeclasses",
)
"""The cluster-wide resources whose objects a recovered object may need."""
WEBHOOK_RESOURCES = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_POD_REFERENCES = {
    **dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), "configmaps"),
    **dict.fromkeys(("secret", "secretRef", "secretKeyRef"), "secrets"),
    "persistentVolumeClaim": PVCS,
}
_TEMPLATE_PATH = ("spec", "template", "spec")
_POD_SPEC_PATHS = {
    "CronJob": ("spec", "jobTemplate", *_TEMPLATE_PATH),
    "Pod": ("spec",),
    **dict.fromkeys(
        ("DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController", "StatefulSet"), _TEMPLATE_PATH
    ),
}


def cluster_wide_dependencies(values: ObjectsByKey, bindings: ObjectsByKey) -> dict[ObjectKey, ObjectKey]:
    """Find the cluster-wide objects that the selected objects need, but that are not selected themselves.

    ``values`` are the objects that are selected for recovery. The result maps each missing object to one selected
    object that needs it. ``bindings`` are the snapshot's ClusterRoleBindings. A selected service account needs the
    bindings that grant it permissions, and the ClusterRoles of those bindings.
    """
    namespaces = {key.namespace for key in values}
    needed_by = {needed: key for key, value in values.items() for needed in _referenced_objects(key, value)}
    for key, binding in bindings.items():
        for subject in binding.get("subjects") or ():
            namespace = subject.get("namespace", "")
            account = ObjectKey("serviceaccounts", namespace, subject.get("name", ""))
            is_selected = account in values or (account.name == "default" and namespace in namespaces)
            if subject.get("kind") == "ServiceAccount" and is_selected:
                needed_by |= dict.fromkeys((key, *_referenced_objects(key, binding)), account)
    return {needed: key for needed, key in sorted(needed_by.items()) if needed not in values}


def _referenced_objects(key: ObjectKey, value: Mapping[str, Json]) -> Iterator[ObjectKey]:
    """Yield the keys of the classes and ClusterRoles that an object refers to."""
    refs: list[tuple[str, Json]] = []
    if path := _POD_SPEC_PATHS.get(built_in_kind(value)):
        pod = _get_path(value, *path) or {}
        refs += [("priorityclasses", pod.get("priorityClassName")), ("runtimeclasses", pod.get("runtimeClassName"))]
        pvcs = _get_path(value, "spec", "volumeClaimTemplates") or ()
        refs += [(_STORAGE_CLASSES, _get_path(pvc, "spec", "storageClassName")) for pvc in pvcs]
    elif key.resource == PVCS:
        refs.append((_STORAGE_CLASSES, _get_path(value, "spec", "storageClassName")))
    elif key.resource == "ingress":
        refs.append(("ingressclasses", _get_path(value, "spec", "ingressClassName")))
    elif (
        key.resource in ("rolebindings", CLUSTER_ROLE_BINDINGS) and _get_path(value, "roleRef", "kind") == "ClusterRole"
    ):
        refs.append((_CLUSTER_ROLES, _get_path(value, "roleRef", "name")))
    return (ObjectKey(resource, "", name) for resource, name in refs if name)


def pod_needs(key: ObjectKey, value: Mapping[str, Json]) -> Iterator[ObjectKey]:
    """Yield what a workload's pods cannot start without. They may start without a pull Secret."""
    pod = _get_path(value, *_POD_SPEC_PATHS[built_in_kind(value)]) or {}
    parts = list(pod.get("volumes") or ())
    parts += [source for volume in parts for source in _get_path(volume, "projected", "sources") or ()]
    for container in (*(pod.get("containers") or ()), *(pod.get("initContainers") or ())):
        parts += container.get("envFrom") or ()
        parts += [variable.get("valueFrom") or {} for variable in container.get("env") or ()]
    yield pod_account(key, value)
    for part in parts:
        for field, resource in _POD_REFERENCES.items():
            reference = part.get(field) or {}
            name = reference.get("name") or reference.get("secretName") or reference.get("claimName")
            if name and not reference.get("optional"):
                yield ObjectKey(resource, key.namespace, name)


def ordinal_claims(key: ObjectKey, value: Mapping[str, Json]) -> Iterator[ObjectKey]:
    """Yield the PVCs of a StatefulSet's pods. Its controller creates an empty one for each that is missing."""
    spec = value.get("spec") or {}
    first = _get_path(spec, "ordinals", "start") or 0
    for template in spec.get("volumeClaimTemplates") or ():
        for ordinal in range(first, first + spec.get("replicas", 1)):
            yield ObjectKey(PVCS, key.namespace, f"{_get_path(template, 'metadata', 'name')}-{key.name}-{ordinal}")


def _get_path(value: Json, *path: str) -> Json:
    """Return the nested field at ``path``, or None if a part of the path is missing."""
    for name in path:
        value = (value or {}).get(name)
    return value


def token_service_account(key: ObjectKey, value: Mapping[str, Json]) -> ObjectKey | None:
    """Return the key of the service account that a token Secret belongs to.

    That account must exist, or the token controller deletes the Secret. Return None for any other object, and for a
    token of the `default` account, which every namespace has.
    """
    name = (
        _get_path(value, "metadata", "annotations", ACCOUNT_NAME_ANNOTATION)
        if value.get("type") == ACCOUNT_CREDENTIAL_TYPE
        else None
    )
    return ObjectKey("serviceaccounts", key.namespace, name) if name and name != "default" else None


def runs_pods(value: Mapping[str, Json]) -> bool:
    return built_in_kind(value) in _POD_SPEC_PATHS


def pod_account(key: ObjectKey, workload: Mapping[str, Json]) -> ObjectKey:
    name = _get_path(workload, *_POD_SPEC_PATHS[built_in_kind(workload)], "serviceAccountName")
    return ObjectKey("serviceaccounts", key.namespace, name or "default")


def describe_webhook_failure(webhook: str, configurations: Mapping[str, Iterable[Mapping[str, Json]]]) -> str:
    """Return a message that says that a webhook does not respond, and names the configuration that defines it.

    ``configurations`` holds the live webhook configurations, grouped by resource.
    """
    for resource, resource_configurations in configurations.items():
        for configuration in resource_configurations:
            if any(entry.get("name") == webhook for entry in configuration.get("webhooks") or ()):
                return f"the webhook {webhook} of {resource}/{configuration['metadata']['name']} does not respond"
    return f"the webhook {webhook} does not respond"
