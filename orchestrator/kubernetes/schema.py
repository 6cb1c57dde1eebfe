"""Decode whole Kubernetes objects from their stored bytes into the JSON that the API returns.

Built-in kinds are stored as Protocol Buffers, whose fields have only numbers. A table supplies the names;
``python -m tools.schema`` generates it from Kubernetes' sources. Custom resources are JSON or CBOR.

A line of the table is `NUMBER NAME FLAGS TYPE`. The flags are ``o`` (omitted if empty), ``z`` (omitted if zero) and
``p`` (a pointer, so absent differs from zero). The name `-` means that JSON inlines the field into its parent.

Source of the JSON formats, in k8s.io/apimachinery: pkg/apis/meta/v1/{time,micro_time,duration,fields_proto}.go,
pkg/api/resource/quantity.go, pkg/util/intstr; in k8s.io/apiextensions-apiserver: pkg/apis/apiextensions/v1/marshal.go.
"""

import json
import struct
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple, override

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import (
    METADATA,
    PROTOBUF_PREFIX,
    SPEC,
    STATUS,
    ObjectError,
    open_envelope,
    read_document,
)
from orchestrator.reasons import reason_for

Json = Any
_Parts = dict[tuple[str, int, bytes], Json]
"""Decoded messages, by their type, their depth and their bytes."""
_EMPTY = memoryview(b"")
_MAX_DEPTH = 64
_SHARED_PARTS = 2048
_MAX_SHARED_BYTES = 4096
"""With ``_SHARED_PARTS``, this limits the memory of the parts that objects share."""


class StructField(NamedTuple):
    """A field of a Go struct.

    Attributes:
        name: The name in JSON; empty if JSON inlines the field into its parent.
        flags: The letters `o`, `z` and `p`, as the module's docstring explains.
        kind: The type: a scalar such as `string`, a struct's name, `[]TYPE` or `map TYPE`. `items TYPE` is a list
            that protobuf wraps in a message.
        may_be_absent: Whether an absent field has no default to decode: it is a pointer, is omitted if it is empty, or
            is a struct that the writing Kubernetes release did not have yet.
        read_scalar: Decodes the value, if it is a scalar.
        omits_empty: Whether JSON lacks the field if it is empty.
    """

    name: str
    flags: str
    kind: str
    may_be_absent: bool
    read_scalar: Callable[[wire.Value | None], Json] | None
    omits_empty: bool


class UnknownField(NamedTuple):
    """A field that the table lacks. ``path`` looks like `spec.NUMBER`; each value is a number, or bytes in base64."""

    path: str
    values: tuple[int | str, ...]


class DecodedObject(NamedTuple):
    """An object in JSON types, and its fields whose names are unknown."""

    value: dict[str, Json]
    unknown: tuple[UnknownField, ...] = ()


class Schema:
    """The table of built-in kinds.

    ``kinds`` maps each `APIVERSION KIND` to the name of its Go struct. ``structs`` maps each struct's name to its lines
    of the table, one per field.
    """

    def __init__(self, kinds: Mapping[str, str], structs: Mapping[str, Sequence[str]]) -> None:
        self._kinds, self._structs = kinds, structs
        self._fields: dict[str, dict[int, StructField]] = {}
        self._shared_parts: _Parts = {}

    @cached_property
    def kinds_with_spec_and_status(self) -> frozenset[str]:
        """The kinds whose only fields are the metadata, the spec and the status, numbered in that order."""
        return frozenset(
            kind
            for kind, name in self._kinds.items()
            if {number: field.name for number, field in self.fields(name).items()} == dict((METADATA, SPEC, STATUS))
        )

    def decode(self, value: bytes, *, shares_parts: bool = False) -> DecodedObject:
        """Decode a stored value. Raises ``ObjectError`` if it is encrypted, damaged, or of an unknown kind.

        ``shares_parts`` is for a caller that only looks at many similar objects. It must not change the result, whose
        list of unknown fields is incomplete.
        """
        if not value.startswith(PROTOBUF_PREFIX):
            decoded = read_document(value)
            if not isinstance(decoded.get("metadata") or {}, dict):
                raise ObjectError("the value is not a Kubernetes object")
            return DecodedObject(decoded)
        type_name, message = open_envelope(value)
        if type_name not in self._kinds:
            raise ObjectError(f"{type_name} is not a known kind")
        version, kind = type_name.split(" ")
        decoder = _SharingDecoder(self, self._shared_parts) if shares_parts else _ObjectDecoder(self)
        try:
            decoded = decoder.struct(self._kinds[type_name], message, "")
        except (wire.WireError, struct.error, OverflowError) as error:
            raise ObjectError(f"the object is damaged: {reason_for(error, 'a number is invalid')}") from error
        unknown = tuple(UnknownField(path, tuple(values)) for path, values in decoder.unknown.items())
        return DecodedObject({"apiVersion": version, "kind": kind, **decoded}, unknown)

    def struct_of(self, type_name: str) -> str | None:
        """Return the struct of an `APIVERSION KIND`."""
        return self._kinds.get(type_name)

    def fields(self, name: str) -> Mapping[int, StructField]:
        """Return the fields of a struct by number. The table's lines are parsed on first use."""
        if name not in self._fields:
            parsed = (line.split(" ", 3) for line in self._structs.get(name, ()))
            self._fields[name] = {int(number): _struct_field(*columns) for number, *columns in parsed}
        return self._fields[name]


class _ObjectDecoder:
    """Decodes one object, and collects its unknown fields."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self._depth = 0
        self.unknown: dict[str, list[int | str]] = {}

    def struct(self, name: str, message: memoryview, path: str) -> dict[str, Json]:
        fields = self._schema.fields(name)
        values: dict[int, list[wire.Value]] = {}
        for number, value in wire.fields(message):
            if number in fields:
                values.setdefault(number, []).append(value)
            else:
                encoded = value if isinstance(value, int) else b64encode(value).decode()
                self.unknown.setdefault(f"{path}{number}", []).append(encoded)
        decoded: dict[str, Json] = {}
        for number, field in fields.items():
            occurrences = values.get(number)
            if occurrences is None and field.may_be_absent:
                if field.flags == "p":
                    decoded[field.name] = None
                continue
            if occurrences and field.read_scalar:  # most fields take this shortcut
                value = field.read_scalar(occurrences[-1])
            else:
                value = self._value(field.kind, occurrences or [], f"{path}{field.name}.")
            if not field.name:
                decoded |= value or {}
            elif value or not _is_omitted(field, value):
                decoded[field.name] = value
        return decoded

    def _value(self, kind: str, occurrences: list[wire.Value], path: str) -> Json:
        if kind.startswith("[]"):
            return [self._single(kind[2:], value, path) for value in occurrences] or None
        if kind.startswith("map "):
            return dict(self._entry(kind[4:], value, path) for value in occurrences) or None
        return self._single(kind, occurrences[-1] if occurrences else None, path)

    def _entry(self, kind: str, entry: wire.Value, path: str) -> tuple[str, Json]:
        """Decode an entry of a map, whose key is field 1 and whose value is field 2."""
        entry_fields = dict(wire.fields(_message(entry)))
        default = _EMPTY if kind == "bytes" else None  # Go decodes a missing value as empty bytes, not as nil
        return _text(entry_fields.get(1)), self._single(kind, entry_fields.get(2, default), path)

    def _single(self, kind: str, value: wire.Value | None, path: str) -> Json:
        if scalar := _SCALARS.get(kind):
            return scalar(value)
        if kind.startswith("items "):  # protobuf wraps a named Go slice type in a message with one repeated field
            return [self._single(kind[6:], item, path) for _, item in wire.fields(_message(value))]
        return self._nested(kind, _message(value), path)

    def _nested(self, kind: str, message: memoryview, path: str) -> Json:
        self._depth += 1
        if self._depth > _MAX_DEPTH:
            raise ObjectError(f"the object is nested deeper than {_MAX_DEPTH} levels")
        if custom := CUSTOM_JSON.get(kind):
            decoded = custom(message)
        elif "JSONSchemaPropsOr" in kind:
            decoded = self.schema_or(kind, message, path)
        else:
            decoded = self.struct(kind, message, path)
        self._depth -= 1
        return decoded

    def schema_or(self, kind: str, message: memoryview, path: str) -> Json:
        """Decode a JSONSchemaPropsOrArray, ...OrStringArray or ...OrBool into whichever of its two fields is set."""
        parts = self.struct(kind, message, path)
        if kind.endswith("OrBool"):
            return parts["Schema"] if parts["Schema"] is not None else parts["Allows"]
        return parts.get("JSONSchemas") or parts.get("Property") or parts["Schema"]


class _SharingDecoder(_ObjectDecoder):
    """Reuses the parts that it has recently decoded from the same bytes.

    An update repeats most of the value that it replaces, and the objects of a workload repeat one another.
    """

    def __init__(self, schema: Schema, parts: _Parts) -> None:
        super().__init__(schema)
        self._parts = parts

    @override
    def _nested(self, kind: str, message: memoryview, path: str) -> Json:
        if len(message) > _MAX_SHARED_BYTES:
            return super()._nested(kind, message, path)
        key = (kind, self._depth, message.tobytes())
        if key in self._parts:
            return self._parts[key]
        part = super()._nested(kind, message, path)
        if len(self._parts) >= _SHARED_PARTS:
            self._parts.clear()
        self._parts[key] = part
        return part


def _struct_field(name: str, flags: str, kind: str) -> StructField:
    omits_empty = "o" in flags and "p" not in flags
    return StructField(
        name.removeprefix("-"), flags, kind, _may_be_absent(flags, kind), _SCALARS.get(kind), omits_empty
    )


def _may_be_absent(flags: str, kind: str) -> bool:
    is_omitted = "o" in flags and (kind in _SCALARS or kind.startswith(("[]", "map ")))
    return is_omitted or "p" in flags or "." in kind.partition(" ")[0]


def _is_omitted(field: StructField, value: Json) -> bool:
    """Return whether Go omits a field with this empty value from JSON. ``omitempty`` never omits a struct."""
    if field.omits_empty and value != {}:
        return True
    return "z" in field.flags and value in (None, {})


def _message(value: wire.Value | None) -> memoryview:
    if isinstance(value, int):
        raise ObjectError("the object is damaged: expected a struct, got a number")
    return _EMPTY if value is None else value


def _text(value: wire.Value | None) -> str:
    return str(_message(value), "utf-8", "replace")


def _number(value: wire.Value | None) -> int:
    if value is None:
        return 0
    if not isinstance(value, int):
        raise ObjectError("the object is damaged: expected a number, got a struct")
    return wire.signed(value)


def _double(value: wire.Value | None) -> float:
    number: float = struct.unpack("<d", _message(value))[0] if value is not None else 0.0
    return int(number) if number.is_integer() else number


def _json(raw: memoryview) -> Json:
    try:
        return json.loads(bytes(raw)) if raw else None
    except (ValueError, RecursionError) as error:
        raise ObjectError("the object contains invalid JSON") from error


def _time(message: memoryview) -> str | None:
    return f"{wire.timestamp(message, whole_seconds=True):%Y-%m-%dT%H:%M:%SZ}" if message else None


def _micro_time(message: memoryview) -> str | None:
    return f"{wire.timestamp(message):%Y-%m-%dT%H:%M:%S.%fZ}" if message else None


def _duration(message: memoryview) -> str:
    """Format nanoseconds as Go does: `1h0m0s`, `1.5s`, `300ms`."""
    nanos = wire.integer(message, 1)
    sign, nanos = "-" if nanos < 0 else "", abs(nanos)
    if nanos < 10**9:
        for unit, size in (("ms", 10**6), ("µs", 10**3), ("ns", 1)):
            if nanos >= size:
                return f"{sign}{nanos / size:.9g}{unit}"
        return "0s"
    minutes, rest = divmod(nanos, 60 * 10**9)
    seconds = f"{rest // 10**9}.{rest % 10**9:09}".rstrip("0").rstrip(".")
    hours, minutes = divmod(minutes, 60)
    return f"{sign}{f'{hours}h' if hours else ''}{f'{minutes}m' if hours or minutes else ''}{seconds}s"


def _int_or_string(message: memoryview) -> int | str:
    return wire.text(message, 3) if wire.integer(message, 1) else wire.integer(message, 2)


_SCALARS: dict[str, Callable[[wire.Value | None], Json]] = {
    "string": _text,
    "int": _number,
    "bool": lambda value: bool(_number(value)),
    "double": _double,
    "bytes": lambda value: None if value is None else b64encode(_message(value)).decode(),
}
CUSTOM_JSON: dict[str, Callable[[memoryview], Json]] = {
    "meta/v1.Time": _time,
    "meta/v1.MicroTime": _micro_time,
    "meta/v1.Duration": _duration,
    "resource.Quantity": lambda message: wire.text(message, 1),
    "intstr.IntOrString": _int_or_string,
    **dict.fromkeys(
        ("meta/v1.FieldsV1", "runtime.RawExtension", "apiextensions/v1.JSON", "apiextensions/v1beta1.JSON"),
        lambda message: _json(wire.nested(message, 1)),
    ),
}
"""The types that have their own JSON encoding in Go."""
