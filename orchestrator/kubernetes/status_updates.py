"""Recognise an update that changes only an object's status, without decoding the object in Python.

Apart from Leases and Events, most of a cluster's writes are such updates.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, read_type_name, with_empty_spec
from orchestrator.kubernetes.outlines import Outline, read_any_kind
from orchestrator.kubernetes.schema import Schema


class Identity(NamedTuple):
    """The UIDs of an object and of its owners."""

    uid: str
    owners: tuple[str, ...]


def read_status_update(old: bytes, new: bytes, schema: Schema) -> Identity | None:
    """Return the object's identity if the values certainly differ only in their status and their field managers.

    Return None for an object that is being deleted.
    """
    envelopes = _read_if_same_spec(old, new, schema)
    if envelopes is None:
        return None
    before, after = envelopes
    metadata = after.raw.metadata
    if metadata.deletionTimestamp or _encode(before.raw.metadata) != _encode(metadata):
        return None
    owners = [owner.uid.decode("utf-8", "replace") for owner in metadata.ownerReferences[:]]
    return Identity(metadata.uid.decode("utf-8", "replace"), tuple(owners))


def without_same_spec(old: bytes, new: bytes, schema: Schema) -> tuple[bytes, bytes]:
    """Empty a spec that an update has not changed. It is most of the object, and tells nothing about the update."""
    if _read_if_same_spec(old, new, schema) is None:
        return old, new
    try:
        return with_empty_spec(old), with_empty_spec(new)
    except ObjectError:
        return old, new


def _read_if_same_spec(old: bytes, new: bytes, schema: Schema) -> tuple[Outline, Outline] | None:
    if not (old.startswith(PROTOBUF_PREFIX) and new.startswith(PROTOBUF_PREFIX)):
        return None
    try:
        before = read_any_kind(old)
        after = read_any_kind(new)
        if before.typeMeta != after.typeMeta or read_type_name(after.typeMeta) not in schema.kinds_with_spec_and_status:
            return None
    except ObjectError:
        return None
    return (before, after) if before.raw.spec == after.raw.spec else None


def _encode(metadata: Outline) -> Any:
    """Encode all but the field managers. An outline keeps its unknown fields, so those are compared too."""
    metadata.ClearField("managedFields")
    return metadata.SerializeToString()
