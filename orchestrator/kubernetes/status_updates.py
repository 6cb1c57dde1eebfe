"""Recognise an update that changes only an object's status, without decoding the object in Python.

Apart from Leases and Events, most of a cluster's writes are such updates.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from google.protobuf.message import DecodeError

from orchestrator.etcd.descriptors import message_classes
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, read_type_name
from orchestrator.kubernetes.schema import Schema

# The other fields of the metadata are kept as unknown ones, so they are compared too.
_parse_envelope = message_classes(
    {
        "Envelope": "1 type bytes, 2 object Object",
        "Object": "1 metadata Metadata, 2 spec bytes",
        "Metadata": "5 uid bytes, 9 deletion_time bytes, 13 owners []Owner, 17 managed_fields bytes",
        "Owner": "4 uid bytes",
    }
)["Envelope"].FromString


class Identity(NamedTuple):
    """The UIDs of an object and of its owners."""

    uid: str
    owners: tuple[str, ...]


def read_status_update(old: bytes, new: bytes, schema: Schema) -> Identity | None:
    """Return the object's identity if the values certainly differ only in their status and their field managers.

    Return None for an object that is being deleted.
    """
    if not (old.startswith(PROTOBUF_PREFIX) and new.startswith(PROTOBUF_PREFIX)):
        return None
    try:
        before, after = _parse_envelope(old[len(PROTOBUF_PREFIX) :]), _parse_envelope(new[len(PROTOBUF_PREFIX) :])
        if before.type != after.type or read_type_name(after.type) not in schema.kinds_with_spec_and_status:
            return None
    except (DecodeError, ObjectError):
        return None
    before, after = before.object, after.object
    metadata = after.metadata
    if metadata.deletion_time or before.spec != after.spec or _encode(before.metadata) != _encode(metadata):
        return None
    owners = [owner.uid.decode("utf-8", "replace") for owner in metadata.owners[:]]
    return Identity(metadata.uid.decode("utf-8", "replace"), tuple(owners))


def _encode(metadata: Any) -> Any:
    metadata.ClearField("managed_fields")
    return metadata.SerializeToString()
