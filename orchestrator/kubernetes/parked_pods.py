"""A parked pod, as the API server stores it: not bound to a Node, and waiting for a scheduler that does not exist.

Such a pod does not start, but its controller counts it and does not replace it. A Binding releases it, whatever
scheduler it names (kubernetes/kubernetes, pkg/registry/core/pod/storage/storage.go).
"""

from contextlib import suppress

from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outlines import (
    Outline,
    Patch,
    as_document,
    patch_object,
    read_outline,
    without_kubelet_report,
)

SCHEDULER = "orchestrator-parked"


def parked_pod(value: bytes, node: str) -> bytes:
    """Return the stored pod, parked. It records ``node``, in case a backup of the parked pod is restored later.

    What kubelet reports, such as addresses and container statuses, is removed. `qosClass`, device claims and the
    conditions of readiness gates stay.
    """
    spec = {"nodeName": None, "schedulerName": SCHEDULER}
    status = {"phase": "Pending", "nominatedNodeName": node or None}
    parked = patch_object("Pod", without_kubelet_report(value), {"spec": spec, "status": status})
    if conditions := _gate_conditions(value):
        return patch_object("PodGates", parked, {"status": {"conditions": conditions}})
    return parked


def _gate_conditions(value: bytes) -> list[Patch]:
    """Return the conditions of the readiness gates. kubelet never writes them, and their controller maybe only once."""
    with suppress(ObjectError, ValueError, OverflowError, OSError):  # a damaged text or time must not prevent parking
        pod = read_outline("PodGates", value, checks_text=True)
        gates = {gate.conditionType for gate in pod.spec.readinessGates}
        return [as_document(condition) for condition in pod.status.conditions if condition.type in gates]
    return []


def is_parked(pod: Outline) -> bool:
    return pod.spec.schedulerName == SCHEDULER and not pod.spec.nodeName


def is_recreated(deployment: Outline) -> bool:
    return bool(deployment.spec.strategy.type == "Recreate")


def runs_once(pod: Outline) -> bool:
    return pod.spec.restartPolicy in ("Never", "OnFailure")


def has_ended(pod: Outline) -> bool:
    return pod.status.phase in ("Succeeded", "Failed")


def has_identity(pod: Outline) -> bool:
    """Return whether the pod belongs to a StatefulSet, of any API group: all guarantee at most one pod per name."""
    return any(owner.controller and owner.kind == "StatefulSet" for owner in pod.metadata.ownerReferences)


def has_lasting_volume(pod: Outline) -> bool:
    """Return whether the pod has a PVC or an NFS share. A hostPath does not count: agents mount it for logs."""
    sources = [volume.inlined for volume in pod.spec.volumes]
    return any(source.HasField("persistentVolumeClaim") or source.HasField("nfs") for source in sources)
