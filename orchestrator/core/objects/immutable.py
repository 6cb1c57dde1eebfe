"""Find the part of a replacement that the API server accepts.

Each kind has its own rules for what may change, and a rejection often names only `spec`. Dry runs therefore decide.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.differences import diff_fields
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import manifest_for_apply
from orchestrator.core.objects.shapes import Shape
from orchestrator.core.objects.three_way import field_reverts, revert

Json = Any
FieldPath = tuple[str | int, ...]
_STATELESS = ("daemonsets", "deployments", "replicasets")
"""Workloads that do not own long-lived PVCs."""
_IMMUTABLE = re.compile(
    r"immutable|not (be )?(chang|updat|modif)|updates? to .* forbidden|self ?== ?oldSelf|oldSelf ?== ?self",
    re.IGNORECASE,
)
"""There is no error code for "immutable". This matches Kubernetes' pkg/apis/*/validation and CEL rules."""
_QUOTED = re.compile(r'"(?:[^"\\]|\\.)*"')


@dataclass(frozen=True, slots=True)
class AcceptedPart:
    """The live object with as much of a replacement as the API server accepts, and the dry run of that."""

    value: Json = field(repr=False)
    dry_run: ApiResponse
    immutable_paths: tuple[FieldPath, ...]


def rejects_fields(response: ApiResponse) -> bool:
    """Return whether validation rejected a write. An admission policy's denial has the same status, but no field."""
    causes = _causes(response)
    return bool(causes) and all(cause.get("field") for cause in causes)


def rejects_an_immutable_field(response: ApiResponse) -> bool:
    return any(map(_says_immutable, _causes(response)))


def rejects_only_immutable_fields(response: ApiResponse) -> bool:
    return rejects_fields(response) and all(map(_says_immutable, _causes(response)))


def rejects_mixture(item: RecoveryItem, response: ApiResponse) -> bool:
    """Return whether validation, a policy or a webhook rejected a merge of earlier and later values."""
    if item.reversal is None or not item.reversal.mixtures:
        return False
    return response.status in (400, 403, 422) and not rejects_only_immutable_fields(response)


def _causes(response: ApiResponse) -> list[Json]:
    if response.status != 422:
        return []
    details = response.body.get("details") or {}
    return details.get("causes") or []


def _says_immutable(cause: Mapping[str, Json]) -> bool:
    without_values = _QUOTED.sub("", str(cause.get("message")))
    return _IMMUTABLE.search(without_values) is not None


def differing_parts(live: Json, desired: Json, path: FieldPath) -> list[FieldPath]:
    """Return the paths one level below ``path`` that differ. Lists are split only if their items correspond."""
    old = value_at(live, path)
    new = value_at(desired, path)
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return [(*path, name) for name in sorted(old.keys() | new.keys()) if old.get(name) != new.get(name)]
    if isinstance(old, list) and isinstance(new, list) and _names(old) == _names(new):
        indexes = [index for index, item in enumerate(old) if isinstance(item, Mapping)]
        return [(*path, index) for index in indexes if old[index] != new[index]]
    return []


def with_part(value: Json, desired: Json, path: FieldPath) -> Json:
    """Return a copy of ``value`` that equals ``desired`` at the path."""
    if not path:
        return desired
    step = path[0]
    copy = value.copy()
    copy[step] = with_part(value_at(value, (step,)), value_at(desired, (step,)), path[1:])
    if copy[step] is None:
        del copy[step]
    return copy


def plan_partial_replacement(
    item: RecoveryItem, part: AcceptedPart, live: ApiResponse, shape: Shape, *, is_allowed: bool
) -> RecoveryItem:
    """Decide about a rejected replacement. ``is_allowed`` stands for `--keep-immutable`."""
    if has_same_content(item.value, part.value):  # only fields that the cluster assigned differ, such as a pod's node
        return replace(item, value=part.value)
    immutable, invalid = _kept_fields(item, part)
    causes = {"immutable": immutable, "rejected by the API server": invalid}
    reason = "; ".join(f"{cause}: {paths}" for cause, paths in causes.items() if paths)
    may_skip_invalid = is_allowed and item.reversal is None  # such as the size of a PVC that has grown since
    if not immutable and not may_skip_invalid:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason)
    if has_same_content(part.dry_run.body, live.body) and not item.resize:
        reason = f"it differs only in fields that are {reason}"
        if is_allowed:
            return RecoveryItem(item.key, RecoveryAction.DIFFERS, reason, obstacle=item.obstacle)
        return _immutable_conflict(item, reason)
    if item.reversal and _splits_atomic_value(item, part, live, shape):
        return _immutable_conflict(item, reason)
    if not is_allowed:
        reason += "; to restore the other fields, add --keep-immutable"
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason, obstacle="immutable")
    return _with_only(item, part).with_remark(f"skips fields that are {reason}")


def _immutable_conflict(item: RecoveryItem, reason: str) -> RecoveryItem:
    conflict = RecoveryItem(item.key, RecoveryAction.CONFLICT, reason, obstacle=item.obstacle)
    if item.reversal and item.key.resource in _STATELESS:
        return replace(conflict, deletion_advice="delete the workload, with its pods and any later changes:")
    return conflict


def _kept_fields(item: RecoveryItem, part: AcceptedPart) -> tuple[str, str]:
    """List the rejected fields that are immutable, and the other rejected fields."""
    with_immutable = part.value
    for path in part.immutable_paths:
        with_immutable = with_part(with_immutable, item.value, path)
    return _differing_fields(part.value, with_immutable), _differing_fields(with_immutable, item.value)


def _differing_fields(one: Json, other: Json) -> str:
    return ", ".join(change.path for change in diff_fields(manifest_for_apply(one), manifest_for_apply(other)))


def _splits_atomic_value(item: RecoveryItem, part: AcceptedPart, live: ApiResponse, shape: Shape) -> bool:
    """Return whether the part has an atomic value that is neither the live nor the desired one."""
    present, accepted, desired = map(manifest_for_apply, (live.body, part.value, item.value))
    return bool(revert(present, accepted, desired, shape).conflicts)


def _with_only(item: RecoveryItem, part: AcceptedPart) -> RecoveryItem:
    if item.reversal is None:
        return replace(item, value=part.value)
    unwritten = {one.path for one in field_reverts(part.value, item.value)}
    fields = tuple(one for one in item.reversal.fields if one.path not in unwritten)
    reversal = replace(item.reversal, fields=fields)
    return replace(item, value=part.value, reason="a new mix of earlier and live values", reversal=reversal)


def value_at(value: Json, path: FieldPath) -> Json:
    for step in path:
        value = value[step] if isinstance(step, int) else value.get(step)
    return value


def _names(items: list[Json]) -> list[Json]:
    return [item.get("name") if isinstance(item, Mapping) else None for item in items]
