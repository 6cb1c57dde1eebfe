"""Plan the write that reverts an action's change in a live object, and leaves every other field as it is."""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.compare import volume_conflict
from orchestrator.core.objects.owners import live_uid, owner_references
from orchestrator.core.objects.recovery import VOLUMES, WRITE_ACTIONS, RecoveryAction, RecoveryItem, Reversal
from orchestrator.core.objects.sanitize import (
    LAST_APPLIED_ANNOTATION,
    SYSTEM_ANNOTATIONS,
    annotations_of,
    manifest_for_apply,
    manifest_for_create,
    system_annotations,
)
from orchestrator.core.objects.schedulers import with_live_scheduler
from orchestrator.core.objects.served_versions import convert_crd_to_v1
from orchestrator.core.objects.shapes import Shape
from orchestrator.core.objects.three_way import FieldRevert, field_reverts, revert
from orchestrator.core.text import MAX_LISTED, join_names
from orchestrator.kubernetes.registry import ObjectKey

Json = Any
Object = Mapping[str, Json]
Step = tuple[Object, Object]
"""An object before and after a write."""
_FieldPath = tuple[str, ...]
_REVERTED_METADATA = ("annotations", "finalizers", "labels", "ownerReferences")
_UNREVERTED_PARTS = ("apiVersion", "status")
ONLY_BY_NAME = {
    RecoveryAction.FINISHED: "it had finished and would run again, so it is recovered only if you specify its name",
    RecoveryAction.EXCLUDED: "its kind is recovered only if you specify the object's name",
}


@dataclass(frozen=True, slots=True)
class ObjectToRevert:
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


@dataclass(frozen=True, slots=True)
class EditedObject:
    """A live object that the action edited. ``owner_uids`` has those of its earlier owners that still exist."""

    key: ObjectKey
    target: ObjectToRevert
    live: Object = field(repr=False)
    owner_uids: Collection[str]


def plan_revert(edited: EditedObject, shape: Shape, atomic_path: str | None = None) -> RecoveryItem:
    """Plan the undo of an edit as `--replace` would write it. Without that option, `guard_conflict` must follow."""
    live = edited.live
    first = edited.target.steps[0][0]
    last = edited.target.steps[-1][1]
    before, lost_between = _without_steps(edited.target.steps, shape)
    merge = revert(before, _content(last), _content(live), shape, atomic_path=atomic_path)
    value = _with_content(live, merge.value) if merge.fields else live
    value = _with_last_applied(value, first, last, shape)
    if value == live:
        return RecoveryItem(edited.key, RecoveryAction.SAME)
    fields = {one.path: one for one in (*merge.fields, *lost_between)}
    conflicts = (*merge.conflicts, *(one.path for one in lost_between))
    reversal = Reversal(
        live, tuple(fields.values()), overwrites=True, conflicts=conflicts, mixtures=tuple(merge.mixtures)
    )
    if harm := _harm(edited.key, value, live, edited.owner_uids):
        # The conflicts are kept, because a merge with the schema may do no harm.
        return RecoveryItem(edited.key, RecoveryAction.CONFLICT, harm, reversal=replace(reversal, fields=()))
    managers = _reverted_managers(_managers_of(first), _managers_of(last), _managers_of(live))
    item = RecoveryItem(edited.key, RecoveryAction.REPLACE, value=value, managed_fields=managers, reversal=reversal)
    kept = [one.path for one in field_reverts(_content(first), merge.value)]
    if kept and merge.fields:
        return item.with_remark(f"a new mix of earlier and live values; it keeps later changes to {_listed(kept)}")
    return item


def guard_conflict(item: RecoveryItem, target: ObjectToRevert) -> RecoveryItem:
    """Leave the whole object as it is if its revert would overwrite a later change."""
    if item.reversal is None or item.action is not RecoveryAction.REPLACE:
        return item
    conflicts = item.reversal.conflicts
    item = replace(item, reversal=replace(item.reversal, overwrites=False))
    if not conflicts:
        return item
    later = f" ({target.later_edit})" if target.later_edit else ""
    reason = f"changed again: {_listed(conflicts)}{later}; to overwrite that, add --replace"
    return replace(item, action=RecoveryAction.CONFLICT, reason=reason, obstacle="later-change")


def guard_whole_write(
    item: RecoveryItem, target: ObjectToRevert, live: ApiResponse, *, overwrites: bool
) -> RecoveryItem:
    """Turn the write of a whole object into a conflict if someone has created or deleted it since the action."""
    if item.action is RecoveryAction.REPLACE:
        conflicts = field_reverts(manifest_for_apply(live.body), manifest_for_apply(item.value), is_conflict=True)
        item = replace(item, reason="recreated later", reversal=Reversal(live.body, conflicts, overwrites))
    elif item.action is RecoveryAction.CREATE and not target.was_deleted:
        item = replace(item, reason="deleted later")
    else:
        return item
    if overwrites:
        return item
    reason = f"{target.later_edit or item.reason}; to overwrite that, add --replace"
    return replace(item, action=RecoveryAction.CONFLICT, reason=reason, obstacle="later-change")


def guard_doubtful_write(item: RecoveryItem, target: ObjectToRevert) -> RecoveryItem:
    if target.doubt and item.action in WRITE_ACTIONS:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, target.doubt, obstacle="doubt")
    return item


def guard_unnamed_write(item: RecoveryItem, skip: RecoveryAction | None) -> RecoveryItem:
    """Turn the creation of an object that a recovery would ``skip`` into a conflict."""
    if skip and item.action is RecoveryAction.CREATE:
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, ONLY_BY_NAME[skip], obstacle="unnamed")
    return item


def rebase(item: RecoveryItem, fresh: ApiResponse, shape: Shape) -> RecoveryItem:
    """Rebase a planned revert onto a fresh read of its object. It conflicts if one of its fields has changed."""
    assert item.reversal is not None
    base = item.reversal.base
    if live_uid(fresh) != base["metadata"].get("uid"):
        reason = "deleted since the plan was made" if fresh.is_success else fresh.message
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason)
    merge = revert(_content(item.value), _content(base), _content(fresh.body), shape)
    if merge.conflicts:  # `--replace` covers only what the plan showed
        reason = f"changed since the plan was made: {_listed(merge.conflicts)}"
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason)
    value = _with_content(fresh.body, merge.value)
    if item.key.resource == VOLUMES and (harm := volume_conflict(value, fresh.body)):
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, harm)
    managers = item.managed_fields and _reverted_managers(
        item.managed_fields, _managers_of(base), _managers_of(fresh.body)
    )
    value = _with_last_applied(value, item.value, base, shape)
    return replace(item, value=value, managed_fields=managers, reversal=replace(item.reversal, base=fresh.body))


def ignored_fields(item: RecoveryItem, written: ApiResponse) -> str:
    """List the fields that an accepted revert did not change, as when a mutating webhook sets them."""
    if item.reversal is None:
        return ""
    versions = (item.reversal.base, item.value, written.body)
    base, wanted, result = (_content(manifest_for_create(value)) for value in versions)
    remaining = field_reverts(result, wanted)
    if not remaining:
        return ""
    return _listed([one.path for one in field_reverts(base, wanted) if one in remaining])


def _listed(paths: Sequence[str]) -> str:
    return join_names([path or "the object" for path in paths], MAX_LISTED)


def _harm(key: ObjectKey, value: Object, live: Object, owner_uids: Collection[str]) -> str:
    known = {*owner_uids, *(owner["uid"] for owner in owner_references(live))}
    for owner in owner_references(value):
        if owner["uid"] not in known:
            return f"its earlier owner {owner['kind']} {owner['name']} no longer exists, so Kubernetes would delete it"
    return volume_conflict(value, live) if key.resource == VOLUMES else ""


def _without_steps(steps: Sequence[Step], shape: Shape) -> tuple[Object, list[FieldRevert]]:
    """Return the content with all steps reverted, and the conflicts with writes that came between the steps."""
    content = _content(steps[-1][1])
    lost: list[FieldRevert] = []
    for old, new in reversed(steps):
        is_recreated = old["metadata"].get("uid") != new["metadata"].get("uid")
        if is_recreated:  # keep the fields that the cluster assigned
            old = manifest_for_create(with_live_scheduler(old, new))
            new = manifest_for_create(new)
        merge = revert(_content(old), _content(new), content, shape)
        content = merge.value
        if merge.conflicts:
            own_paths = {one.path for one in field_reverts(_content(new), _content(old))}
            overwritten = [one for one in merge.fields if one.is_conflict]
            lost += [one for one in overwritten if one.path not in own_paths]
    return content, lost


def _content(value: Object) -> Object:
    """Return the fields that an undo reverts."""
    metadata = {name: value["metadata"].get(name) or None for name in _REVERTED_METADATA}
    annotations = {name: text for name, text in annotations_of(value).items() if name not in SYSTEM_ANNOTATIONS}
    parts = {name: part for name, part in convert_crd_to_v1(value).items() if name not in _UNREVERTED_PARTS}
    return parts | {"metadata": metadata | {"annotations": annotations or None}}


def _with_content(live: Object, content: Object) -> Object:
    """Return the live object with other values for the fields that an undo reverts."""
    reverted = {**content["metadata"], "annotations": system_annotations(live) | annotations_of(content)}
    metadata = {name: part for name, part in live["metadata"].items() if name not in _REVERTED_METADATA}
    metadata |= {name: part for name, part in reverted.items() if part}
    parts = {name: live[name] for name in _UNREVERTED_PARTS if name in live}
    return {**content, **parts, "metadata": metadata}


def _with_last_applied(value: Object, before: Object, after: Object, shape: Shape) -> Object:
    """Revert kubectl's copy of the manifest: the next `kubectl apply` removes a field only if the copy has it."""
    old, new, live = (annotations_of(one).get(LAST_APPLIED_ANNOTATION, "") for one in (before, after, value))
    if old in (new, live):
        return value
    text = old
    if live != new:
        try:
            merge = revert(json.loads(old), json.loads(new), json.loads(live), shape)
        except ValueError:
            return value
        if not merge.fields:
            return value
        text = json.dumps(merge.value, separators=(",", ":"), sort_keys=True) + "\n"
    annotations = annotations_of(value) | {LAST_APPLIED_ANNOTATION: text}
    if not text:
        del annotations[LAST_APPLIED_ANNOTATION]
    return {**value, "metadata": {**value["metadata"], "annotations": annotations}}


def _managers_of(value: Object) -> Sequence[Object]:
    return value["metadata"].get("managedFields") or ()


def _reverted_managers(before: Sequence[Object], after: Sequence[Object], live: Sequence[Object]) -> tuple[Object, ...]:
    """Return the `managedFields` with which the next server-side apply does not conflict with the undo."""
    entries = {_manager_name(entry): entry for entry in (*before, *live)}
    if not any(entry.get("operation") == "Apply" for entry in entries.values()):
        return ()
    old, new, present = map(_owned_paths, (before, after, live))
    owned: dict[str, Json] = {}
    for path in sorted((present - (new - old)) | (old - new)):
        branch = owned
        for name in path:
            branch = branch.setdefault(name, {})
    return tuple({**entries[name], "fieldsV1": fields} for name, fields in owned.items() if fields)


def _manager_name(entry: Object) -> str:
    return f"{entry.get('manager')} {entry.get('operation')} {entry.get('subresource') or ''}"


def _owned_paths(entries: Sequence[Object]) -> set[_FieldPath]:
    """Return a path for each owned field, which starts with the name of its manager."""
    return set(_leaves({_manager_name(entry): entry.get("fieldsV1") for entry in entries}))


def _leaves(tree: Object) -> Iterator[_FieldPath]:
    for name, branch in tree.items():
        if branch:
            yield from ((name, *path) for path in _leaves(branch))
        else:
            yield (name,)
