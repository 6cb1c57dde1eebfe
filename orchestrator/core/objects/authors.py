"""Tell who made a write, from the `managedFields` in which the API server records the owner of each field.

A writer becomes the owner of every value that it changes. So a deletion has no author, and neither has a patch that
only removes fields. Source: Kubernetes documentation, "Server-Side Apply", "Field management".
"""

import json
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from orchestrator.core.times import to_unix_time

Json = Any

_CONTROL_PLANE_MANAGER = re.compile(
    r"kube-(apiserver|controller-manager|scheduler)|kubelet|(.*-)?cloud-controller-manager"
    r"|api-priority-and-fairness-.*|(clusterrole-aggregation|storage-version-migrator)-controller"
)
"""A controller writes under its program name, unless it sets `FieldManager`. Others that set it only write a status.

A suffix is not evidence: `argocd-controller` applies what people wrote. Source: pkg/ in kubernetes/kubernetes 1.34.
"""
_PEOPLES_TOOL = re.compile(r"kubectl.*|[Hh]elm|k9s|kubeadm|orchestrator|(argocd|helm|kustomize)-controller")
"""The tools that people run, and those that apply what people have committed."""
_CLOCK_SLACK_S = 2.0
"""A manager's time is truncated to whole seconds, and comes from another master's clock."""


class Author(NamedTuple):
    """A field manager, which names a tool. ``name`` is empty if it is unknown, and ``time_s`` is that of its write."""

    name: str = ""
    time_s: float | None = None
    wrote_status: bool = False


def is_control_plane(manager: str) -> bool:
    return _CONTROL_PLANE_MANAGER.fullmatch(manager) is not None


def is_peoples_tool(manager: str) -> bool:
    return _PEOPLES_TOOL.fullmatch(manager) is not None


def find_author(
    old: Mapping[str, Json] | None, new: Mapping[str, Json], between_s: tuple[float | None, float | None]
) -> Author:
    """Return the one manager that wrote ``new``. ``old`` is empty for a creation, and None if it is unknown.

    The write happened within ``between_s``. Without the old value, only a manager with such a time is accepted.
    """
    entries = _entries(new)
    if old is None:
        entries = _newest(entries, between_s)
    elif old:
        try:
            entries = _writers(old, new, between_s)
        except RecursionError:  # a custom resource may have thousands of levels
            return Author()
    names = {str(entry.get("manager") or "") for entry in entries}
    if len(names) != 1:
        return Author()
    wrote_status = all(entry.get("subresource") == "status" for entry in entries)
    return Author(names.pop(), time_within(entries[0].get("time"), between_s), wrote_status)


def _newest(entries: list[Json], between_s: tuple[float | None, float | None]) -> list[Json]:
    times_s = [time_within(entry.get("time"), between_s) for entry in entries]
    newest_s = max(filter(None, times_s), default=None)
    if newest_s is None:
        return []
    return [entry for entry, time_s in zip(entries, times_s, strict=True) if time_s == newest_s]


def _writers(
    old: Mapping[str, Json], new: Mapping[str, Json], between_s: tuple[float | None, float | None]
) -> list[Json]:
    """Return the entries of `managedFields` that may have made an update, by the best available evidence."""
    entries = _entries(new)
    owners = [entry for entry in entries if _owns_a_change(entry.get("fieldsV1"), old, new)]
    if len(owners) == 1:
        return owners
    old_entries = _entries(old)
    old_stamps = [(entry.get("manager"), entry.get("time")) for entry in old_entries]
    candidates = owners or entries
    restamped = [entry for entry in candidates if (entry.get("manager"), entry.get("time")) not in old_stamps]
    if restamped or owners:
        return restamped or owners
    removes_fields = any(_owns_a_change(entry.get("fieldsV1"), new, old) for entry in old_entries)
    if removes_fields:  # a second apply within a second keeps the time of the first
        altered = [entry for entry in entries if entry not in old_entries]
        appliers = [entry for entry in altered if entry.get("operation") == "Apply"]
        return [entry for entry in appliers if time_within(entry.get("time"), between_s)]
    return [entry for entry in entries if _owns_a_change(entry.get("fieldsV1"), old, new, has_atomic_maps=True)]


def was_edited_between(
    old: Mapping[str, Json], new: Mapping[str, Json], between_s: tuple[float | None, float | None]
) -> bool:
    """Return whether a manager wrote more than a status after ``old``, and before ``new`` was written ``between_s``."""
    known = {(entry.get("manager"), entry.get("time")) for entry in _entries(old)}
    stamps = {(one.get("manager"), one.get("time")) for one in _entries(new) if one.get("subresource") != "status"}
    times = [time for _, time in stamps - known]  # a write of the scale has no time
    if len(times) > 1:
        return True
    return any(time and time_within(time, between_s) is None for time in times)


def managers_of(value: Mapping[str, Json]) -> set[str]:
    return {str(entry.get("manager")) for entry in _entries(value)}


def writes_status(manager: str, value: Mapping[str, Json]) -> bool:
    return any(entry.get("subresource") == "status" for entry in _entries(value) if entry.get("manager") == manager)


def has_set_owner(manager: str, value: Mapping[str, Json]) -> bool:
    """Return whether the manager wrote the object's owner references, as the owner's controller does."""
    for entry in _entries(value):
        match entry:
            case {"manager": name, "fieldsV1": {"f:metadata": {"f:ownerReferences": _}}} if name == manager:
                return True
    return False


def _entries(value: Mapping[str, Json]) -> list[Json]:
    return [entry for entry in _list(value["metadata"].get("managedFields")) if isinstance(entry, Mapping)]


def time_within(timestamp: Json, between_s: tuple[float | None, float | None]) -> float | None:
    """Return the API server's timestamp in seconds, if it can be that of a write between these times."""
    earliest_s, latest_s = between_s
    try:
        time_s = to_unix_time(timestamp)
    except TypeError, ValueError, OverflowError:
        return None
    if earliest_s is None or time_s < earliest_s - _CLOCK_SLACK_S:
        return None
    return time_s if latest_s is None or time_s <= latest_s + _CLOCK_SLACK_S else None


def _owns_a_change(fields: Json, old: Json, new: Json, *, has_atomic_maps: bool = False) -> bool:
    """Return whether a FieldsV1 set includes a value that is new or different.

    A map that is owned as a whole, such as a Service's selector, looks the same in the set as an empty struct.
    """
    if old == new or new is None or not isinstance(fields, Mapping):
        return False
    members = {name: child for name, child in fields.items() if name != "."}
    if not members:  # the owner of an empty struct does not own what others put into it
        return has_atomic_maps or old is None or not isinstance(new, Mapping)
    return any(
        _owns_a_change(child, _member(old, name), _member(new, name), has_atomic_maps=has_atomic_maps)
        for name, child in members.items()
    )


def _member(value: Json, name: str) -> Json:
    """Return what a FieldsV1 name stands for: `f:` a field, `k:` a list's item by its keys, `v:` a set's item."""
    kind, _, text = name.partition(":")
    if kind == "f":
        if not isinstance(value, Mapping):
            return None
        return value.get("data" if text == "stringData" and value.get("kind") == "Secret" else text)
    try:
        wanted = json.loads(text)
    except ValueError:
        return None
    if kind == "k" and isinstance(wanted, dict):
        items = (item for item in _list(value) if isinstance(item, dict))
        return next((item for item in items if wanted.items() <= item.items()), None)
    return wanted if wanted in _list(value) else None


def _list(value: Json) -> list[Json]:
    return value if isinstance(value, list) else []
