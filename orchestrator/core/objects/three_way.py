"""Apply the reverse of a difference to a value that may have changed since, as `git revert` does.

A value that only one side changed is taken whole. If both did, its shape says whether it can be split. None stands for
a missing field.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.objects.differences import diff_for_reading, field_path, is_same, is_same_order
from orchestrator.core.objects.shapes import Parts, Shape

Json = Any
_Parts = Mapping[str, Json]


@dataclass(frozen=True, slots=True)
class FieldRevert:
    """A field that is not at its earlier value. It is a conflict if it is in a value that someone has changed again."""

    path: str
    live: Json = field(repr=False)
    restored: Json = field(repr=False)
    is_conflict: bool = False


@dataclass(slots=True)
class Merge:
    """The result of a revert.

    Attributes:
        value: It has the earlier value at each conflict, so writing it overwrites those later changes.
        conflicts: The paths of the values that both sides changed, and that cannot be split.
        mixtures: The paths of the values that have parts from both sides, each before those that contain it.
    """

    value: Json = field(default=None, repr=False)
    fields: list[FieldRevert] = field(default_factory=list)
    conflicts: list[str] = field(default_factory=list)
    mixtures: list[str] = field(default_factory=list)


def revert(before: Json, after: Json, live: Json, shape: Shape, *, atomic_path: str | None = None) -> Merge:
    """Revert the change from ``before`` to ``after`` in ``live``. The value at ``atomic_path`` is not split."""
    merger = _Merger(atomic_path)
    merger.result.value = merger.merge(before, after, live, shape, "")
    return merger.result


def field_reverts(live: Json, restored: Json, path: str = "", *, is_conflict: bool = False) -> tuple[FieldRevert, ...]:
    changes = diff_for_reading(live, restored, path)
    return tuple(FieldRevert(change.path, change.old, change.new, is_conflict) for change in changes)


@dataclass(slots=True)
class _Merger:
    atomic_path: str | None
    result: Merge = field(default_factory=Merge)

    def merge(self, before: Json, after: Json, live: Json, shape: Shape, path: str) -> Json:
        if is_same(before, after) or is_same(before, live):
            return live
        if is_same(after, live):
            self.result.fields += field_reverts(live, before, path)
            return before
        versions = _separate_parts(before, after, live, shape)
        if versions is None or path == self.atomic_path:
            self.result.conflicts.append(path)
            self.result.fields += field_reverts(live, before, path, is_conflict=True)
            return before
        merge_parts = self._merge_list if shape.parts is Parts.ITEMS else self._merge_map
        merged = merge_parts(*versions, shape, path)
        if not merged and None in (before, live):
            return None
        if not is_same(merged, before) and not is_same(merged, live):
            self.result.mixtures.append(path)
        return merged

    def _merge_map(self, before: _Parts, after: _Parts, live: _Parts, shape: Shape, path: str) -> Json:
        merged = dict(live)
        for name in sorted(before.keys() | after.keys()):
            versions = before.get(name), after.get(name), live.get(name)
            value = self.merge(*versions, shape.of_field(name), field_path(path, name))
            if value is not None:
                merged[name] = value
            elif live.get(name) is not None:
                del merged[name]
        return merged

    def _merge_list(self, before: _Parts, after: _Parts, live: _Parts, shape: Shape, path: str) -> Json:
        order = list(before if list(live) == list(after) else live)
        if _is_still_reordered(before, after, live):
            self.result.fields.append(FieldRevert(f"{path} (order)", list(live), order))
        for keys in (before, live):  # an item returns to the place after its predecessor
            position = 0
            for key in keys:
                if key not in order:
                    order.insert(position, key)
                position = order.index(key) + 1
        item_shape = shape.of_item()
        items = [
            self.merge(before.get(key), after.get(key), live.get(key), item_shape, f"{path}[{key}]") for key in order
        ]
        return [item for item in items if item is not None]


def _separate_parts(before: Json, after: Json, live: Json, shape: Shape) -> tuple[_Parts, _Parts, _Parts] | None:
    """Return the parts of each version by name, or None if they cannot be merged one by one."""
    versions = []
    for value in (before, after, live):
        parts = _split(value, shape)
        if parts is None:
            return None
        versions.append(parts)
    before, after, live = versions
    return None if _are_entangled(before, after, live, shape) else (before, after, live)


def _split(value: Json, shape: Shape) -> _Parts | None:
    if shape.parts is Parts.ATOMIC:
        return None
    if value is None:
        return None if shape.parts is Parts.FIELDS else {}
    if shape.parts is not Parts.ITEMS:
        return value if isinstance(value, Mapping) else None
    if not isinstance(value, list):
        return None
    items = {_key_of(item, shape.list_keys): item for item in value}
    return items if len(items) == len(value) else None  # Kubernetes allows duplicates in some lists, such as `env`


def _key_of(item: Json, names: Sequence[str]) -> str:
    if names and isinstance(item, Mapping):
        return "/".join(str(item[name]) for name in names if item.get(name) is not None)
    return item if isinstance(item, str) else json.dumps(item, sort_keys=True)


def _are_entangled(before: _Parts, after: _Parts, live: _Parts, shape: Shape) -> bool:
    """Return whether the two edits seem to be about the same thing, even where they touch different parts."""
    if shape.parts is Parts.CREDENTIALS:
        without_additions = {name: live.get(name) for name in {*before, *after}}
        if not is_same(without_additions, before) and not is_same(without_additions, after):
            return True
    if shape.parts is Parts.ITEMS and _is_still_reordered(before, after, live):
        return list(after) != list(live)
    if shape.is_envelope:
        return False
    old, new, present = map(_names, (before, after, live))
    returning = old - new - present
    added_since = present - old - new
    if returning and added_since:
        # An added part may be a substitute for the restored part, such as a third port number or kind of backup store.
        was_replaced_twice = bool(new - old - present)
        may_be_unchecked_union = shape.parts is Parts.FIELDS and not shape.is_built_in
        return was_replaced_twice or may_be_unchecked_union
    # An empty value often means "everything", so it must not arise from two edits that each left something.
    remaining = returning | (present - (new - old))
    return bool(old and present) and not remaining


def _names(parts: _Parts) -> set[str]:
    return {name for name, part in parts.items() if part is not None}


def _is_still_reordered(before: _Parts, after: _Parts, live: _Parts) -> bool:
    return not is_same_order(before, after) and not is_same_order(before, live)
