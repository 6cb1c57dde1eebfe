"""Tell who made a write, from the `managedFields` in which the API server records the owner of each field.

A writer becomes the owner of every value that it changes. So a deletion has no author, and neither has a write that
only removes fields. Source: Kubernetes documentation, "Server-Side Apply", "Field management".
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple

Json = Any

CONTROL_PLANE_MANAGERS = frozenset(
    (
        "api-priority-and-fairness-config-producer-v1",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kubelet",
    )
)
_CLOCK_SLACK_S = 2.0
"""A manager's time is cut to whole seconds, and comes from another master's clock."""


class Author(NamedTuple):
    """A field manager, which names a tool. ``name`` is empty if it is unknown, and ``time_s`` is that of its write."""

    name: str = ""
    time_s: float | None = None
    wrote_status: bool = False


def find_author(
    old: Mapping[str, Json] | None, new: Mapping[str, Json], between_s: tuple[float | None, float | None]
) -> Author:
    """Return the one manager that wrote ``new``. ``old`` is empty for a creation, and None if it is unknown.

    The write happened within ``between_s``. Without the old value, only a manager with such a time is believed.
    """
    entries = [entry for entry in _list(new["metadata"].get("managedFields")) if isinstance(entry, Mapping)]
    if old is None:
        times_s = [_time_within(entry, between_s) for entry in entries]
        newest_s = max(filter(None, times_s), default=None)
        entries = [entry for entry, time_s in zip(entries, times_s, strict=True) if newest_s and time_s == newest_s]
    elif old:
        entries = [entry for entry in entries if _owns_a_change(entry.get("fieldsV1"), old, new)]
    names = {str(entry.get("manager") or "") for entry in entries}
    if len(names) != 1:
        return Author()
    wrote_status = all(entry.get("subresource") == "status" for entry in entries)
    return Author(names.pop(), _time_within(entries[0], between_s), wrote_status)


def managers_of(value: Mapping[str, Json]) -> set[str]:
    entries = _list(value["metadata"].get("managedFields"))
    return {str(entry.get("manager")) for entry in entries if isinstance(entry, Mapping)}


def _time_within(entry: Mapping[str, Json], between_s: tuple[float | None, float | None]) -> float | None:
    earliest_s, latest_s = between_s
    try:
        time_s = datetime.fromisoformat(entry["time"]).timestamp()
    except (KeyError, TypeError, ValueError, OverflowError):
        return None
    if earliest_s is None or time_s < earliest_s - _CLOCK_SLACK_S:
        return None
    return time_s if latest_s is None or time_s <= latest_s + _CLOCK_SLACK_S else None


def _owns_a_change(fields: Json, old: Json, new: Json) -> bool:
    """Return whether a FieldsV1 set includes a value that is new or different."""
    if old == new or new is None or not isinstance(fields, Mapping):
        return False
    members = {name: child for name, child in fields.items() if name != "."}
    if not members:  # the owner of an empty struct does not own what others put into it
        return old is None or not isinstance(new, Mapping)
    return any(_owns_a_change(child, _member(old, name), _member(new, name)) for name, child in members.items())


def _member(value: Json, name: str) -> Json:
    """Return what a FieldsV1 name stands for: `f:` a field, `k:` a list's item by its keys, `v:` a set's item."""
    kind, _, text = name.partition(":")
    if kind == "f":
        return value.get(text) if isinstance(value, Mapping) else None
    try:
        wanted = json.loads(text)
    except ValueError:
        return None
    if kind == "k" and isinstance(wanted, dict):
        return next((item for item in _list(value) if isinstance(item, dict) and wanted.items() <= item.items()), None)
    return wanted if wanted in _list(value) else None


def _list(value: Json) -> list[Json]:
    return value if isinstance(value, list) else []
