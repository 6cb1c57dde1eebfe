"""An object as its author wrote it, without what its cluster has added."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any

from orchestrator.core.objects.differences import differences
from orchestrator.core.objects.served_versions import definition_v1

Json = Any

MASKED = "set --show-secrets to see it"
_OWN_METADATA = ("name", "namespace", "labels", "annotations")
"""What of an object's metadata its author wrote; the rest is the cluster's."""
_ALWAYS_NEW = (
    "creationTimestamp",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
)
"""Metadata that the API server sets. Owner references hold UIDs, and `owners` reports those that are lost."""
_PASSING_FINALIZERS = ("batch.kubernetes.io/job-tracking", "foregroundDeletion", "orphan")
"""Finalizers that belong to one Job's run or to one deletion."""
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
OF_ACCOUNT = "kubernetes.io/service-account-token"
"""The type of a Secret with a service account's token."""
ACCOUNT = "kubernetes.io/service-account.name"
_LOGIN_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
"""Where each pod has its service account's token."""
_GENERATED = re.compile(r"-token-[bcdfghjklmnpqrstvwxz2456789]{5}")
"""The end of a generated name: k8s.io/apimachinery pkg/util/rand."""


def built_in_kind(value: Mapping[str, Json]) -> str:
    """Return the kind, or empty if its group has a dot. Every custom group has one, and may have its own `Job`."""
    return "" if "." in str(value.get("apiVersion", "")) else str(value.get("kind", ""))


def is_generated_token(name: str, account: str) -> bool:
    """Whether the Secret is the token that Kubernetes before 1.24 generated for a service account."""
    return _GENERATED.fullmatch(name.removeprefix(account)) is not None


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
    if not built_in_kind(value):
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
            own = [it for it in found.get("secrets") or () if not is_generated_token(it.get("name", ""), given["name"])]
            found = _without(found, "secrets") | ({"secrets": own} if own else {})
        case "Secret" if value.get("type") == OF_ACCOUNT:
            found = _without(found, "data")  # the cluster writes a new token
    return found | {"spec": spec} if spec else _without(found, "spec")


def for_create(value: Mapping[str, Json], *, with_status: bool = False) -> dict[str, Json]:
    """Return the object for `recover`: ``for_apply``, and what makes it behave as it did.

    The next `kubectl apply` compares with the annotation that the last one wrote. Finalizers let an operator clean up.
    """
    wanted, given = for_apply(value), value["metadata"]
    metadata = dict(wanted["metadata"])
    if noted := (given.get("annotations") or {}).get(LAST_APPLIED):
        metadata["annotations"] = {**metadata.get("annotations", {}), LAST_APPLIED: noted}
    if finalizers := [it for it in given.get("finalizers") or () if it not in _PASSING_FINALIZERS]:
        metadata["finalizers"] = finalizers
    if given.get("generateName"):
        metadata["generateName"] = given["generateName"]
    status = {"status": value["status"]} if with_status and value.get("status") else {}
    return {**wanted, **status, "metadata": metadata}


def changed_fields(stored: Mapping[str, Json], written: Mapping[str, Json]) -> tuple[str, ...]:
    """List the fields that are not written as they are stored, apart from those that every new object gets anew."""
    old, new = (
        {**_without(it, "status", "apiVersion"), "metadata": _without(it["metadata"], *_ALWAYS_NEW)}
        for it in (stored, written)
    )
    if old == new:
        return ()
    if stored.get("kind") == "Namespace":
        old.pop("spec", None)  # its only field is the finalizer that every namespace gets
    for it in (old, new):
        it["metadata"].setdefault("annotations", {})
    return tuple(it.path for it in differences(old, new))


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
        metadata["annotations"] = {name: text if name == ACCOUNT else MASKED for name, text in annotations.items()}
    return {**value, **data, "metadata": metadata}
