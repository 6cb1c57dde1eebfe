"""Compare a StatefulSet's pod with its successor."""

from __future__ import annotations

import json
import re

from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, PROTOBUF_PREFIX, read_document
from orchestrator.kubernetes.outlines import as_mapping, patch_object, read_any_kind, read_outline
from orchestrator.kubernetes.parked_pods import SCHEDULER

_TOKEN_VOLUME = re.compile(rb"kube-api-access-[a-z0-9]{5}")
"""The API server generates this name for each pod (plugin/pkg/admission/serviceaccount)."""


def has_same_spec(older: bytes, newer: bytes) -> bool:
    """Return whether two stored pods differ only in where they run. Raises ObjectError.

    The owner and its revision are not enough, because a webhook may have changed either pod.
    """
    if older.startswith(ENCRYPTED_PREFIX) or newer.startswith(ENCRYPTED_PREFIX):
        return False
    placement: dict[str, None] = {"nodeName": None}
    if SCHEDULER.encode() in older:  # an earlier restore has released it
        placement["schedulerName"] = None
    return _origin(older) == _origin(newer) and _spec(older, placement) == _spec(newer, placement)


def _origin(pod: bytes) -> tuple[list[str], str | None]:
    metadata = read_outline("PodMetadata", pod).metadata
    owners = [owner.uid for owner in metadata.ownerReferences if owner.controller]
    return owners, as_mapping(metadata.labels).get("controller-revision-hash")


def _spec(pod: bytes, dropped: dict[str, None]) -> bytes:
    pod = patch_object("Pod", pod, {"spec": dropped})
    if pod.startswith(PROTOBUF_PREFIX):
        return _TOKEN_VOLUME.sub(b"", read_any_kind(pod).raw.spec)
    return _TOKEN_VOLUME.sub(b"", json.dumps(read_document(pod)["spec"], sort_keys=True).encode())
