"""Find the part of a replacement that the API server accepts.

Each kind has its own rules for what may change, and a rejection often names only `spec`. Dry runs therefore decide.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.differences import diff_fields
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem
from orchestrator.core.objects.sanitize import manifest_for_apply
from orchestrator.core.objects.three_way import revert

Json = Any
FieldPath = tuple[str | int, ...]
_STATELESS = ("daemonsets", "deployments", "replicasets")
"""Workloads that own no lasting volume claims."""


def rejects_fields(response: ApiResponse) -> bool:
    """Return whether validation rejected a write. An admission policy's denial has the same status, but no field."""
    causes = (response.body.get("details") or {}).get("causes") if response.status == 422 else None
    return bool(causes) and all(cause.get("field") for cause in causes or ())


def differing_parts(live: Json, desired: Json, path: FieldPath) -> list[FieldPath]:
    """Return the paths one level below ``path`` that differ. Lists are split only if their items correspond."""
    old, new = _value_at(live, path), _value_at(desired, path)
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return [(*path, name) for name in sorted(old.keys() | new.keys()) if old.get(name) != new.get(name)]
    if isinstance(old, list) and isinstance(new, list) and _names(old) == _names(new):
        return [(*path, index) for index, item in enumerate(old) if item != new[index] and isinstance(item, Mapping)]
    return []


def with_part(value: Json, desired: Json, path: FieldPath) -> Json:
    """Return a copy of ``value`` that equals ``desired`` at the path."""
    if not path:
        return desired
    step, copy = path[0], value.copy()
    copy[step] = with_part(_value_at(value, (step,)), _value_at(desired, (step,)), path[1:])
    if copy[step] is None:
        del copy[step]
    return copy


def plan_partial_replacement(
    item: RecoveryItem, accepted: Mapping[str, Json], dry_run: ApiResponse, live: ApiResponse, *, is_allowed: bool
) -> RecoveryItem:
    """Decide about a rejected replacement, given the part that the API server ``accepted`` and its answer to that."""
    kept = ", ".join(
        change.path for change in diff_fields(manifest_for_apply(item.value), manifest_for_apply(accepted))
    )
    if not kept:  # only what the cluster assigned was in the way, such as a pod's node
        return replace(item, value=accepted)
    if has_same_content(dry_run.body, live.body):
        action = RecoveryAction.DIFFERS if is_allowed else RecoveryAction.CONFLICT
        reason = f"it differs only in what is immutable: {kept}"
        if item.reversal and item.key.resource in _STATELESS:
            reason += "; delete it, which stops its pods, and undo again with --replace"
        return RecoveryItem(item.key, action, reason, obstacle=item.obstacle)
    if not is_allowed:
        reason = f"immutable: {kept}; --keep-immutable restores the rest"
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason, obstacle="immutable")
    if item.reversal:
        _, written = revert(accepted, live.body, live.body)
        paths = {one.path for one in (*written, *item.reversal.conflicts)}
        fields = tuple(one for one in item.reversal.fields if one.path in paths)
        item = replace(item, reversal=replace(item.reversal, fields=fields))
    return replace(item.with_remark(f"not restored, because immutable: {kept}"), value=accepted)


def _value_at(value: Json, path: FieldPath) -> Json:
    for step in path:
        value = value[step] if isinstance(step, int) else value.get(step)
    return value


def _names(items: list[Json]) -> list[Json]:
    return [item.get("name") if isinstance(item, Mapping) else None for item in items]
