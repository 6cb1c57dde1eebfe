"""Revert the records that `kubectl apply` keeps in an object, so that the next apply works as before the action."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from orchestrator.core.objects.sanitize import LAST_APPLIED_ANNOTATION, annotations_of
from orchestrator.core.objects.shapes import Shape
from orchestrator.core.objects.three_way import revert

Json = Any
Object = Mapping[str, Json]
_FieldPath = tuple[str, ...]


def with_last_applied(value: Object, before: Object, after: Object, shape: Shape) -> Object:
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


def managers_of(value: Object) -> Sequence[Object]:
    return value["metadata"].get("managedFields") or ()


def reverted_managers(before: Sequence[Object], after: Sequence[Object], live: Sequence[Object]) -> tuple[Object, ...]:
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
