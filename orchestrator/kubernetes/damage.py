"""Find the damage for which an API server rejects a stored object.

One such object fails every list of its resource, so the API server never gets ready. etcd's database has no checksums
for values.
"""

import re
from collections.abc import Iterator, Mapping
from functools import cache, lru_cache
from itertools import count
from typing import NamedTuple

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import METADATA, NAME, PROTOBUF_PREFIX, ObjectError, get_text, open_envelope
from orchestrator.kubernetes.schema import CUSTOM_JSON, Json, Schema

_QUANTITY = re.compile(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([numkMGTPE]|[KMGTPE]i|[eE][-+]?[0-9]+)?")
"""Source: k8s.io/apimachinery, pkg/api/resource/quantity.go."""
_MAX_FIELDS = 50_000
"""A pod with 1,000 environment variables has about 4,000 fields. The largest value can have 750,000."""
_MAX_SHARED_BYTES = 4096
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
_WIRE_TYPES = {
    "int": wire.VARINT,
    "bool": wire.VARINT,
    "double": wire.FIXED64,
    "string": wire.LENGTH_DELIMITED,
    "bytes": wire.LENGTH_DELIMITED,
}


class _TooLargeError(ObjectError):
    def __init__(self) -> None:
        super().__init__(f"it has more than {_MAX_FIELDS:,} fields")


class _Part(NamedTuple):
    """A message that can be decoded. ``invalid_quantity`` is the path to the first one, in JSON's names."""

    field_count: int
    invalid_quantity: tuple[str, ...] | None


def verify_object(schema: Schema, kind: str, name: str, value: bytes) -> None:
    """Raise ObjectError if the plaintext of a built-in object is damaged. Unknown fields pass.

    The message quotes nothing of the object, which may be encrypted at rest.
    """
    is_protobuf = value.startswith(PROTOBUF_PREFIX)
    invalid_quantity = None
    try:
        if is_protobuf:
            document, invalid_quantity = _verify_protobuf(schema, value)
        else:
            document = schema.decode(value).value
    except _TooLargeError:
        raise
    except ObjectError, wire.WireError, OverflowError, RecursionError:
        raise ObjectError("it cannot be decoded") from None
    if document.get("kind", kind) != kind:
        raise ObjectError("it has another kind")
    stored_name = (document.get("metadata") or {}).get("name")
    if stored_name != name.rpartition("/")[2]:
        raise ObjectError("it has another name")
    struct = schema.struct_of(f"{document.get('apiVersion')} {kind}")
    if struct is None and "apiVersion" in document:
        raise ObjectError("it has an unknown apiVersion")
    if invalid_quantity:
        raise ObjectError(f"{'.'.join(filter(None, invalid_quantity))} has an invalid quantity")
    if struct and not is_protobuf:
        _verify_quantities(schema, struct, document, "", count())


def _verify_protobuf(schema: Schema, value: bytes) -> tuple[dict[str, Json], tuple[str, ...] | None]:
    """Return the fields that identify the object, and the path to an invalid quantity."""
    _verify_message(schema, _ENVELOPE, value[len(PROTOBUF_PREFIX) :])
    type_name, message = open_envelope(value)
    struct = schema.struct_of(type_name)
    if struct is None:
        raise ObjectError("the kind is unknown")
    whole = _verify_message(schema, struct, message.tobytes())
    version, kind = type_name.split(" ")
    metadata = {"name": get_text(message, METADATA, NAME)}
    return {"apiVersion": version, "kind": kind, "metadata": metadata}, whole.invalid_quantity


def _verify_message(schema: Schema, name: str, message: bytes) -> _Part:
    """Check every field as Go does. Our decoder skips the number 0, and a value that a later one replaces."""
    numbers, scalars, nested = _layout(schema, name)
    field_count = 0
    invalid_quantity: tuple[str, ...] | None = None
    for tag, value in wire.fields(memoryview(message), as_tags=True):
        field_count += 1
        if tag in scalars:
            pass
        elif tag in nested and isinstance(value, memoryview):
            field_name, item_type = nested[tag]
            verify = _verify_shared_message if len(value) <= _MAX_SHARED_BYTES else _verify_message
            part = verify(schema, item_type, value.tobytes())
            field_count += part.field_count
            if invalid_quantity is None and part.invalid_quantity is not None:
                invalid_quantity = (field_name, *part.invalid_quantity)
        elif tag >> 3 == 0 or tag >> 3 in numbers:
            raise wire.WireError("a field has the number 0, or another wire type")
        if field_count > _MAX_FIELDS:
            raise _TooLargeError
    if decode := CUSTOM_JSON.get(name):  # a time may be out of range, and embedded JSON invalid
        decoded = decode(memoryview(message))
        if name == "resource.Quantity" and not _is_quantity(decoded):
            invalid_quantity = ()
    return _Part(field_count, invalid_quantity)


_verify_shared_message = lru_cache(maxsize=2048)(_verify_message)
"""The pods of a workload repeat most of one another's parts."""


@cache
def _layout(schema: Schema, name: str) -> tuple[set[int], set[int], dict[int, tuple[str, str]]]:
    """Return a message's field numbers, the tags of its scalars, and by tag the name and type of each nested one."""
    if name.startswith("map "):
        types: Mapping[int, str] = {1: "string", 2: name.removeprefix("map ")}
    elif name.startswith("items "):
        types = {1: name.removeprefix("items ")}
    else:
        types = _OTHER_MESSAGES.get(name) or {number: field.kind for number, field in schema.fields(name).items()}
    names = {number: field.name for number, field in schema.fields(name).items()}
    scalars = set()
    nested = {}
    for number, kind in types.items():
        item_type = kind.removeprefix("[]")
        if item_type in _WIRE_TYPES:
            scalars.add(number << 3 | _WIRE_TYPES[item_type])
        else:
            nested[number << 3 | wire.LENGTH_DELIMITED] = (names.get(number, ""), item_type)
    return set(types), scalars, nested


def _is_quantity(value: Json) -> bool:
    return value == "" or bool(_QUANTITY.fullmatch(str(value).strip()))


def _verify_quantities(schema: Schema, type_name: str, value: Json, path: str, seen: Iterator[int]) -> None:
    if next(seen) > _MAX_FIELDS:
        raise _TooLargeError
    if value is None:
        return
    if type_name == "resource.Quantity":
        if not _is_quantity(value):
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
