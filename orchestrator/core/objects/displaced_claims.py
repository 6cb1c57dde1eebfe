"""Advice for a displaced claim: a PVC that was deleted and created again, and so lost the volume with its data.

A claim's volume is immutable, so the claim must be deleted once more. That stops pods, and is left to the operator.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.recovery import VOLUME_CLAIMS, RecoveryAction, RecoveryItem
from orchestrator.core.objects.volumes import is_retained, reserved_claim
from orchestrator.errors import Change, NextStep, suggest_command, suggest_external
from orchestrator.kubernetes.registry import ObjectKey

Json = Any

_RETAIN = json.dumps({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}, separators=(",", ":"))


@dataclass(frozen=True, slots=True)
class ClaimUsers:
    """The objects of a namespace that may use its claims."""

    stateful_sets: Sequence[Json]
    deployments: Sequence[Json]
    pods: Sequence[Json]


@dataclass(frozen=True, slots=True)
class ClaimSteps:
    """The commands that give a namespace's displaced claims their old volumes, and what to do before them."""

    commands: tuple[NextStep, ...]
    preconditions: tuple[str, ...]


def displaced_volumes(key: ObjectKey, stored: Mapping[str, Json], live: ApiResponse) -> tuple[str, ...]:
    """Return a displaced claim's old volume and, if it has one, its new volume. For other objects, return nothing."""
    if key.resource != VOLUME_CLAIMS or not live.is_success or live.body["metadata"].get("deletionTimestamp"):
        return ()
    old, new = ((value.get("spec") or {}).get("volumeName") for value in (stored, live.body))
    return tuple(filter(None, (old, new))) if old and old != new else ()


def plan_displaced_claim(
    key: ObjectKey, volumes: Mapping[str, ApiResponse], stored_volume: Mapping[str, Json] | None, *, allow_empty: bool
) -> RecoveryItem:
    """Explain a displaced claim. ``volumes`` has the live state of its ``displaced_volumes``, in their order."""
    (old, live), *new = volumes.items()
    reason = f"it {f'uses volume {new[0][0]}' if new else 'has no volume'}, but its data was on {old}"
    exists = live.is_success and not live.body["metadata"].get("deletionTimestamp")
    if not live.is_success and live.status != 404:
        return RecoveryItem(key, RecoveryAction.CONFLICT, f"{reason}, which cannot be read: {live.message}")
    if exists and (other := reserved_claim(live.body)) and other != key:
        reason += f", which belongs to {other.full_name}"
    elif exists or (live.status == 404 and stored_volume and is_retained(stored_volume)):
        reason += "" if exists else ", whose disk must still exist"
        unprotected = tuple(name for name, got in volumes.items() if got.status != 404 and not is_retained(got.body))
        return RecoveryItem(key, RecoveryAction.CONFLICT, reason, volumes_to_retain=unprotected)
    else:
        reason += ", which is gone"
    if allow_empty or not new:
        return RecoveryItem(key, RecoveryAction.DIFFERS, reason)
    return RecoveryItem(key, RecoveryAction.CONFLICT, f"{reason}; --empty-volumes accepts that")


def claim_steps(
    claims: Sequence[RecoveryItem],
    users: ClaimUsers,
    kubectl_options: Sequence[str],
    recover_options: Mapping[str, Change],
) -> ClaimSteps:
    """Return the steps for displaced claims of one namespace. They delete no volume, and no other claim."""
    namespace, names = claims[0].key.namespace, [claim.key.name for claim in claims]
    kubectl, targets = ("kubectl", *kubectl_options), [f"pvc/{name}" for name in names]
    volumes = [name for claim in claims for name in claim.volumes_to_retain or ()]
    workloads = {
        f"{kind}/{workload['metadata']['name']}": workload
        for kind, listed in (("statefulset", users.stateful_sets), ("deployment", users.deployments))
        for workload in listed
        if any(_workload_uses(workload, name) for name in names)
    }
    stop, start = list[Sequence[str]](), list[Sequence[str]]()
    for name, workload in workloads.items():
        if not (replicas := workload["spec"].get("replicas")):
            continue
        scale, patch = ((*kubectl, verb, "-n", namespace, name) for verb in ("scale", "patch"))
        start.append((*scale, f"--replicas={replicas}"))
        if (workload["spec"].get("persistentVolumeClaimRetentionPolicy") or {}).get("whenScaled") == "Delete":
            stop.append((*patch, "-p", _when_scaled("Retain")))  # or else scaling down deletes all of its claims
            start.append((*patch, "-p", _when_scaled("Delete")))
        stop.append((*scale, "--replicas=0"))
    release = (
        *((*kubectl, "patch", f"pv/{name}", "-p", _RETAIN) for name in volumes),
        *stop,
        (*kubectl, "delete", "-n", namespace, *targets),
    )
    commands = (
        *(suggest_external(*words) for words in release),
        suggest_command("recover", *targets, namespace=namespace, **recover_options),
        *(suggest_external(*words) for words in start),
    )
    preconditions = [
        f"pause what manages {name}: {owner['kind']} {owner['name']}"
        for name, workload in workloads.items()
        if (owner := _controller(workload))
    ]
    preconditions += [
        f"delete pod {namespace}/{pod['metadata']['name']}, which uses the claim, and keep it from returning"
        for pod in users.pods
        if _mounted_claims(pod["spec"]) & {*names} and _workload_of(pod) not in workloads
    ]
    return ClaimSteps(commands, tuple(preconditions))


def _when_scaled(policy: str) -> str:
    return json.dumps({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}}, separators=(",", ":"))


def _workload_uses(workload: Json, claim: str) -> bool:
    # A StatefulSet names its claims TEMPLATE-SET-ORDINAL.
    spec, name = workload["spec"], workload["metadata"]["name"]
    prefixes = [f"{template['metadata']['name']}-{name}-" for template in spec.get("volumeClaimTemplates") or ()]
    is_generated = any(re.fullmatch(rf"{re.escape(prefix)}\d+", claim) for prefix in prefixes)
    return is_generated or claim in _mounted_claims(spec["template"]["spec"])


def _mounted_claims(pod_spec: Json) -> set[str]:
    sources = (volume.get("persistentVolumeClaim") for volume in pod_spec.get("volumes") or ())
    return {source["claimName"] for source in sources if source}


def _controller(value: Json) -> Json:
    return next((owner for owner in value["metadata"].get("ownerReferences") or () if owner.get("controller")), None)


def _workload_of(pod: Json) -> str:
    # A Deployment names its ReplicaSets DEPLOYMENT-HASH.
    owner = _controller(pod) or {"kind": "", "name": ""}
    if owner["kind"] == "ReplicaSet":
        return f"deployment/{owner['name'].rpartition('-')[0]}"
    return f"{owner['kind'].lower()}/{owner['name']}"
