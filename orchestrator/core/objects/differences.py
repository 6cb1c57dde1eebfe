"""Compare two versions of an object field by field."""

from collections.abc import Iterator, Mapping
from typing import Any

from orchestrator.core.yaml_limits import MAX_DEPTH
from orchestrator.frozen import Frozen

Json = Any

HIDDEN_VALUE = "(hidden: --show-secrets)"
"""The text that is shown instead of a Secret's value."""
_BOOKKEEPING_FIELDS = ("managedFields", "resourceVersion", "generation")
"""The metadata fields that the API server updates when it writes an object."""


class FieldChange(Frozen):
    """A changed field with its old and new value. A missing value is null."""

    path: str
    old: Json
    new: Json


def diff_fields(old: Json, new: Json, path: str = "") -> Iterator[FieldChange]:
    """Yield the fields in which two objects differ, with paths such as `spec.containers[0].image`.

    A missing field counts as equal to a null field. Lists of different lengths are reported as a single change.
    """
    if old == new:
        return
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for name in sorted(old.keys() | new.keys()):
            yield from diff_fields(old.get(name), new.get(name), field_path(path, name))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, (old_item, new_item) in enumerate(zip(old, new, strict=True)):
            yield from diff_fields(old_item, new_item, f"{path}[{index}]")
    elif not is_same(old, new):
        yield FieldChange(path=path, old=old, new=new)


def is_too_deep(value: Json) -> bool:
    """Return whether a value has more levels than can be compared and printed. The API server accepts 10,000."""
    level = [value]
    for _ in range(MAX_DEPTH):
        maps = [item.values() for item in level if isinstance(item, Mapping)]
        lists = [item for item in level if isinstance(item, list)]
        level = [*children for children in (*maps, *lists)]
        if not level:
            return False
    return True


def field_path(parent: str, name: str) -> str:
    return f"{parent}.{name}" if parent else name


def is_same(one: Json, other: Json) -> bool:
    """Compare two values. A missing field equals a null field."""
    if one == other:
        return True
    if isinstance(one, Mapping) and isinstance(other, Mapping):
        return all(is_same(one.get(name), other.get(name)) for name in one.keys() | other.keys())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_same, one, other, strict=True))
    return False


def is_same_order(one: Mapping[str, Json], other: Mapping[str, Json]) -> bool:
    """Return whether the keys that both have are in the same order."""
    shared = [key for key in one if key in other]
    return shared == [key for key in other if key in one]


def diff_for_display(
    old: Mapping[str, Json], new: Mapping[str, Json], *, show_secrets: bool
) -> tuple[FieldChange, ...]:
    """Return the fields in which two stored versions of an object differ, for display.

    The API server's bookkeeping fields are ignored. The values of a Secret are hidden unless ``show_secrets`` is set.
    """
    changes = tuple(diff_fields(without_bookkeeping(old), without_bookkeeping(new)))
    if show_secrets or new.get("kind") != "Secret":
        return changes
    return tuple(FieldChange(path=change.path, old=HIDDEN_VALUE, new=HIDDEN_VALUE) for change in changes)


def diff_for_reading(old: Json, new: Json, path: str = "") -> Iterator[FieldChange]:
    """Yield the changed values, with the items of a list by name if they have one: `spec.containers[web].image`."""
    if old == new:
        return
    if _is_shown_by_keys(old, new, path):
        old = old or {}
        new = new or {}
        for name in sorted(old.keys() | new.keys()):
            yield from diff_for_reading(old.get(name), new.get(name), field_path(path, name))
        return
    old_items = _by_name(old)
    new_items = _by_name(new)
    if old_items is None or new_items is None or not (old_items | new_items):
        yield from diff_fields(old, new, path)
        return
    if not is_same_order(old_items, new_items):
        yield FieldChange(path=f"{path} (order)", old=list(old_items), new=list(new_items))
    for name in old_items | new_items:
        yield from diff_for_reading(old_items.get(name), new_items.get(name), f"{path}[{name}]")


def _is_shown_by_keys(old: Json, new: Json, path: str) -> bool:
    """Show a new map key by key, unless it is a list item or is empty, like `emptyDir: {}`."""
    if old is not None and new is not None:
        return isinstance(old, Mapping) and isinstance(new, Mapping)
    present = new if old is None else old
    return isinstance(present, Mapping) and bool(present) and not path.endswith("]")


def _by_name(items: Json) -> dict[str, Json] | None:
    if items is None:
        return {}
    if not isinstance(items, list) or not all(isinstance(item, Mapping) for item in items):
        return None
    named = {str(item["name"]): item for item in items if "name" in item}
    return named if len(named) == len(items) else None


def without_bookkeeping(value: Mapping[str, Json]) -> dict[str, Json]:
    stored = value.get("metadata") or {}
    metadata = {name: content for name, content in stored.items() if name not in _BOOKKEEPING_FIELDS}
    return {**value, "metadata": metadata}
