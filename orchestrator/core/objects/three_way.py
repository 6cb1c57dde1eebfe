"""Apply the reverse of a difference to a value that may have changed since, as `git revert` does.

None stands for a missing field. The keys of lists follow the `listMapKey` markers in k8s.io/api.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

Json = Any
_Items = dict[str, Json]

_LIST_KEYS = (
    ("mountPath",),
    ("name",),
    ("name", "kind", "namespace"),
    ("containerPort", "protocol"),
    ("port", "protocol"),
    ("key", "effect"),
    ("topologyKey", "whenUnsatisfiable"),
    ("host",),
    ("path",),
    ("ip",),
    ("type",),
)
"""The first of these that tells a list's items apart is its key. Any other list, such as `args`, is one field."""
_OPEN_MAPS = ("annotations", "binaryData", "data", "labels", "limits", "nodeSelector", "requests")
"""Maps that vanish with their last entry. If any other is gone, a single field of it makes no sense."""


@dataclass(frozen=True, slots=True)
class FieldRevert:
    """A field that is not at its earlier value. It is a conflict if someone has changed it again."""

    path: str
    live: Json = field(repr=False)
    restored: Json = field(repr=False)
    is_conflict: bool = False


def revert(before: Json, after: Json, live: Json, *, overwrites: bool = False) -> tuple[Json, tuple[FieldRevert, ...]]:
    """Return ``live`` without the change from ``before`` to ``after``. Conflicts stay, unless it ``overwrites``."""
    merge = _Merge(overwrites)
    return merge.value(before, after, live, ""), tuple(merge.fields)


@dataclass(slots=True)
class _Merge:
    overwrites: bool
    fields: list[FieldRevert] = field(default_factory=list)

    def value(self, before: Json, after: Json, live: Json, path: str) -> Json:
        if _is_same(before, after) or _is_same(before, live):
            return live
        if _has_separate_fields(before, after, live, path):
            merged = self._map(before or {}, after or {}, live or {}, path)
        elif (items := _by_key((before, after, live), path)) and _has_separate_items(*items):
            merged = self._list(*items, path)
        else:
            is_conflict = not _is_same(after, live)
            self.fields.append(FieldRevert(path, live, before, is_conflict))
            return live if is_conflict and not self.overwrites else before
        return None if not merged and None in (before, live) else merged

    def _map(self, before: _Items, after: _Items, live: _Items, path: str) -> Json:
        merged = dict(live)
        for name in sorted(before.keys() | after.keys()):
            value = self.value(before.get(name), after.get(name), live.get(name), f"{path}.{name}" if path else name)
            if value is not None:
                merged[name] = value
            elif live.get(name) is not None:
                del merged[name]
        return merged

    def _list(self, before: _Items, after: _Items, live: _Items, path: str) -> Json:
        order = list(before if list(live) == list(after) else live)
        if not _is_same_order(before, after) and not _is_same_order(before, live):
            self.fields.append(FieldRevert(f"{path} (order)", list(live), order))
        for keys in (before, live):  # an item returns to the place after its predecessor
            position = 0
            for key in keys:
                if key not in order:
                    order.insert(position, key)
                position = order.index(key) + 1
        items = [self.value(before.get(key), after.get(key), live.get(key), f"{path}[{key}]") for key in order]
        return [item for item in items if item is not None]


def _is_same(one: Json, other: Json) -> bool:
    if isinstance(one, Mapping) and isinstance(other, Mapping):
        return all(_is_same(one.get(name), other.get(name)) for name in one.keys() | other.keys())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(_is_same, one, other))
    return bool(one == other)


def _has_separate_fields(before: Json, after: Json, live: Json, path: str) -> bool:
    values = (before, after, live)
    if not (before or after) or not all(value is None or isinstance(value, Mapping) for value in values):
        return False
    if path.endswith("]"):  # a list's item comes and goes as a whole
        return None not in values
    was_removed_since = live is None and after is not None
    return not was_removed_since or path.rpartition(".")[2] in _OPEN_MAPS


def _by_key(values: Sequence[Json], path: str) -> tuple[_Items, _Items, _Items] | None:
    """Return the items of three lists by a key that fits them all, or None if there is none."""
    if not all(value is None or isinstance(value, list) for value in values):
        return None
    lists = [value or [] for value in values]
    items = [item for value in lists for item in value]
    if path == "metadata.finalizers":
        before, after, live = ({item: item for item in value} for value in lists)
        return before, after, live
    for names in _LIST_KEYS:
        if items and all(isinstance(item, Mapping) and names[0] in item for item in items):
            before, after, live = ({_key_of(item, names): item for item in value} for value in lists)
            if len(before) + len(after) + len(live) == len(items):
                return before, after, live
    return None


def _key_of(item: _Items, names: Sequence[str]) -> str:
    return "/".join(str(item[name]) for name in names if item.get(name) is not None)


def _has_separate_items(before: _Items, after: _Items, live: _Items) -> bool:
    """Return False if an item's key, such as a port's number, or the order was changed and then changed again."""
    only_before = before.keys() - after.keys() - live.keys()
    only_after = after.keys() - before.keys() - live.keys()
    only_live = live.keys() - before.keys() - after.keys()
    if only_before and only_after and only_live:
        return False
    return _is_same_order(before, after) or _is_same_order(before, live) or list(after) == list(live)


def _is_same_order(one: _Items, other: _Items) -> bool:
    return [key for key in one if key in other] == [key for key in other if key in one]
