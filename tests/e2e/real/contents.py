"""Every object that an API server shows, to compare with what it showed when the backup was taken."""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from tests.e2e.real.cluster import Real

Contents = Mapping[str, str]
"""`UID` and a hash of its content by `Kind/namespace/name`."""
BALLAST = "ballast"
"""The label of objects that only make a snapshot large. kubectl takes minutes to print 400 MB of them."""
_NOT_STORED = {"componentstatuses"}
_NEVER_STILL = {"events", "events.events.k8s.io"}
_MIRROR = "kubernetes.io/config.mirror"
"""The annotation of a pod that kubelet shows for a manifest on its host; kubelet makes it anew."""
_OF_A_SERVER = "apiserver.kubernetes.io/identity"
"""The label of an API server's own lease, which it makes anew when it starts, from Kubernetes 1.37 on."""
_ONLY_IDENTITY = {"Node", "Lease", "Endpoints", "EndpointSlice"}
"""Components rewrite them all the time: only that they are the same objects is asked."""


def contents(real: Real, host: str = "") -> Contents:
    """Every object of every resource, as one API server shows it, but for what is made anew, and ballast."""
    kinds = set(real.kubectl("api-resources", "--verbs=list", "--output=name", host=host).split())
    chosen = ",".join(sorted(kinds - _NOT_STORED - _NEVER_STILL))
    text = real.kubectl("get", chosen, "--all-namespaces", f"--selector=!{BALLAST}", "--output=json", host=host)
    listed = json.loads(text)["items"]
    return {_key(it): identity(it) for it in listed if not _is_made_anew(it["metadata"])}


def changes(before: Contents, after: Contents) -> list[str]:
    """What is there too much, missing, or another, one line each."""
    return [
        *(f"made since: {key}" for key in sorted(after.keys() - before.keys())),
        *(f"missing: {key}" for key in sorted(before.keys() - after.keys())),
        *(f"changed: {key}" for key in sorted(before.keys() & after.keys()) if before[key] != after[key]),
    ]


def _is_made_anew(metadata: Mapping[str, Any]) -> bool:
    return _MIRROR in metadata.get("annotations", {}) or _OF_A_SERVER in metadata.get("labels", {})


def _key(item: Mapping[str, Any]) -> str:
    metadata = item["metadata"]
    return f"{item['kind']}/{metadata.get('namespace', '')}/{metadata['name']}"


def identity(item: Mapping[str, Any]) -> str:
    """The object's own content: without its status and what the API server notes about it."""
    uid = str(item["metadata"]["uid"])
    if item["kind"] in _ONLY_IDENTITY:
        return uid
    content = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    content["labels"] = item["metadata"].get("labels", {})
    return f"{uid} {sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:12]}"
