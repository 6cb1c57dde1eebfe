"""List every object on an API server, to compare the cluster with its state at backup time."""

import json
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from harness.real.cluster import RealCluster

Contents = Mapping[str, str]
"""Each object's UID and content hash, keyed by `Kind/namespace/name`."""
BALLAST = "ballast"
"""The label of objects that only make a snapshot large. kubectl takes minutes to print 400 MB of them."""
_NOT_STORED = {"componentstatuses"}
_VOLATILE = {"events", "events.events.k8s.io"}
_MIRROR = "kubernetes.io/config.mirror"
"""The annotation of a static pod's mirror pod, which kubelet recreates."""
_SERVER_IDENTITY = "apiserver.kubernetes.io/identity"
"""The label of an API server's own lease. From Kubernetes 1.37 on, the server recreates the lease at startup."""
_UID_ONLY = {"Node", "Lease", "Endpoints", "EndpointSlice"}
"""Components rewrite these kinds constantly, so only their UIDs are compared."""


def contents(real: RealCluster, host: str = "") -> Contents:
    """Return every object that one API server lists, except recreated objects and ballast."""
    kinds = set(real.kubectl("api-resources", "--verbs=list", "--output=name", host=host).split())
    chosen = ",".join(sorted(kinds - _NOT_STORED - _VOLATILE))
    text = real.kubectl("get", chosen, "--all-namespaces", f"--selector=!{BALLAST}", "--output=json", host=host)
    listed = json.loads(text)["items"]
    return {_key(item): identity(item) for item in listed if not _is_recreated(item["metadata"])}


def changes(before: Contents, after: Contents) -> list[str]:
    """Return one line for each added, missing or changed object."""
    return [
        *(f"made since: {key}" for key in sorted(after.keys() - before.keys())),
        *(f"missing: {key}" for key in sorted(before.keys() - after.keys())),
        *(f"changed: {key}" for key in sorted(before.keys() & after.keys()) if before[key] != after[key]),
    ]


def _is_recreated(metadata: Mapping[str, Any]) -> bool:
    return _MIRROR in metadata.get("annotations", {}) or _SERVER_IDENTITY in metadata.get("labels", {})


def _key(item: Mapping[str, Any]) -> str:
    metadata = item["metadata"]
    return f"{item['kind']}/{metadata.get('namespace', '')}/{metadata['name']}"


def identity(item: Mapping[str, Any]) -> str:
    """Return the object's UID and a hash of its labels and content, ignoring status and other metadata."""
    uid = str(item["metadata"]["uid"])
    if item["kind"] in _UID_ONLY:
        return uid
    content = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    content["labels"] = item["metadata"].get("labels", {})
    return f"{uid} {sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:12]}"
