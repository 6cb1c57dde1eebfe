"""Compare a pod with its successor."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, METADATA, PROTOBUF_PREFIX, open_envelope, read_document
from orchestrator.kubernetes.outlines import Outline, as_mapping, patch_object, read_any_kind, read_outline
from orchestrator.kubernetes.parked_pods import SCHEDULER

_TOKEN_VOLUME = re.compile(rb"kube-api-access-[a-z0-9]{5}")
"""The API server generates this name for each pod (plugin/pkg/admission/serviceaccount)."""
_PLACE_LABEL = re.compile(r"topology\.kubernetes\.io/.*|apps\.kubernetes\.io/pod-index")
"""Newer releases of Kubernetes add these to each pod."""
_MANAGED_FIELDS = 17  # of ObjectMeta
_MANAGER = 1  # of ManagedFieldsEntry
_FIELDS_V1 = 7  # of ManagedFieldsEntry


def has_same_spec(older: bytes, newer: bytes) -> bool:
    """Return whether two decrypted pods differ only in where they run. Raises ObjectError.

    The owner and its revision are not enough, because a webhook may have changed either pod.
    """
    if older.startswith(ENCRYPTED_PREFIX) or newer.startswith(ENCRYPTED_PREFIX):
        return False
    placement = ["nodeName"]
    if SCHEDULER.encode() in older:  # an earlier restore has released it
        placement.append("schedulerName")
    old, new = (read_outline("PodMetadata", pod).metadata for pod in (older, newer))
    if _owners(old) != _owners(new) or _spec(older, placement) != _spec(newer, placement):
        return False
    # An operator keeps its state in a stateful pod's annotations, and a needless restart costs most there.
    is_stateful = any(owner.kind == "StatefulSet" for owner in new.ownerReferences)
    for part in ("labels", "annotations"):
        differences = as_mapping(getattr(old, part)).items() ^ as_mapping(getattr(new, part)).items()
        changed = {key for key, _ in differences if not _PLACE_LABEL.fullmatch(key)}
        if not changed:
            continue
        set_on_newer = list(_set_by_others(newer, part))
        if any(key in changed and manager.startswith("kubectl") for key, manager in set_on_newer):
            return False  # a person's edit, which the restore reverts
        if is_stateful and part == "annotations":
            continue
        if not changed <= {key for key, _ in (*_set_by_others(older, part), *set_on_newer)}:
            return False
    return True


def without_affinity(pod: bytes) -> bytes:
    """Drop the affinity by which a DaemonSet's controller ties each pod to its Node."""
    return patch_object("PodScheduling", pod, {"spec": {"affinity": None}})


def pod_template(kind: str, workload: bytes) -> object:
    """Return the template of a Deployment or a DaemonSet, only for a comparison. Raises ObjectError."""
    if workload.startswith(PROTOBUF_PREFIX):
        return wire.nested(memoryview(read_any_kind(workload).raw.spec), 3 if kind == "Deployment" else 2)
    return read_document(workload).get("spec", {}).get("template")


def _owners(metadata: Outline) -> list[str]:
    return [owner.uid for owner in metadata.ownerReferences if owner.controller]


def _set_by_others(pod: bytes, part: str) -> Iterator[tuple[str, str]]:
    """Yield each label or annotation of another manager than the pod's controller, with that manager.

    An example is a database's role. What a webhook sets has no manager.
    """
    for manager, owned in _managed_fields(pod):
        fields = owned.get("f:metadata", {})
        if "f:ownerReferences" not in fields:
            yield from ((key.removeprefix("f:"), manager) for key in fields.get(f"f:{part}", ()))


def _managed_fields(pod: bytes) -> Iterator[tuple[str, Mapping[str, Any]]]:
    if not pod.startswith(PROTOBUF_PREFIX):
        for document in read_document(pod)["metadata"].get("managedFields", ()):
            yield document.get("manager", ""), document.get("fieldsV1", {})
        return
    for number, entry in wire.fields(wire.nested(open_envelope(pod)[1], METADATA.number)):
        if number == _MANAGED_FIELDS and isinstance(entry, memoryview):
            yield wire.text(entry, _MANAGER), json.loads(wire.text(wire.nested(entry, _FIELDS_V1), 1) or "{}")


def _spec(pod: bytes, dropped: list[str]) -> bytes:
    if pod.startswith(PROTOBUF_PREFIX):
        spec = read_outline("Pod", pod).spec
        for name in dropped:
            spec.ClearField(name)
        return _TOKEN_VOLUME.sub(b"", spec.SerializeToString(deterministic=True))
    pod = patch_object("Pod", pod, {"spec": dict.fromkeys(dropped)})
    return _TOKEN_VOLUME.sub(b"", json.dumps(read_document(pod)["spec"], sort_keys=True).encode())
