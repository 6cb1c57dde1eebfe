"""What recovered objects need outside their namespace: classes, cluster roles and their bindings, webhooks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from orchestrator.core.objects.authored import ACCOUNT, OF_ACCOUNT, built_in_kind
from orchestrator.core.objects.recovery import CLAIMS, Values
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

BINDINGS, _ROLES, _STORAGE = "clusterrolebindings", "clusterroles", "storageclasses"
CLUSTER_WIDE = (BINDINGS, _ROLES, _STORAGE, "ingressclasses", "priorityclasses", "runtimeclasses")
WEBHOOKS = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_TEMPLATE = ("spec", "template", "spec")
_POD_SPECS = {
    "CronJob": ("spec", "jobTemplate", *_TEMPLATE),
    "Pod": ("spec",),
    **dict.fromkeys(
        ("DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController", "StatefulSet"), _TEMPLATE
    ),
}


def needs(values: Values, bindings: Values) -> dict[ObjectKey, ObjectKey]:
    """Return each cluster-wide object that ``values`` need, with one object that needs it.

    ``bindings`` are the snapshot's ClusterRoleBindings: they give the chosen service accounts their rights.
    """
    namespaces = {key.namespace for key in values}
    found = {needed: key for key, value in values.items() for needed in _named_by(key, value)}
    for key, binding in bindings.items():
        for subject in binding.get("subjects") or ():
            namespace = subject.get("namespace", "")
            account = ObjectKey("serviceaccounts", namespace, subject.get("name", ""))
            is_chosen = account in values or (account.name == "default" and namespace in namespaces)
            if subject.get("kind") == "ServiceAccount" and is_chosen:
                found |= dict.fromkeys((key, *_named_by(key, binding)), account)
    return {needed: key for needed, key in sorted(found.items()) if needed not in values}


def _named_by(key: ObjectKey, value: Mapping[str, Json]) -> Iterator[ObjectKey]:
    named: list[tuple[str, Json]] = []
    if path := _POD_SPECS.get(built_in_kind(value)):
        pod = _at(value, *path) or {}
        named += [("priorityclasses", pod.get("priorityClassName")), ("runtimeclasses", pod.get("runtimeClassName"))]
        claims = _at(value, "spec", "volumeClaimTemplates") or ()
        named += [(_STORAGE, _at(it, "spec", "storageClassName")) for it in claims]
    elif key.resource == CLAIMS:
        named.append((_STORAGE, _at(value, "spec", "storageClassName")))
    elif key.resource == "ingress":
        named.append(("ingressclasses", _at(value, "spec", "ingressClassName")))
    elif key.resource in ("rolebindings", BINDINGS) and _at(value, "roleRef", "kind") == "ClusterRole":
        named.append((_ROLES, _at(value, "roleRef", "name")))
    return (ObjectKey(resource, "", name) for resource, name in named if name)


def _at(value: Json, *path: str) -> Json:
    for name in path:
        value = (value or {}).get(name)
    return value


def account_of_token(key: ObjectKey, value: Mapping[str, Json]) -> ObjectKey | None:
    """Return the service account of a token Secret. Without it, the token controller deletes the Secret."""
    name = _at(value, "metadata", "annotations", ACCOUNT) if value.get("type") == OF_ACCOUNT else None
    return ObjectKey("serviceaccounts", key.namespace, name) if name and name != "default" else None


def runs_pods(value: Mapping[str, Json]) -> bool:
    """Whether the object is a pod or creates some."""
    return built_in_kind(value) in _POD_SPECS


def webhook_fault(webhook: str, configurations: Mapping[str, Iterable[Mapping[str, Json]]]) -> str:
    """Say which configuration has a webhook that does not answer. ``configurations`` are the live ones by resource."""
    for resource, of_resource in configurations.items():
        for configuration in of_resource:
            if any(it.get("name") == webhook for it in configuration.get("webhooks") or ()):
                return f"the webhook {webhook} of {resource}/{configuration['metadata']['name']} does not answer"
    return f"the webhook {webhook} does not answer"
