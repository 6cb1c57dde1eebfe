"""Plan the write that takes an action's change out of a live object, and leaves every other field as it is."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.compare import volume_conflict
from orchestrator.core.objects.owners import live_uid, owner_references
from orchestrator.core.objects.recovery import VOLUMES, WRITE_ACTIONS, RecoveryAction, RecoveryItem, Reversal
from orchestrator.core.objects.sanitize import (
    LAST_APPLIED_ANNOTATION,
    SYSTEM_ANNOTATIONS,
    manifest_for_apply,
    manifest_for_create,
)
from orchestrator.core.objects.served_versions import convert_crd_to_v1
from orchestrator.core.objects.three_way import FieldRevert, revert
from orchestrator.core.text import truncate_list
from orchestrator.kubernetes.registry import ObjectKey

Json = Any
Object = Mapping[str, Json]
Step = tuple[Object, Object]
"""An object before and after a write."""
ONLY_BY_NAME = {
    RecoveryAction.FINISHED: "it had finished and would run again, so it is recovered only by name",
    RecoveryAction.EXCLUDED: "its kind is recovered only by name",
}


@dataclass(frozen=True, slots=True)
class UndoTarget:
    """What an action did to an object that existed before it.

    Attributes:
        steps: The action's writes, unless it deleted the object. Others may have written between them.
        later_edit: Describes the last later change by a person or a tool, if the WAL has one.
        doubt: If the write may not belong to the action, why. It is then reported, and not reverted.
        is_direct: Whether a person or a tool wrote the object itself, and not its owner or its namespace.
    """

    was_deleted: bool
    steps: tuple[Step, ...] = field(default=(), repr=False)
    later_edit: str = ""
    doubt: str = ""
    is_direct: bool = False


def plan_revert(
    key: ObjectKey, target: UndoTarget, live: Object, owner_uids: Collection[str], *, overwrites: bool
) -> RecoveryItem:
    """Plan the undo of an edit. ``owner_uids`` has those of the object's earlier owners that still exist."""
    first = target.steps[0][0]
    last = target.steps[-1][1]
    value, fields = revert(*_net_change(target.steps), live, overwrites=overwrites)
    value = _with_last_applied(value, first, last)
    reversal = Reversal(live, fields, overwrites)
    item = RecoveryItem(key, RecoveryAction.REPLACE, value=value, reversal=reversal)
    if reversal.conflicts:
        later = f" ({target.later_edit})" if target.later_edit else ""
        reason = f"changed again: {_paths(reversal.conflicts)}{later}; --replace overwrites that"
        item = replace(item, reason=reason, obstacle="later-change")
        if reversal.conflicts == fields:
            return replace(item, action=RecoveryAction.CONFLICT)
    if value == live:
        return RecoveryItem(key, RecoveryAction.SAME)
    if harm := _harm(key, value, live, owner_uids):
        return RecoveryItem(key, RecoveryAction.CONFLICT, harm)
    return replace(item, managed_fields=_reverted_managers(_managers(first), _managers(last), _managers(live)))


def guard_whole_write(item: RecoveryItem, target: UndoTarget, live: ApiResponse, *, overwrites: bool) -> RecoveryItem:
    """Turn the write of a whole object into a conflict if someone has created or deleted it since the action."""
    if item.action is RecoveryAction.REPLACE:
        present = manifest_for_apply(live.body)
        _, fields = revert(manifest_for_apply(item.value), present, present)
        conflicts = tuple(replace(one, is_conflict=True) for one in fields)
        item = replace(item, reason="created again since", reversal=Reversal(live.body, conflicts, overwrites))
    elif item.action is RecoveryAction.CREATE and not target.was_deleted:
        item = replace(item, reason="deleted since")
    else:
        return item
    if overwrites:
        return item
    reason = f"{target.later_edit or item.reason}; --replace overwrites that"
    return replace(item, action=RecoveryAction.CONFLICT, reason=reason, obstacle="later-change")


def guard_doubtful_write(item: RecoveryItem, target: UndoTarget) -> RecoveryItem:
    if target.doubt and item.action in WRITE_ACTIONS:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, target.doubt, obstacle="doubt")
    return item


def guard_unnamed_write(item: RecoveryItem, skip: RecoveryAction | None) -> RecoveryItem:
    """Turn the creation of an object that a recovery would ``skip`` into a conflict."""
    if skip and item.action is RecoveryAction.CREATE:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, ONLY_BY_NAME[skip], obstacle="unnamed")
    return item


def rebase(item: RecoveryItem, fresh: ApiResponse) -> RecoveryItem:
    """Move a planned revert onto a fresh read of its object. It becomes a conflict if one of its fields has moved."""
    assert item.reversal is not None
    base = item.reversal.base
    if live_uid(fresh) != base["metadata"].get("uid"):
        reason = "deleted since the plan was made" if fresh.is_success else fresh.message
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason)
    value, fields = revert(_content(item.value), _content(base), fresh.body, overwrites=item.reversal.overwrites)
    if conflicts := replace(item.reversal, fields=fields).conflicts:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, f"changed since the plan was made: {_paths(conflicts)}")
    if item.key.resource == VOLUMES and (harm := volume_conflict(value, fresh.body)):
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, harm)
    managers = item.managed_fields and _reverted_managers(item.managed_fields, _managers(base), _managers(fresh.body))
    value = _with_last_applied(value, item.value, base)
    return replace(item, value=value, managed_fields=managers, reversal=replace(item.reversal, base=fresh.body))


def ignored_fields(item: RecoveryItem, written: ApiResponse) -> str:
    """Name the fields that an accepted revert has not moved, as when a mutating webhook sets them."""
    if item.reversal is None:
        return ""
    planned = {one.path for one in item.reversal.fields}
    _, remaining = revert(_content(item.value), _content(item.reversal.base), written.body)
    return _paths([one for one in remaining if one.path in planned and not one.is_conflict])


def _paths(fields: Sequence[FieldRevert]) -> str:
    return ", ".join(truncate_list([one.path for one in fields]))


def _harm(key: ObjectKey, value: Object, live: Object, owner_uids: Collection[str]) -> str:
    known = {*owner_uids, *(owner["uid"] for owner in owner_references(live))}
    for owner in owner_references(value):
        if owner["uid"] not in known:
            return f"its earlier owner {owner['kind']} {owner['name']} is gone, so Kubernetes would delete it"
    return volume_conflict(value, live) if key.resource == VOLUMES else ""


def _net_change(steps: Sequence[Step]) -> Step:
    """Return one difference that has all the steps, and nothing that others wrote between them."""
    after = _content(steps[-1][1])
    before = after
    for step in reversed(steps):
        is_recreated = step[0]["metadata"].get("uid") != step[1]["metadata"].get("uid")
        old, new = map(manifest_for_create, step) if is_recreated else step  # what the cluster assigned stays
        before, _ = revert(_content(old), _content(new), before, overwrites=True)
    return before, after


def _content(value: Object) -> Object:
    """Return the fields that an undo reverts."""
    metadata = {name: value["metadata"].get(name) or None for name in ("labels", "finalizers", "ownerReferences")}
    annotations = {name: text for name, text in _annotations(value).items() if name not in SYSTEM_ANNOTATIONS}
    parts = {name: part for name, part in convert_crd_to_v1(value).items() if name not in ("apiVersion", "status")}
    return parts | {"metadata": metadata | {"annotations": annotations or None}}


def _annotations(value: Object) -> dict[str, str]:
    return dict(value["metadata"].get("annotations") or {})


def _with_last_applied(value: Object, before: Object, after: Object) -> Object:
    """Revert kubectl's copy of the manifest too: the next `kubectl apply` removes a field only if the copy has it."""
    old, new, live = (_annotations(one).get(LAST_APPLIED_ANNOTATION, "") for one in (before, after, value))
    if old in (new, live):
        return value
    text = old
    if live != new:
        try:
            merged, _ = revert(json.loads(old), json.loads(new), json.loads(live))
        except ValueError:
            return value
        if merged == json.loads(live):
            return value
        text = json.dumps(merged, separators=(",", ":"), sort_keys=True) + "\n"
    annotations = _annotations(value) | {LAST_APPLIED_ANNOTATION: text}
    if not text:
        del annotations[LAST_APPLIED_ANNOTATION]
    return {**value, "metadata": {**value["metadata"], "annotations": annotations}}


def _managers(value: Object) -> Sequence[Object]:
    return value["metadata"].get("managedFields") or ()


def _reverted_managers(*versions: Sequence[Object]) -> tuple[Object, ...]:
    """Return the `managedFields` with which the next server-side apply does not conflict with the undo."""
    before, after, live = (
        {f"{one.get('manager')} {one.get('operation')} {one.get('subresource') or ''}": one for one in entries}
        for entries in versions
    )
    owned, _ = revert(*({name: one.get("fieldsV1") for name, one in by.items()} for by in (before, after, live)))
    entries = tuple({**(before | live)[name], "fieldsV1": fields} for name, fields in owned.items() if fields)
    return entries if any(entry.get("operation") == "Apply" for entry in entries) else ()
