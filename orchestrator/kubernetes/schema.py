"""Whole Kubernetes objects, from the bytes that the API server stores, as its API shows them in JSON.

Built-in kinds are Protocol Buffers, so their fields have numbers only. A table has the names:
``python -m tools.schema`` makes it from Kubernetes' own sources. Custom resources are JSON or CBOR.

A line of the table is `NUMBER NAME FLAGS TYPE`. Flags: ``o`` omitted if empty, ``z`` omitted if zero, ``p`` a pointer,
so absent and zero differ. NAME `-`: JSON merges the fields of this struct into the one above.

Source of what JSON looks like, in k8s.io/apimachinery: pkg/apis/meta/v1/{time,micro_time,duration,fields_proto}.go,
pkg/api/resource/quantity.go, pkg/util/intstr; in k8s.io/apiextensions-apiserver: pkg/apis/apiextensions/v1/marshal.go.
"""

from __future__ import annotations

import json
import struct
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import CBOR, PREFIX, ObjectError, encryption_of, open_envelope, read_cbor

Json = Any
_EMPTY = memoryview(b"")
_DEPTH_MAX = 64


class Field(NamedTuple):
    """A field of a struct. ``name`` is empty if JSON merges the fields of this struct into the one above."""

    name: str
    flags: str
    kind: str


class UnknownField(NamedTuple):
    """A field that the table does not have, as `spec.NUMBER`. ``values`` are numbers, or bytes in base64: one for each
    time that it is there."""

    path: str
    values: tuple[int | str, ...]


class Decoded(NamedTuple):
    """An object as JSON has it, and the fields that JSON cannot have because their names are not known."""

    value: dict[str, Json]
    unknown: tuple[UnknownField, ...] = ()


class Schema:
    """The built-in kinds: the struct of each `APIVERSION KIND`, and the fields of each struct."""

    def __init__(self, kinds: Mapping[str, str], structs: Mapping[str, Sequence[str]]) -> None:
        self._kinds, self._structs = kinds, structs
        self._fields: dict[str, dict[int, Field]] = {}

    def decode(self, value: bytes) -> Decoded:
        """Return the object of a stored value. Raises ``ObjectError``: it is encrypted, damaged, or of another kind."""
        if encryption := encryption_of(value):
            raise ObjectError(f"the object is encrypted at rest: {' '.join(encryption).strip()}")
        if not value.startswith(PREFIX):
            found = read_cbor(value) if value.startswith(CBOR) else _json(value)
            if not isinstance(found, dict) or not isinstance(found.get("metadata") or {}, dict):
                raise ObjectError("the value is not an object of Kubernetes")
            return Decoded(found)
        type_name, message = open_envelope(value)
        if type_name not in self._kinds:
            raise ObjectError(f"{type_name} is not a kind that this program knows")
        version, kind = type_name.split(" ")
        reading = _Reading(self)
        try:
            found = reading.struct(self._kinds[type_name], message, "")
        except (wire.WireError, struct.error, OverflowError) as error:
            raise ObjectError(f"the object is damaged: {error}") from error
        others = tuple(UnknownField(path, tuple(values)) for path, values in reading.unknown.items())
        return Decoded({"apiVersion": version, "kind": kind, **found}, others)

    def fields(self, name: str) -> Mapping[int, Field]:
        """Return the fields of a struct by number; parsed when they are needed first."""
        if name not in self._fields:
            parsed = (line.split(" ", 3) for line in self._structs.get(name, ()))
            self._fields[name] = {
                int(number): Field(field.removeprefix("-"), flags, kind) for number, field, flags, kind in parsed
            }
        return self._fields[name]


class _Reading:
    """One object while it is read."""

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
                kept = value if isinstance(value, int) else b64encode(value).decode()
                self.unknown.setdefault(f"{path}{number}", []).append(kept)
        found: dict[str, Json] = {}
        for number, field in fields.items():
            given = values.get(number)
            if given is None and ("p" in field.flags or "." in field.kind.partition(" ")[0]):
                if field.flags == "p":
                    found[field.name] = None
                continue  # a struct is always written, even if it is empty: that release did not have this one
            value = self._value(field.kind, given or [], f"{path}{field.name}.")
            if not field.name:
                found |= value or {}
            elif not _is_omitted(field, value):
                found[field.name] = value
        return found

    def _value(self, kind: str, given: list[wire.Value], path: str) -> Json:
        if kind.startswith("[]"):
            return [self._one(kind[2:], value, path) for value in given] or None
        if kind.startswith("map "):
            return dict(self._entry(kind[4:], value, path) for value in given) or None
        return self._one(kind, given[-1] if given else None, path)

    def _entry(self, kind: str, entry: wire.Value, path: str) -> tuple[str, Json]:
        """An entry of a map: key = 1, value = 2."""
        found = dict(wire.fields(_message(entry)))
        return _text(found.get(1)), self._one(kind, found.get(2), path)

    def _one(self, kind: str, value: wire.Value | None, path: str) -> Json:
        if plain := _PLAIN.get(kind):
            return plain(value)
        if kind.startswith("items "):  # a named list is a message with one repeated field
            return [self._one(kind[6:], each, path) for _, each in wire.fields(_message(value))]
        self._depth += 1
        if self._depth > _DEPTH_MAX:
            raise ObjectError(f"the object is nested deeper than {_DEPTH_MAX} times")
        message = _message(value)
        if own := _OWN_JSON.get(kind):
            found = own(message)
        elif "JSONSchemaPropsOr" in kind:
            found = self.schema_or(kind, message, path)
        else:
            found = self.struct(kind, message, path)
        self._depth -= 1
        return found

    def schema_or(self, kind: str, message: memoryview, path: str) -> Json:
        """A JSONSchemaPropsOrArray, ...OrStringArray or ...OrBool: whichever of its two fields is set."""
        parts = self.struct(kind, message, path)
        if kind.endswith("OrBool"):
            return parts["Schema"] if parts["Schema"] is not None else parts["Allows"]
        return parts.get("JSONSchemas") or parts.get("Property") or parts["Schema"]


def _is_omitted(field: Field, value: Json) -> bool:
    """Whether Go leaves the field out: ``omitempty`` never leaves out a struct."""
    if "z" in field.flags and value in (None, {}):
        return True
    return "o" in field.flags and "p" not in field.flags and value in ("", 0, None, []) and value != {}


def _message(value: wire.Value | None) -> memoryview:
    if isinstance(value, int):
        raise ObjectError("the object is damaged: a number where a struct belongs")
    return _EMPTY if value is None else value


def _text(value: wire.Value | None) -> str:
    return str(_message(value), "utf-8", "replace")


def _number(value: wire.Value | None) -> int:
    if value is None:
        return 0
    if not isinstance(value, int):
        raise ObjectError("the object is damaged: a struct where a number belongs")
    return wire.signed(value)


def _double(value: wire.Value | None) -> float:
    number: float = struct.unpack("<d", _message(value))[0] if value is not None else 0.0
    return int(number) if number.is_integer() else number


def _json(raw: bytes | memoryview) -> Json:
    try:
        return json.loads(bytes(raw)) if raw else None
    except (ValueError, RecursionError) as error:
        raise ObjectError("the object has JSON in it that cannot be read") from error


def _time(message: memoryview) -> str | None:
    return f"{wire.timestamp(message, whole_seconds=True):%Y-%m-%dT%H:%M:%SZ}" if message else None


def _micro_time(message: memoryview) -> str | None:
    return f"{wire.timestamp(message):%Y-%m-%dT%H:%M:%S.%fZ}" if message else None


def _duration(message: memoryview) -> str:
    """Go's own text for nanoseconds: `1h0m0s`, `1.5s`, `300ms`."""
    nanos = wire.integer(message, 1)
    sign, nanos = "-" if nanos < 0 else "", abs(nanos)
    if nanos < 10**9:
        for unit, size in (("ms", 10**6), ("µs", 10**3), ("ns", 1)):
            if nanos >= size:
                return f"{sign}{nanos / size:g}{unit}"
        return "0s"
    minutes, rest = divmod(nanos, 60 * 10**9)
    seconds = f"{rest // 10**9}.{rest % 10**9:09}".rstrip("0").rstrip(".")
    hours, minutes = divmod(minutes, 60)
    return f"{sign}{f'{hours}h' if hours else ''}{f'{minutes}m' if hours or minutes else ''}{seconds}s"


def _int_or_string(message: memoryview) -> int | str:
    return wire.text(message, 3) if wire.integer(message, 1) else wire.integer(message, 2)


_PLAIN: dict[str, Callable[[wire.Value | None], Json]] = {
    "string": _text,
    "int": _number,
    "bool": lambda value: bool(_number(value)),
    "double": _double,
    "bytes": lambda value: b64encode(_message(value)).decode() or None,
}
_OWN_JSON: dict[str, Callable[[memoryview], Json]] = {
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
"""Types that write their own JSON."""
