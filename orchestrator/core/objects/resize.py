"""A pod's resources can change only through its `resize` subresource, which ignores all other fields (KEP-1287)."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from orchestrator.core.hosts.api_calls import JSON_PATCH, ApiRequest
from orchestrator.core.objects.immutable import FieldPath, differing_parts, value_at, with_part
from orchestrator.core.objects.recovery import RecoveryItem
from orchestrator.core.objects.requests import get_object_request

Json = Any
_RESIZABLE = ("resources", "resizePolicy")


def split_resize(item: RecoveryItem, live: Json) -> RecoveryItem:
    """Move the resources out of a pod's replacement, into a patch that fails if they have changed again."""
    value = item.value
    operations = []
    for path in _resized_paths(live, item.value, ("spec",)):
        pointer = "".join(f"/{step}" for step in path)
        if current := value_at(live, path):
            operations.append({"op": "test", "path": pointer, "value": current})
        operations.append({"op": "add", "path": pointer, "value": value_at(item.value, path)})
        value = with_part(value, live, path)
    return replace(item, value=value, resize=tuple(operations))


def resize_request(item: RecoveryItem, *, is_dry_run: bool = False) -> ApiRequest:
    path = f"{get_object_request(item.key, 'v1').path}/resize?fieldManager=orchestrator"
    if is_dry_run:
        path += "&dryRun=All"
    return ApiRequest("PATCH", path, item.resize, JSON_PATCH)


def _resized_paths(live: Json, desired: Json, parent: FieldPath) -> Iterator[FieldPath]:
    for path in differing_parts(live, desired, parent):
        if path[-1] in _RESIZABLE:
            yield path
        elif path[1] in ("containers", "initContainers"):
            yield from _resized_paths(live, desired, path)
