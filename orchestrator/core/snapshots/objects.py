"""Objects out of a snapshot: which are meant, and what of them a cluster can be given back. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from orchestrator.core.inventory.document import did_you_mean
from orchestrator.core.snapshots.served_versions import definition_v1
from orchestrator.errors import UsageError
from orchestrator.etcd.api_groups import served_as
from orchestrator.etcd.registry import OTHER

Json = Any

SHORT = {
    "cm": "configmaps",
    "crd": "customresourcedefinitions",
    "cj": "cronjobs",
    "deploy": "deployments",
    "ds": "daemonsets",
    "ep": "endpoints",
    "ev": "events",
    "hpa": "horizontalpodautoscalers",
    "ing": "ingress",
    "ingresses": "ingress",
    "netpol": "networkpolicies",
    "no": "nodes",
    "ns": "namespaces",
    "pdb": "poddisruptionbudgets",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "rc": "controllers",
    "replicationcontrollers": "controllers",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sc": "storageclasses",
    "sts": "statefulsets",
    "svc": "services",
}
"""kubectl's short names, and resources that etcd has under an older name (pkg/registry in kubernetes/kubernetes)."""

MASKED = "set --show-secrets to see it"
_OWN_METADATA = ("name", "namespace", "labels", "annotations")
"""What of an object's metadata its author wrote; the rest is the cluster's."""
_MADE = ("events", "leases", "masterleases", "ranges")
"""Resources that the cluster makes again."""
_OF_API_SERVER = ("services", "endpoints", "endpointslices")
"""How pods find the API server: it writes these itself, as `default/kubernetes`."""
_KEPT = ("secrets", "persistentvolumeclaims")
"""Resources that a controller would make again with another password, or another disk."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_WRITTEN = (
    "control-plane.alpha.kubernetes.io/leader",
    "deployment.kubernetes.io/revision",
    "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/last-change-trigger-time",
    "kubernetes.io/service-account.uid",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-provisioner",
    LAST_APPLIED,
)
"""Annotations that the control plane or kubectl writes. Source: Kubernetes documentation, "Well-Known Labels,
Annotations and Taints"."""
_OF_ACCOUNT = "kubernetes.io/service-account-token"
"""The type of a Secret with a service account's token."""
_ACCOUNT = "kubernetes.io/service-account.name"
_LOGIN_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
"""Where each pod has its service account's token."""
_GENERATED = re.compile(r"-token-[bcdfghjklmnpqrstvwxz2456789]{5}")
"""The end of a generated name: k8s.io/apimachinery pkg/util/rand."""


def resource_named(word: str, known: Collection[str]) -> str:
    """Return the resource that the operator means: plural, singular, kind or short name, with or without its group.

    Raises UsageError with the nearest one if the snapshot has none, or if several groups have it.
    """
    kind, _, group = word.lower().partition(".")
    wanted = SHORT.get(kind, kind)
    in_group = sorted(name for name in known if not group or served_as(name).startswith(f"{group}/"))
    for plural in (wanted, f"{wanted}s", f"{wanted}es", f"{wanted.removesuffix('y')}ies"):
        found = [name for name in in_group if name.partition(".")[0] in (plural, SHORT.get(plural))]
        built_in = [name for name in found if "." not in name]
        found = built_in or found
        if len(found) > 1:
            raise UsageError(f"{word} may mean {' or '.join(found)}: name one of them")
        if found:
            return found[0]
    names = sorted(name for name in known if name != OTHER)
    raise UsageError(f"the snapshot has no {word}{did_you_mean(wanted, names)}")


def is_made_again(resource: str, value: Mapping[str, Json]) -> bool:
    """Whether the cluster makes the object again: something else owns it, or a controller writes it."""
    metadata = value.get("metadata") or {}
    name = metadata.get("name")
    if any(_makes_again(owner, resource) for owner in metadata.get("ownerReferences") or ()):
        return True
    if (_built_in_kind(value), name) == ("ServiceAccount", "default"):
        own = for_apply(value)  # it may have secrets for images, which nobody makes again
        return {*own, *own["metadata"]} <= {"apiVersion", "kind", "metadata", "name", "namespace"}
    if value.get("type") == _OF_ACCOUNT:
        account = str((metadata.get("annotations") or {}).get(_ACCOUNT, ""))
        return _GENERATED.fullmatch(str(name).removeprefix(account)) is not None
    if (metadata.get("namespace"), name) == ("default", "kubernetes"):
        return resource in _OF_API_SERVER
    return resource in _MADE or (resource, name) == ("configmaps", "kube-root-ca.crt")


def _makes_again(owner: Mapping[str, Json], resource: str) -> bool:
    return bool(owner.get("controller")) and (resource not in _KEPT or _built_in_kind(owner) == "Pod")


def _built_in_kind(value: Mapping[str, Json]) -> str:
    """Its kind, or empty if its group has a dot. Every custom group has one, and may have its own `Job`."""
    return "" if "." in str(value.get("apiVersion", "")) else str(value.get("kind", ""))


def has_ended(value: Mapping[str, Json]) -> bool:
    """Whether this is a Job or a Pod that has run to its end. Made again, it would run once more."""
    status = value.get("status") or {}
    match _built_in_kind(value):
        case "Job":
            ends = [it for it in status.get("conditions") or () if it.get("type") in ("Complete", "Failed")]
            return any(it.get("status") == "True" for it in ends)
        case "Pod":
            return status.get("phase") in ("Succeeded", "Failed")
    return False


def services_with_selector(values: Iterable[Mapping[str, Json]]) -> frozenset[tuple[str, str]]:
    """Namespace and name of each Service among these objects for which the cluster writes the Endpoints."""
    found = (
        it["metadata"] for it in values if _built_in_kind(it) == "Service" and (it.get("spec") or {}).get("selector")
    )
    return frozenset((it.get("namespace"), it.get("name")) for it in found)


def are_written_for(value: Mapping[str, Json], services: Collection[tuple[str, str]]) -> bool:
    """Whether these are Endpoints that the cluster makes again: ``services`` are those with a selector, by namespace
    and name. Endpoints of a Service without one are written by people."""
    metadata = value.get("metadata") or {}
    return value.get("kind") == "Endpoints" and (metadata.get("namespace"), metadata.get("name")) in services


def for_apply(value: Mapping[str, Json]) -> dict[str, Json]:
    """Return the object as its author wrote it, for `kubectl apply`: without what its cluster has added.

    A claim keeps the name of its volume: without it, the claim would get an empty new volume, and nobody would notice.
    """
    value = definition_v1(value)
    given = value.get("metadata") or {}
    metadata = {key: given[key] for key in _OWN_METADATA if given.get(key)}
    if annotations := _without(metadata.get("annotations") or {}, *_WRITTEN):
        metadata["annotations"] = annotations
    else:
        metadata.pop("annotations", None)
    found = {key: part for key, part in value.items() if key != "status"} | {"metadata": metadata}
    if not _built_in_kind(value):
        return found
    spec = dict(found.get("spec") or {})
    match value["kind"]:
        case "Service" if spec.get("clusterIP") != "None":
            spec = _without(spec, "clusterIP", "clusterIPs")
        case "Pod":
            spec = _own_pod(spec)
        case "Namespace":
            spec = {}
        case "Job" if not spec.get("manualSelector"):
            spec = _without(spec, "selector") | {"template": _own_template(spec["template"])}
        case "PersistentVolume" if spec.get("claimRef"):
            spec["claimRef"] = _without(spec["claimRef"], "uid", "resourceVersion")
        case "ServiceAccount":
            found = _without(found, "secrets")
        case "Secret" if value.get("type") == _OF_ACCOUNT:
            found = _without(found, "data")  # the cluster writes a new token
    return found | {"spec": spec} if spec else _without(found, "spec")


def _own_template(template: Mapping[str, Json]) -> dict[str, Json]:
    """A Job's template without the labels that name the old Job."""
    metadata = _without(template.get("metadata") or {}, "creationTimestamp")
    labels = metadata.get("labels") or {}
    own = {name: text for name, text in labels.items() if not name.endswith(("controller-uid", "job-name"))}
    return {**template, "metadata": metadata | {"labels": own}}


def _own_pod(spec: Mapping[str, Json]) -> dict[str, Json]:
    """A pod's spec without its node, its priority's number and the volume with its token: admission adds them."""
    containers = [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    mounts = [mount for it in containers for mount in it.get("volumeMounts") or ()]
    tokens = {mount["name"] for mount in mounts if mount["mountPath"] == _LOGIN_FOLDER}
    found = _without(spec, "nodeName", "priority", "ephemeralContainers")
    if volumes := [it for it in spec.get("volumes") or () if it["name"] not in tokens]:
        found["volumes"] = volumes
    else:
        found.pop("volumes", None)
    for part in ("initContainers", "containers"):
        if found.get(part):
            found[part] = [_without_mounts(it, tokens) for it in found[part]]
    return found


def _without_mounts(container: Mapping[str, Json], volumes: Collection[str]) -> dict[str, Json]:
    mounts = [it for it in container.get("volumeMounts") or () if it["name"] not in volumes]
    return _without(container, "volumeMounts") | ({"volumeMounts": mounts} if mounts else {})


def _without(mapping: Mapping[str, Json], *names: str) -> dict[str, Json]:
    return {name: value for name, value in mapping.items() if name not in names}


def masked(value: Mapping[str, Json]) -> dict[str, Json]:
    """Return the object without the values of a Secret. kubectl and other tools repeat them in annotations."""
    if value.get("kind") != "Secret":
        return dict(value)
    data = {part: dict.fromkeys(value[part], MASKED) for part in ("data", "stringData") if value.get(part)}
    metadata = dict(value.get("metadata") or {})
    if annotations := metadata.get("annotations"):
        metadata["annotations"] = {name: text if name == _ACCOUNT else MASKED for name, text in annotations.items()}
    return {**value, **data, "metadata": metadata}
