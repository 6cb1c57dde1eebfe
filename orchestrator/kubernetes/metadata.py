"""Read the metadata that tells who wrote a built-in object, and what it belongs to.

`changes` needs nothing else of a created or deleted object. The `protobuf` package decodes it in C, several times as
fast as `schema`.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from google.protobuf.message import DecodeError

from orchestrator.etcd.descriptors import message_classes
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError

Json = Any

_MESSAGES = {
    "Envelope": "2 raw Object",
    "Object": "1 metadata Metadata",
    "Metadata": "1 name string, 5 uid string, 8 creationTimestamp Time, 9 deletionTimestamp Time, 11 labels []Entry, "
    "12 annotations []Entry, 13 ownerReferences []Owner, 17 managedFields []Manager",
    "Time": "1 seconds int64",
    "Entry": "1 key string, 2 value string",
    "Owner": "1 kind string, 3 name string, 4 uid string, 5 apiVersion string, 6 controller bool",
    "Manager": "1 manager string, 2 operation string, 4 time Time, 7 fieldsV1 Fields, 8 subresource string",
    "Fields": "1 raw bytes",
}
_ENVELOPE = message_classes(_MESSAGES, checks_text=True)["Envelope"]


def read_metadata(value: bytes) -> dict[str, Json]:
    """Return those fields of a protobuf value, as JSON has them. Raises ObjectError.

    The caller must not change the result, because objects share their `fieldsV1`.
    """
    try:
        metadata = _ENVELOPE.FromString(value[len(PROTOBUF_PREFIX) :]).raw.metadata
        fields = {
            "name": metadata.name,
            "uid": metadata.uid,
            "creationTimestamp": _time(metadata.creationTimestamp.seconds),
            "deletionTimestamp": _time(metadata.deletionTimestamp.seconds),
            "labels": {entry.key: entry.value for entry in metadata.labels[:]},
            "annotations": {entry.key: entry.value for entry in metadata.annotations[:]},
            "ownerReferences": [_owner(owner) for owner in metadata.ownerReferences[:]],
            "managedFields": [_manager(entry) for entry in metadata.managedFields[:]],
        }
    except (DecodeError, ValueError, OverflowError, OSError, RecursionError) as error:
        raise ObjectError("the object is damaged") from error
    return {name: field for name, field in fields.items() if field}


def _owner(owner: Any) -> dict[str, Json]:
    return {
        "apiVersion": owner.apiVersion,
        "kind": owner.kind,
        "name": owner.name,
        "uid": owner.uid,
        "controller": owner.controller,
    }


def _manager(entry: Any) -> dict[str, Json]:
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
