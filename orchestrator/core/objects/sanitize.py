"""Reduce a stored object to what its author wrote, by removing the fields that the cluster added."""

import re
from collections.abc import Collection, Mapping
from typing import Any

from orchestrator.core.objects.differences import diff_fields
from orchestrator.core.objects.served_versions import convert_crd_to_v1
from orchestrator.kubernetes import parked_pods

Json = Any

MASKED_VALUE = "set --show-secrets to see it"
"""The text that is shown instead of a Secret's value."""
_AUTHOR_METADATA = ("name", "namespace", "labels", "annotations")
"""The metadata fields that an object's author writes. The cluster writes all others."""
_SERVER_METADATA = (
    "creationTimestamp",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
)
"""Metadata that is set anew on every created object. Owner references are handled by the `owners` module."""
_TRANSIENT_FINALIZERS = ("batch.kubernetes.io/job-tracking", "foregroundDeletion", "orphan")
"""Finalizers that only apply to a single run of a Job or to a single deletion."""
LAST_APPLIED_ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
SYSTEM_ANNOTATIONS = (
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
    LAST_APPLIED_ANNOTATION,
)
"""Annotations that the control plane or kubectl writes. Source: Kubernetes documentation, "Well-Known Labels,
Annotations and Taints"."""
ACCOUNT_CREDENTIAL_TYPE = "kubernetes.io/service-account-token"
"""The type of a Secret that holds a service account's token."""
ACCOUNT_NAME_ANNOTATION = "kubernetes.io/service-account.name"
"""The annotation in which a token Secret names its service account."""
_ACCOUNT_MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
"""The directory in which a pod's service account token is mounted."""
_TOKEN_SUFFIX = re.compile(r"-token-[bcdfghjklmnpqrstvwxz2456789]{5}")
"""The suffix of a generated token Secret's name. Source: k8s.io/apimachinery pkg/util/rand."""


def built_in_kind(value: Mapping[str, Json]) -> str:
    """Return the kind of a built-in object, or an empty string if its API group contains a dot.

    Every custom API group contains a dot. The check is needed because a custom group may define its own `Job`.
    """
    return "" if "." in str(value.get("apiVersion", "")) else str(value.get("kind", ""))


def annotations_of(value: Mapping[str, Json]) -> dict[str, str]:
    return dict(value["metadata"].get("annotations") or {})


def system_annotations(value: Mapping[str, Json]) -> dict[str, str]:
    return {name: text for name, text in annotations_of(value).items() if name in SYSTEM_ANNOTATIONS}


def is_generated_token(name: str, account: str) -> bool:
    """Return whether a Secret's name shows that Kubernetes generated it as a token for the service account.

    Kubernetes generated such Secrets before version 1.24.
    """
    return _TOKEN_SUFFIX.fullmatch(name.removeprefix(account)) is not None


def is_generated_job_label(name: str) -> bool:
    return name.removeprefix("batch.kubernetes.io/") in ("controller-uid", "job-name")


def manifest_for_apply(value: Mapping[str, Json]) -> dict[str, Json]:
    """Return the object without the fields that the cluster added, ready for `kubectl apply`.

    A PersistentVolumeClaim keeps the name of its volume. Otherwise it would silently get a new, empty volume.
    """
    value = convert_crd_to_v1(value)
    stored_metadata = value.get("metadata") or {}
    metadata = {key: stored_metadata[key] for key in _AUTHOR_METADATA if stored_metadata.get(key)}
    if annotations := _without(metadata.get("annotations") or {}, *SYSTEM_ANNOTATIONS):
        metadata["annotations"] = annotations
    else:
        metadata.pop("annotations", None)
    manifest: dict[str, Json] = {key: content for key, content in value.items() if key != "status"}
    manifest["metadata"] = metadata
    if not built_in_kind(value):
        return manifest
    spec = dict(manifest.get("spec") or {})
    match value["kind"]:
        case "Service" if spec.get("clusterIP") != "None":
            spec = _without(spec, "clusterIP", "clusterIPs")
        case "Pod":
            spec = _clean_pod_spec(spec)
        case "Namespace":
            spec = {}
        case "Job" if not spec.get("manualSelector"):
            spec = _without(spec, "selector") | {"template": _clean_job_template(spec["template"])}
        case "PersistentVolume" if spec.get("claimRef"):
            spec["claimRef"] = _without(spec["claimRef"], "uid", "resourceVersion")
        case "ServiceAccount":
            account = stored_metadata["name"]
            secrets = manifest.get("secrets") or ()
            secrets = [secret for secret in secrets if not is_generated_token(secret.get("name", ""), account)]
            manifest = _with_list(manifest, "secrets", secrets)
        case "Secret" if value.get("type") == ACCOUNT_CREDENTIAL_TYPE:
            manifest = _without(manifest, "data")  # the cluster writes a new token
    return manifest | {"spec": spec} if spec else _without(manifest, "spec")


def manifest_for_create(value: Mapping[str, Json], *, with_status: bool = False) -> dict[str, Json]:
    """Return the object as `recover` creates it: the result of ``manifest_for_apply`` plus some more metadata.

    The last-applied annotation is kept because the next `kubectl apply` needs it. Finalizers are kept so that
    a Kubernetes operator can still clean up when the object is deleted. ``with_status`` also keeps the status.
    """
    manifest = manifest_for_apply(value)
    stored_metadata = value["metadata"]
    metadata = dict(manifest["metadata"])
    if last_applied := annotations_of(value).get(LAST_APPLIED_ANNOTATION):
        metadata["annotations"] = {**metadata.get("annotations", {}), LAST_APPLIED_ANNOTATION: last_applied}
    finalizers = stored_metadata.get("finalizers") or ()
    metadata = _with_list(metadata, "finalizers", [name for name in finalizers if name not in _TRANSIENT_FINALIZERS])
    if stored_metadata.get("generateName"):
        metadata["generateName"] = stored_metadata["generateName"]
    status = {"status": value["status"]} if with_status and value.get("status") else {}
    return {**manifest, **status, "metadata": metadata}


def changed_fields(stored: Mapping[str, Json], written: Mapping[str, Json]) -> tuple[str, ...]:
    """Return the paths of the fields in which the object to be written differs from the object in the snapshot.

    The comparison ignores the status, the API version, and the metadata that the API server sets on every new object.
    """
    old, new = (
        {**_without(value, "status", "apiVersion"), "metadata": _without(value["metadata"], *_SERVER_METADATA)}
        for value in (stored, written)
    )
    if old == new:
        return ()
    if stored.get("kind") == "Namespace":
        old.pop("spec", None)  # a namespace's spec holds only the finalizer that every namespace gets
    for value in (old, new):
        value["metadata"].setdefault("annotations", {})
    return tuple(change.path for change in diff_fields(old, new))


def _clean_job_template(template: Mapping[str, Json]) -> dict[str, Json]:
    """Return a Job's pod template without the labels that refer to the old Job."""
    metadata = _without(template.get("metadata") or {}, "creationTimestamp")
    labels = metadata.get("labels") or {}
    kept_labels = {name: text for name, text in labels.items() if not is_generated_job_label(name)}
    return {**template, "metadata": metadata | {"labels": kept_labels}}


def _clean_pod_spec(spec: Mapping[str, Json]) -> dict[str, Json]:
    """Return a pod's spec without its node, numeric priority, ephemeral containers and token volume.

    The scheduler and the admission controllers set the node, the priority and the token volume again.
    """
    containers = [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    mounts = [*_mounts(container) for container in containers]
    token_volumes = {mount["name"] for mount in mounts if mount["mountPath"] == _ACCOUNT_MOUNT_PATH}
    cleaned = _without(spec, "nodeName", "priority", "ephemeralContainers")
    if spec.get("schedulerName") == parked_pods.SCHEDULER:  # no scheduler has this name; see `schedulers`
        cleaned["schedulerName"] = "default-scheduler"
    volumes = spec.get("volumes") or ()
    cleaned = _with_list(cleaned, "volumes", [volume for volume in volumes if volume["name"] not in token_volumes])
    for field in ("initContainers", "containers"):
        if cleaned.get(field):
            cleaned[field] = [_without_mounts(container, token_volumes) for container in cleaned[field]]
    return cleaned


def _without_mounts(container: Mapping[str, Json], volumes: Collection[str]) -> dict[str, Json]:
    mounts = [mount for mount in _mounts(container) if mount["name"] not in volumes]
    return _with_list(container, "volumeMounts", mounts)


def _mounts(container: Mapping[str, Json]) -> list[Json]:
    return container.get("volumeMounts") or []


def _with_list(mapping: Mapping[str, Json], name: str, items: list[Json]) -> dict[str, Json]:
    """Set a list, or omit it if it is empty, as the API server does."""
    return {**mapping, name: items} if items else _without(mapping, name)


def _without(mapping: Mapping[str, Json], *names: str) -> dict[str, Json]:
    return {name: value for name, value in mapping.items() if name not in names}


def mask_secret(value: Mapping[str, Json]) -> dict[str, Json]:
    """Return the object with its values masked if it is a Secret, and unchanged otherwise.

    Annotations are masked too, because kubectl and other tools copy a Secret's values into them.
    """
    if value.get("kind") != "Secret":
        return dict(value)
    data = {field: dict.fromkeys(value[field], MASKED_VALUE) for field in ("data", "stringData") if value.get(field)}
    metadata = dict(value.get("metadata") or {})
    if annotations := metadata.get("annotations"):
        metadata["annotations"] = {
            name: text if name == ACCOUNT_NAME_ANNOTATION else MASKED_VALUE for name, text in annotations.items()
        }
    return {**value, **data, "metadata": metadata}
