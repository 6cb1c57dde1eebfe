"""Compare two versions of an object field by field."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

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
            yield from diff_fields(old.get(name), new.get(name), f"{path}.{name}" if path else name)
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, (old_item, new_item) in enumerate(zip(old, new, strict=True)):
            yield from diff_fields(old_item, new_item, f"{path}[{index}]")
    elif _without_nulls(old) != _without_nulls(new):
        yield FieldChange(path=path, old=old, new=new)


def _without_nulls(value: Json) -> Json:
    if isinstance(value, Mapping):
        return {name: _without_nulls(item) for name, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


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
    # A new map is shown by its keys, but a list's new item as a whole.
    maps = [isinstance(value, Mapping) or (value is None and not path.endswith("]")) for value in (old, new)]
    old_items, new_items = _by_name(old), _by_name(new)
    if all(maps):
        for name in sorted((old or {}).keys() | (new or {}).keys()):
            yield from diff_for_reading(
                (old or {}).get(name), (new or {}).get(name), f"{path}.{name}" if path else name
            )
    elif old_items is not None and new_items is not None and old_items != new_items:
        for name in old_items | new_items:
            yield from diff_for_reading(old_items.get(name), new_items.get(name), f"{path}[{name}]")
    else:
        yield from diff_fields(old, new, path)


def _by_name(items: Json) -> dict[str, Json] | None:
    if not isinstance(items := items or [], list) or not all(isinstance(item, Mapping) for item in items):
        return None
    named = {str(item["name"]): item for item in items if "name" in item}
    return named if len(named) == len(items) else None


def without_bookkeeping(value: Mapping[str, Json]) -> dict[str, Json]:
    metadata = {
        name: content for name, content in (value.get("metadata") or {}).items() if name not in _BOOKKEEPING_FIELDS
    }
    return {**value, "metadata": metadata}
