"""Recognise an update that changes only an object's status, without decoding the object in Python.

Apart from Leases and Events, most of a cluster's writes are such updates.
"""

from functools import lru_cache
from typing import NamedTuple

from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, read_type_name
from orchestrator.kubernetes.outlines import as_stored, read_any_kind
from orchestrator.kubernetes.schema import Schema

RECENT_VALUES = 32
"""The value that a write replaces was often decoded a moment ago, as the result of the write before it."""


class Identity(NamedTuple):
    """The UIDs of an object and of its owners."""

    uid: str
    owners: tuple[str, ...]


class _Parts(NamedTuple):
    """The parts of a protobuf value that a status update leaves alone. ``metadata`` lacks the field managers."""

    type_name: str
    metadata: bytes
    spec: bytes
    identity: Identity
    is_being_deleted: bool


def read_status_update(old: bytes, new: bytes, schema: Schema) -> Identity | None:
    """Return the object's identity if the values certainly differ only in their status and their field managers.

    Return None for an object that is being deleted.
    """
    before = _read_parts(old)
    if before is None or before.is_being_deleted or before.type_name not in schema.kinds_with_spec_and_status:
        return None
    return before.identity if before == _read_parts(new) else None


def without_same_spec(old: bytes, new: bytes, schema: Schema) -> tuple[bytes, bytes]:
    """Empty a spec that an update has not changed. It is most of the object, and tells nothing about the update."""
    before = _read_parts(old)
    after = _read_parts(new)
    if before is None or after is None or before.type_name not in schema.kinds_with_spec_and_status:
        return old, new
    if before.type_name != after.type_name or before.spec != after.spec:
        return old, new
    return _with_empty_spec(old), _with_empty_spec(new)


@lru_cache(maxsize=RECENT_VALUES)
def _read_parts(value: bytes) -> _Parts | None:
    if not value.startswith(PROTOBUF_PREFIX):
        return None
    try:
        envelope = read_any_kind(value)
        type_name = read_type_name(envelope.typeMeta)
    except ObjectError:
        return None
    outline = envelope.raw
    metadata = outline.metadata
    owners = [owner.uid.decode("utf-8", "replace") for owner in metadata.ownerReferences[:]]
    identity = Identity(metadata.uid.decode("utf-8", "replace"), tuple(owners))
    metadata.ClearField("managedFields")  # an outline keeps its unknown fields, so all others are compared
    return _Parts(type_name, metadata.SerializeToString(), outline.spec, identity, bool(metadata.deletionTimestamp))


def _with_empty_spec(value: bytes) -> bytes:
    envelope = read_any_kind(value)
    envelope.raw.spec = b""
    return as_stored(envelope)
