"""Advice for a displaced PVC: a PVC that was deleted and recreated, and so lost the PV with its data.

A PVC's `volumeName` is immutable, so the PVC must be deleted once more. That stops pods, and is left to the operator.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.pvc_users import PvcUsers, stop_users
from orchestrator.core.objects.recovery import PVCS, VOLUMES, RecoveryAction, RecoveryItem
from orchestrator.core.objects.unblock import Instruction, KubectlCall, kubectl, recover_only, retain
from orchestrator.core.objects.volumes import is_retained, reserved_pvc
from orchestrator.errors import Change, NextStep
from orchestrator.kubernetes.registry import ObjectKey

Json = Any


@dataclass(frozen=True, slots=True)
class PvcSteps:
    """The commands that bind a namespace's displaced PVCs to their old PVs, and what to do before them."""

    commands: tuple[NextStep | KubectlCall, ...]
    preconditions: tuple[str, ...]


def displaced_volumes(key: ObjectKey, stored: Mapping[str, Json], live: ApiResponse) -> tuple[str, ...]:
    """Return a displaced PVC's old PV and any new PV. For other objects, return nothing."""
    if key.resource != PVCS or not live.is_success or live.body["metadata"].get("deletionTimestamp"):
        return ()
    old, new = ((value.get("spec") or {}).get("volumeName") for value in (stored, live.body))
    return tuple(filter(None, (old, new))) if old and old != new else ()


def plan_displaced_pvc(
    key: ObjectKey, volumes: Mapping[str, ApiResponse], stored_volume: Mapping[str, Json] | None, *, allow_empty: bool
) -> RecoveryItem:
    """Explain a displaced PVC. ``volumes`` has the live state of its ``displaced_volumes``, in their order."""
    (old, live), *new = volumes.items()
    reason = f"it {f'uses PV {new[0][0]}' if new else 'has no PV'}, but its data was on {old}"
    exists = live.is_success and not live.body["metadata"].get("deletionTimestamp")
    if not live.is_success and live.status != 404:
        return RecoveryItem(key, RecoveryAction.CONFLICT, f"{reason}, which cannot be read: {live.message}")
    other = reserved_pvc(live.body) if exists else None
    has_left_disk = live.status == 404 and is_retained(stored_volume or {})
    if other and other != key:
        reason += f", which belongs to {other.full_name}"
    elif exists or has_left_disk:
        reason += "" if exists else ", whose storage must still exist"
        present = [name for name, response in volumes.items() if response.status != 404]
        unprotected = tuple(name for name in present if not is_retained(volumes[name].body))
        return RecoveryItem(key, RecoveryAction.CONFLICT, reason, volumes_to_retain=unprotected)
    else:
        reason += ", which was deleted"
    if allow_empty or not new:
        return RecoveryItem(key, RecoveryAction.DIFFERS, reason)
    return RecoveryItem(key, RecoveryAction.CONFLICT, f"{reason}; to accept that, add --empty-volumes")


def pvc_steps(
    pvcs: Sequence[RecoveryItem], users: PvcUsers, recover_options: Mapping[str, Change], *, is_undo: bool = False
) -> PvcSteps:
    """Return the steps for the displaced PVCs of one namespace. They do not delete any PV or any other PVC."""
    namespace = pvcs[0].key.namespace
    names = [pvc.key.name for pvc in pvcs]
    keys = [pvc.key for pvc in pvcs]
    pods = stop_users(namespace, names, users)
    steps: list[Instruction] = []
    for pvc in pvcs:
        steps += retain(ObjectKey(VOLUMES, "", name) for name in pvc.volumes_to_retain or ())
    steps += pods.before
    steps += kubectl("delete", keys)
    steps += recover_only(keys, recover_options, is_undo=is_undo)
    steps += pods.after
    commands = tuple(step for step in steps if not isinstance(step, str))
    return PvcSteps(commands, tuple(step for step in steps if isinstance(step, str)))
