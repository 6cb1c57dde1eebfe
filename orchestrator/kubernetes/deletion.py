"""Read and remove the deletion timestamp and grace period that Kubernetes sets when an object's deletion begins."""

import json

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import METADATA, PROTOBUF_PREFIX, Field, ObjectError, get_message, open_object

_DELETION_TIMESTAMP, _GRACE_PERIOD = Field(9, "deletionTimestamp"), Field(10, "deletionGracePeriodSeconds")
_RAW = 2  # the field of runtime.Unknown that holds the object


def is_being_deleted(value: bytes) -> bool:
    """Return whether a stored object has a deletion timestamp. Return False if the object cannot be decoded."""
    try:
        metadata = get_message(open_object(value), METADATA)
        if isinstance(metadata, dict):
            return bool(metadata.get(_DELETION_TIMESTAMP.name))
        return bool(get_message(metadata, _DELETION_TIMESTAMP))
    except ObjectError:
        return False


def without_deletion_mark(value: bytes) -> bytes:
    """Return a stored object without its deletion timestamp and grace period. CBOR is returned as JSON.

    ``value`` must satisfy ``is_being_deleted``.
    """
    stored = open_object(value)
    if isinstance(stored, dict):
        for mark in (_DELETION_TIMESTAMP, _GRACE_PERIOD):
            stored["metadata"].pop(mark.name, None)
        return json.dumps(stored).encode()
    marks = (_DELETION_TIMESTAMP.number, _GRACE_PERIOD.number)
    metadata = wire.encode(*(field for field in wire.fields(wire.nested(stored, 1)) if field[0] not in marks))
    envelope = memoryview(value)[len(PROTOBUF_PREFIX) :]
    return PROTOBUF_PREFIX + _replace_field(envelope, _RAW, _replace_field(stored, METADATA.number, metadata))


def _replace_field(message: memoryview, number: int, content: bytes) -> bytes:
    return wire.encode(*((field, content if field == number else value) for field, value in wire.fields(message)))
