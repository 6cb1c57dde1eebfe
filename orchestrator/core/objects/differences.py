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
    changes = tuple(diff_fields(_without_bookkeeping(old), _without_bookkeeping(new)))
    if show_secrets or new.get("kind") != "Secret":
        return changes
    return tuple(FieldChange(path=change.path, old=HIDDEN_VALUE, new=HIDDEN_VALUE) for change in changes)


def _without_bookkeeping(value: Mapping[str, Json]) -> dict[str, Json]:
    metadata = {
        name: content for name, content in (value.get("metadata") or {}).items() if name not in _BOOKKEEPING_FIELDS
    }
    return {**value, "metadata": metadata}
