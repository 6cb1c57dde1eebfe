"""Decide which of the objects that an undone action created can be deleted without losing someone else's work."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.authors import is_control_plane
from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.owners import owner_references
from orchestrator.core.objects.recovery import PVCS, VOLUMES, ObjectsByKey
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.objects.skip_rules import is_generated
from orchestrator.core.text import MAX_LISTED, join_names
from orchestrator.kubernetes.registry import ObjectKey

Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class CreatedObject:
    """``value`` is the object as the action left it, if readable. ``objection`` is the WAL's reason to keep it."""

    key: ObjectKey
    value: Object | None = field(repr=False)
    objection: str = ""


def reason_to_keep(created: CreatedObject, live: ApiResponse) -> str:
    if created.value is None:
        return "its value in the WAL cannot be read"
    if not live.is_success:
        return f"it cannot be read: {live.message}"
    if live.body["metadata"].get("uid") != created.value["metadata"].get("uid"):
        return "it was recreated later"
    if created.key.resource in (PVCS, VOLUMES) and (live.body.get("status") or {}).get("phase") != "Pending":
        return "its PV may hold data"
    if created.objection or has_same_content(created.value, live.body):
        return created.objection
    writers = sorted({name for name, _ in _writes(live.body) - _writes(created.value) if not is_control_plane(name)})
    return f"changed later by {', '.join(writers)}" if writers else ""


def _writes(value: Object) -> set[tuple[str, str]]:
    entries = value["metadata"].get("managedFields") or ()
    return {(str(one.get("manager")), str(one.get("time"))) for one in entries if one.get("subresource") != "status"}


def reason_to_keep_container(contents: ObjectsByKey | None, deletable_uids: Collection[str]) -> str:
    """Return why a namespace or a CRD must stay, given all that would be deleted with it."""
    if contents is None:
        return "some of its contents cannot be listed"
    uids = {*deletable_uids, *(value["metadata"].get("uid") for value in contents.values())}

    def is_derived(key: ObjectKey, value: Object) -> bool:
        is_owned = key.resource != PVCS and any(owner["uid"] in uids for owner in owner_references(value))
        has_service = key.resource == "endpoints" and key._replace(resource="services") in contents
        return is_owned or has_service or is_generated(key, value)

    kept = {key: value for key, value in contents.items() if value["metadata"].get("uid") not in deletable_uids}
    others = [kubectl_name(key) for key, value in kept.items() if not is_derived(key, value)]
    return f"it contains {join_names(others, MAX_LISTED)}" if others else ""
