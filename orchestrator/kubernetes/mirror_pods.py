"""Turn a mirror pod, which is kubelet's copy of a static pod in the API, back into a manifest.

Source: Kubernetes, pkg/kubelet/config/common.go (applyDefaults) and pkg/kubelet/pod/mirror_client.go.
"""

from __future__ import annotations

from typing import Any, NamedTuple

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
_KUBELET_ANNOTATIONS = "kubernetes.io/config."
_ADDED_TO_SPEC = ("nodeName", "ephemeralContainers", "serviceAccount", "serviceAccountName", "imagePullSecrets")
"""What kubelet or an admission webhook adds. From 1.34 on, kubelet refuses a static pod that refers to API objects."""


class MirrorPod(NamedTuple):
    node: str
    manifest: dict[str, Any]


def read_mirror_pod(pod: dict[str, Any]) -> MirrorPod | None:
    """Return None for any other pod. The manifest keeps the defaults that were filled in, which change nothing."""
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
    return MirrorPod(node, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
