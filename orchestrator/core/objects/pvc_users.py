"""Stop the pods that use a PVC, because they block its deletion, and start them again afterwards."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.objects.unblock import UnblockSteps, kubectl, patch
from orchestrator.kubernetes.registry import ObjectKey

Json = Any


@dataclass(frozen=True, slots=True)
class PvcUsers:
    """The objects of a namespace that may use its PVCs. A list is None if it could not be read."""

    stateful_sets: Sequence[Json] | None
    deployments: Sequence[Json] | None
    pods: Sequence[Json] | None


def stop_users(namespace: str, pvcs: Sequence[str], users: PvcUsers) -> UnblockSteps:
    workloads = {}
    for kind, listed in (("statefulset", users.stateful_sets), ("deployment", users.deployments)):
        for workload in listed or ():
            if any(_workload_uses(workload, pvc) for pvc in pvcs):
                workloads[f"{kind}/{workload['metadata']['name']}"] = workload
    way = UnblockSteps()
    for name, workload in workloads.items():
        if owner := _controller(workload):
            way.before.append(f"pause the controller of {name}: {owner['kind']} {owner['name']}")
    for pod in users.pods or ():
        if _mounted_pvcs(pod["spec"]).intersection(pvcs) and _workload_of(pod) not in workloads:
            name = f"{namespace}/{pod['metadata']['name']}"
            way.before.append(f"delete pod {name}, which uses the PVC, and make sure that it is not recreated")
    if None in (users.stateful_sets, users.deployments, users.pods):
        way.before.append("stop the pods that use the PVC: some of the namespace's workloads could not be listed")
    for target, workload in workloads.items():
        kind, name = target.split("/")
        way.extend(_scale_down(ObjectKey(kind, namespace, name), workload["spec"]))
    return way


def _scale_down(key: ObjectKey, spec: Json) -> UnblockSteps:
    way = UnblockSteps()
    if not spec.get("replicas"):
        return way
    way.after += kubectl("scale", [key], f"--replicas={spec['replicas']}")
    if (spec.get("persistentVolumeClaimRetentionPolicy") or {}).get("whenScaled") == "Delete":
        way.before += patch([key], _when_scaled("Retain"))  # or else scaling down deletes all of its PVCs
        way.after += patch([key], _when_scaled("Delete"))
    way.before += kubectl("scale", [key], "--replicas=0")
    return way


def _when_scaled(policy: str) -> Json:
    return {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}}


def _workload_uses(workload: Json, pvc: str) -> bool:
    # A StatefulSet names its PVCs TEMPLATE-SET-ORDINAL.
    spec = workload["spec"]
    name = workload["metadata"]["name"]
    prefixes = [f"{template['metadata']['name']}-{name}-" for template in spec.get("volumeClaimTemplates") or ()]
    is_generated = any(re.fullmatch(rf"{re.escape(prefix)}\d+", pvc) for prefix in prefixes)
    return is_generated or pvc in _mounted_pvcs(spec["template"]["spec"])


def _mounted_pvcs(pod_spec: Json) -> set[str]:
    sources = (volume.get("persistentVolumeClaim") for volume in pod_spec.get("volumes") or ())
    return {source["claimName"] for source in sources if source}


def _controller(value: Json) -> Json:
    owners = value["metadata"].get("ownerReferences") or ()
    return next((owner for owner in owners if owner.get("controller")), None)


def _workload_of(pod: Json) -> str:
    # A Deployment names its ReplicaSets DEPLOYMENT-HASH.
    owner = _controller(pod) or {"kind": "", "name": ""}
    if owner["kind"] == "ReplicaSet":
        return f"deployment/{owner['name'].rpartition('-')[0]}"
    return f"{owner['kind'].lower()}/{owner['name']}"
