"""Read a mirror pod, which is kubelet's copy of a static pod in the API.

Admission changes that copy, and not the pod that runs. The API server notes kubelet's fields in `managedFields` before
admission (k8s.io/apiserver, pkg/endpoints/handlers/create.go). That reveals an added field, but not a changed value.

Source: Kubernetes, pkg/kubelet/config/common.go (applyDefaults) and pkg/kubelet/pod/mirror_client.go.
"""

import json
from typing import Any, NamedTuple

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
_KUBELET_ANNOTATIONS = "kubernetes.io/config."
_ADDED_TO_SPEC = ("nodeName", "ephemeralContainers", "serviceAccount", "serviceAccountName", "imagePullSecrets")
"""What kubelet or an admission webhook adds. From 1.34 on, kubelet refuses a static pod that refers to API objects."""


class MirrorPod(NamedTuple):
    """A mirror pod in the form of a manifest.

    Attributes:
        manifest: The whole pod, including the changes that admission made.
        sent: The pod with only the fields that kubelet sent; None if those are not recorded.
        running_images: What the container runtime reported, by container.
    """

    node: str
    manifest: dict[str, Any]
    sent: dict[str, Any] | None
    running_images: dict[str, str]


def read_mirror_pod(pod: dict[str, Any]) -> MirrorPod | None:
    """Return None unless this is a mirror pod. The manifest keeps the filled-in defaults, which are harmless."""
    match pod:
        case {"metadata": {"name": str(name), "annotations": dict(annotations)}, "spec": {"nodeName": str(node)}}:
            if MIRROR_ANNOTATION not in annotations:
                return None
        case _:
            return None
    metadata = {
        "name": name.removesuffix(f"-{node}"),
        "namespace": pod["metadata"].get("namespace"),
        "labels": pod["metadata"].get("labels") or {},
        "annotations": {key: text for key, text in annotations.items() if _KUBELET_ANNOTATIONS not in str(key)},
    }
    spec = {key: value for key, value in pod["spec"].items() if key not in _ADDED_TO_SPEC}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    sent = None
    for entry in entries(pod["metadata"], "managedFields"):
        match entry:
            case {"fieldsV1": {"f:spec": {"f:nodeName": _} as fields}}:  # only the pod's creator has set its Node
                sent = manifest | {"spec": _only_fields(spec, fields)}
    statuses = entries(pod.get("status"), "containerStatuses")
    images = {str(status.get("name")): str(status.get("image", "")) for status in statuses}
    return MirrorPod(node, manifest, sent, images)


def entries(parent: object, key: str) -> list[dict[str, Any]]:
    """Return the objects in a list of a pod, whatever shape the pod really has."""
    found = parent.get(key) if isinstance(parent, dict) else None
    if not isinstance(found, list):
        return []
    return [entry for entry in found if isinstance(entry, dict)]


def _only_fields(value: Any, fields: Any) -> Any:
    """Keep what ``fields`` lists, in the format FieldsV1. A field without children stands for its whole value."""
    if not fields or not isinstance(fields, dict):
        return value
    if isinstance(value, list):
        return [_only_fields(item, own) for item in value for key, own in fields.items() if _is_key_of(item, key)]
    if not isinstance(value, dict):
        return value
    kept = {}
    for name, child in value.items():
        own = fields.get(f"f:{name}")
        was_empty = not own and name in ("resources", "securityContext")
        if name == "image":  # `kubectl set image` takes this field away from kubelet
            kept[name] = child
        elif own is not None and not was_empty:
            kept[name] = _only_fields(child, own)
    return kept


def _is_key_of(item: object, key: str) -> bool:
    if not isinstance(item, dict) or not key.startswith("k:{"):
        return False
    return all(item.get(name) == value for name, value in json.loads(key.removeprefix("k:")).items())
