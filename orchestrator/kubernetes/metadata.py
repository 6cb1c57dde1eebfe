"""Read the metadata that tells who wrote a built-in object, and what it belongs to.

`changes` needs nothing else of a created or deleted object. Its outline is decoded several times as fast as `schema`
decodes the object.
"""

import json
from datetime import UTC, datetime
from functools import lru_cache, partial
from typing import Any

from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outlines import Outline, as_mapping, cached_by_view, read_outline

Json = Any


def read_metadata(value: bytes) -> dict[str, Json]:
    """Return those fields of a protobuf value, as JSON has them. Raises ObjectError.

    The caller must not change the result, because objects share its parts.
    """
    metadata = read_outline("Authorship", value, checks_text=True).metadata
    try:
        fields = {
            "name": metadata.name,
            "uid": metadata.uid,
            "creationTimestamp": _time(metadata.creationTimestamp.seconds),
            "deletionTimestamp": _time(metadata.deletionTimestamp.seconds),
        }
        for name in fields:
            metadata.ClearField(name)
        fields |= _shared_fields(metadata)
    except (ValueError, OverflowError, OSError, RecursionError) as error:
        raise ObjectError("the object is damaged") from error
    return {name: field for name, field in fields.items() if field}


@partial(cached_by_view, size=64)
def _shared_fields(metadata: Outline) -> dict[str, Json]:
    """Return the fields that are the same in the pods of a workload, and in most writes of one object."""
    return {
        "labels": as_mapping(metadata.labels[:]),
        "annotations": as_mapping(metadata.annotations[:]),
        "ownerReferences": [_owner(owner) for owner in metadata.ownerReferences[:]],
        "managedFields": [_manager(entry) for entry in metadata.managedFields[:]],
    }


def _owner(owner: Outline) -> dict[str, Json]:
    return {
        "apiVersion": owner.apiVersion,
        "kind": owner.kind,
        "name": owner.name,
        "uid": owner.uid,
        "controller": owner.controller,
    }


def _manager(entry: Outline) -> dict[str, Json]:
    return {
        "manager": entry.manager,
        "operation": entry.operation,
        "time": _time(entry.time.seconds),
        "fieldsV1": _field_set(entry.fieldsV1.raw),
        "subresource": entry.subresource,
    }


@lru_cache(maxsize=64)
def _field_set(raw: bytes) -> Json:
    return json.loads(raw) if raw else None


@lru_cache(maxsize=256)
def _time(seconds: int) -> str | None:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}" if seconds else None
