"""Read and remove the mark that the API server puts on an object whose deletion has begun."""

import json

from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, read_document
from orchestrator.kubernetes.outlines import as_stored, read_envelope

_MARKS = ("deletionTimestamp", "deletionGracePeriodSeconds")


def is_being_deleted(value: bytes) -> bool:
    """Return whether a stored object has a deletion timestamp. Return False if the object cannot be decoded."""
    try:
        if value.startswith(PROTOBUF_PREFIX):
            return bool(read_envelope("Deleted", value).raw.metadata.deletionTimestamp)
        metadata = read_document(value).get("metadata")
    except ObjectError:
        return False
    return isinstance(metadata, dict) and bool(metadata.get("deletionTimestamp"))


def without_deletion_mark(value: bytes) -> bytes:
    """Return a stored object without its deletion timestamp and grace period. CBOR is returned as JSON.

    ``value`` must satisfy ``is_being_deleted``.
    """
    if value.startswith(PROTOBUF_PREFIX):
        envelope = read_envelope("Deleted", value)
        for mark in _MARKS:
            envelope.raw.metadata.ClearField(mark)
        return as_stored(envelope)
    document = read_document(value)
    for mark in _MARKS:
        document["metadata"].pop(mark, None)
    return json.dumps(document).encode()
