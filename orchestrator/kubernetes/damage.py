"""Find the damage for which an API server rejects a stored object.

One such object fails every list of its resource, so the API server never gets ready. etcd's database has no checksums
for values.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import count

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import PROTOBUF_PREFIX, ObjectError, open_envelope
from orchestrator.kubernetes.schema import Json, Schema

_QUANTITY = re.compile(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?")
"""Source: k8s.io/apimachinery, pkg/api/resource/quantity.go."""
_MAX_FIELDS = 50_000
"""A pod with 1,000 environment variables has about 4,000 fields. The largest value can have 750,000."""
_ENVELOPE = "runtime.Unknown"
_TIME = {1: "int", 2: "int"}
_OTHER_MESSAGES: Mapping[str, Mapping[int, str]] = {
    _ENVELOPE: {1: "runtime.TypeMeta", 2: "bytes", 3: "string", 4: "string"},
    "runtime.TypeMeta": {1: "string", 2: "string"},
    "meta/v1.Time": _TIME,
    "meta/v1.MicroTime": _TIME,
    "meta/v1.Duration": {1: "int"},
    "resource.Quantity": {1: "string"},
}
"""The types of the fields by their numbers, for the messages that the schema does not describe."""
_WIRE_TYPES = {"int": wire.VARINT, "bool": wire.VARINT, "double": wire.FIXED64}


class _TooLargeError(ObjectError):
    pass


def verify_object(schema: Schema, kind: str, name: str, value: bytes) -> None:
    """Raise ObjectError if the plaintext of a built-in object is damaged. Unknown fields pass.

    The message quotes nothing of the object, which may be encrypted at rest.
    """
    try:
        if value.startswith(PROTOBUF_PREFIX):  # before it is decoded, which takes longer and has no limit
            type_name, message = open_envelope(value)
            _verify_message(schema, _ENVELOPE, memoryview(value)[len(PROTOBUF_PREFIX) :], count())
            _verify_message(schema, schema.struct_of(type_name) or "", message, count())
        document = schema.decode(value).value
    except _TooLargeError:
        raise
    except ObjectError, wire.WireError, RecursionError:
        raise ObjectError("it cannot be decoded") from None
    if document.get("kind", kind) != kind:
        raise ObjectError("it has another kind")
    stored_name = (document.get("metadata") or {}).get("name")
    if stored_name != name.rpartition("/")[2]:
        raise ObjectError("it has another name")
    struct = schema.struct_of(f"{document.get('apiVersion')} {kind}")
    if struct:
        _verify_quantities(schema, struct, document, "", count())
    elif "apiVersion" in document:
        raise ObjectError("it has an unknown apiVersion")


def _count_field(seen: Iterator[int]) -> None:
    if next(seen) > _MAX_FIELDS:
        raise _TooLargeError(f"it has more than {_MAX_FIELDS:,} fields")


def _verify_message(schema: Schema, name: str, message: memoryview, seen: Iterator[int]) -> None:
    """Check every field as Go does. Our decoder skips the number 0, and a value that a later one replaces."""
    if name.startswith("map "):
        types: Mapping[int, str] = {1: "string", 2: name.removeprefix("map ")}
    elif name.startswith("items "):
        types = {1: name.removeprefix("items ")}
    else:
        types = _OTHER_MESSAGES.get(name) or {number: field.kind for number, field in schema.fields(name).items()}
    for number, wire_type, value in _typed_fields(message):
        _count_field(seen)
        if number == 0:
            raise wire.WireError("a field has the number 0")
        if number not in types:
            continue
        item_type = types[number].removeprefix("[]")
        if wire_type != _WIRE_TYPES.get(item_type, wire.LENGTH_DELIMITED):
            raise wire.WireError(f"field {number} has another wire type")
        if isinstance(value, memoryview) and item_type not in ("string", "bytes", "double"):
            _verify_message(schema, item_type, value, seen)


def _typed_fields(message: memoryview) -> Iterator[tuple[int, int, wire.Value]]:
    """Yield the result of `wire.fields`, with each field's wire type."""
    position = 0
    for number, value in wire.fields(message):
        tag, position = wire.varint(message, position)
        wire_type = tag & 7
        if wire_type in (wire.VARINT, wire.LENGTH_DELIMITED):
            _, position = wire.varint(message, position)
        if isinstance(value, memoryview):
            position += len(value)
        yield number, wire_type, value


def _verify_quantities(schema: Schema, type_name: str, value: Json, path: str, seen: Iterator[int]) -> None:
    _count_field(seen)
    if value is None:
        return
    if type_name == "resource.Quantity":
        if value != "" and not _QUANTITY.fullmatch(str(value).strip()):
            raise ObjectError(f"{path} has an invalid quantity")
    elif type_name.startswith("[]") and isinstance(value, list):
        for item in value:
            _verify_quantities(schema, type_name.removeprefix("[]"), item, path, seen)
    elif type_name.startswith("map ") and isinstance(value, dict):
        for item in value.values():
            _verify_quantities(schema, type_name.removeprefix("map "), item, path, seen)
    elif isinstance(value, dict):
        for field in schema.fields(type_name).values():
            if not field.name:
                _verify_quantities(schema, field.kind, value, path, seen)
            elif field.name in value:
                field_path = f"{path}.{field.name}".removeprefix(".")
                _verify_quantities(schema, field.kind, value[field.name], field_path, seen)
