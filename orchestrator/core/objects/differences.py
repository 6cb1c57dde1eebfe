"""What differs between two states of an object, field by field. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from orchestrator.frozen import Frozen

Json = Any

HIDDEN = "(hidden: --show-secrets)"
_NOTES = ("managedFields", "resourceVersion", "generation")
"""What the API server notes in an object's metadata at each write."""


class FieldChange(Frozen):
    """A field with its two values; null if it is missing."""

    path: str
    old: Json
    new: Json


def differences(old: Json, new: Json, path: str = "") -> Iterator[FieldChange]:
    """The fields in which two objects differ, such as `spec.containers[0].image`. Missing and null are the same."""
    if old == new:
        return
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for name in sorted(old.keys() | new.keys()):
            yield from differences(old.get(name), new.get(name), f"{path}.{name}" if path else name)
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for number, (one, other) in enumerate(zip(old, new, strict=True)):
            yield from differences(one, other, f"{path}[{number}]")
    elif _without_null(old) != _without_null(new):
        yield FieldChange(path=path, old=old, new=new)


def _without_null(value: Json) -> Json:
    if isinstance(value, Mapping):
        return {name: _without_null(it) for name, it in value.items() if it is not None}
    return [_without_null(it) for it in value] if isinstance(value, list) else value


def written_differences(
    old: Mapping[str, Json], new: Mapping[str, Json], *, show_secrets: bool
) -> tuple[FieldChange, ...]:
    """The same for two objects of snapshots, without what the API server notes, and without values of Secrets."""
    found = tuple(differences(_without_notes(old), _without_notes(new)))
    if show_secrets or new.get("kind") != "Secret":
        return found
    return tuple(FieldChange(path=it.path, old=HIDDEN, new=HIDDEN) for it in found)


def _without_notes(value: Mapping[str, Json]) -> dict[str, Json]:
    metadata = {name: it for name, it in (value.get("metadata") or {}).items() if name not in _NOTES}
    return {**value, "metadata": metadata}
