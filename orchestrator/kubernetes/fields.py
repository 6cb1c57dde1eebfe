r"""Read single fields of a stored Kubernetes object, in Protocol Buffers, JSON or CBOR.

The API server stores a built-in kind as ``k8s\0`` followed by an envelope (runtime.Unknown), which names the kind and
contains the object. Custom resources are JSON or CBOR. With `--storage-media-type=application/json`, built-in kinds are
JSON too. Values that are encrypted at rest start with ``k8s:enc:``.

A field is identified by its number in ``generated.proto`` and by its name in JSON. A missing field reads as empty.
Malformed bytes raise ``ObjectError``.

The getters are for short commands such as `snapshot verify`, which read few objects and do not load the `protobuf`
package. Other readers use `outlines`.
"""

import json
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, NamedTuple

import cbor2

from orchestrator.etcd import wire

PROTOBUF_PREFIX = b"k8s\0"
CBOR_PREFIX = b"\xd9\xd9\xf7"
Message = memoryview | dict[str, Any]
"""An object or a message within it: undecoded Protocol Buffers, or decoded JSON."""

_BASE64_TAG = 22
_TYPE_META, _RAW = 1, 2  # field numbers of runtime.Unknown
ENCRYPTED_PREFIX = b"k8s:enc:"
_HEADER_BYTES = 512


class ObjectError(ValueError):
    """The value is not a Kubernetes object, is encrypted, or is damaged."""


class Field(NamedTuple):
    """A field's protobuf number and JSON name. ``name`` is empty if JSON inlines the field into its parent."""

    number: int
    name: str


IDENTITY = "identity"
"""The encryption provider that reads objects which are not encrypted."""
METADATA, SPEC, STATUS = Field(1, "metadata"), Field(2, "spec"), Field(3, "status")
NAME, UID = Field(1, "name"), Field(5, "uid")  # fields of ObjectMeta
API_VERSION, KIND = Field(1, "apiVersion"), Field(2, "kind")  # fields of TypeMeta


def open_object(value: bytes) -> Message:
    """Return the top-level message of a stored value. Raises ``ObjectError`` if it is encrypted or malformed."""
    if value.startswith(PROTOBUF_PREFIX):
        return _nested(memoryview(value)[len(PROTOBUF_PREFIX) :], _RAW)
    return read_document(value)


def open_kind(value: bytes, api_version: str, kind: str) -> Message:
    """Return the object's top-level message. Raises ``ObjectError`` if the object is of another kind."""
    message: Message
    if value.startswith(PROTOBUF_PREFIX):
        wanted = f"{api_version} {kind}"
        got, message = open_envelope(value)
    else:
        message = open_object(value)
        wanted, got = kind, get_text(message, KIND) or "another value"
    if got != wanted:
        raise ObjectError(f"expected {wanted}, got {got}")
    return message


def read_document(value: bytes) -> dict[str, Any]:
    """Decode a value that is stored as JSON or CBOR. Raises ``ObjectError`` if it is encrypted or malformed."""
    if encryption := encryption_key_name(value):
        raise ObjectError(f"the object is encrypted at rest: {' '.join(encryption).strip()}")
    if value.startswith(CBOR_PREFIX):
        return read_cbor(value)
    try:
        decoded = json.loads(value)
    except RecursionError as error:
        raise ObjectError("the object is nested too deeply") from error
    except ValueError as error:
        raise ObjectError("the value is neither protobuf, CBOR nor JSON") from error
    if not isinstance(decoded, dict):
        raise ObjectError("the value is JSON, but not an object")
    return decoded


def open_envelope(value: bytes) -> tuple[str, memoryview]:
    """Return the type, such as `apps/v1 Deployment`, and the body of a protobuf value. Raises ``ObjectError``."""
    envelope = memoryview(value)[len(PROTOBUF_PREFIX) :]
    return read_type_name(_nested(envelope, _TYPE_META).tobytes()), _nested(envelope, _RAW)


@lru_cache(maxsize=64)
def read_type_name(type_meta: bytes) -> str:
    return f"{get_text(memoryview(type_meta), API_VERSION)} {get_text(memoryview(type_meta), KIND)}"


def read_cbor(value: bytes) -> dict[str, Any]:
    """Decode a CBOR object into JSON types. Raises ``ObjectError``.

    Source: k8s.io/apimachinery pkg/runtime/serializer/cbor. That serializer writes text as CBOR byte strings, and
    marks binary data with a tag.
    """

    def as_json(item: object) -> object:
        if isinstance(item, Mapping):
            return {as_json(name): as_json(child) for name, child in item.items()}
        if isinstance(item, list | tuple):
            return [as_json(child) for child in item]
        if isinstance(item, bytes):
            return item.decode("utf-8", "replace")
        if isinstance(item, cbor2.CBORTag) and item.tag == _BASE64_TAG:
            return b64encode(item.value).decode()
        if item is None or isinstance(item, str | int | float):
            return item
        raise TypeError(type(item).__name__)

    try:
        decoded = as_json(cbor2.loads(value[len(CBOR_PREFIX) :]))
    except (cbor2.CBORError, ValueError, TypeError, RecursionError) as error:
        raise ObjectError("the object's CBOR is damaged") from error
    if not isinstance(decoded, dict):
        raise ObjectError("the value is CBOR, but not an object")
    return decoded


def get_message(message: Message, *path: Field) -> Message:
    """Return the message at the end of the path; empty if it is missing. Raises ``ObjectError``."""
    for field in path:
        if isinstance(message, memoryview):
            message = _nested(message, field.number)
        elif field.name:
            below = message.get(field.name) or {}
            if not isinstance(below, dict):
                raise ObjectError(f"{field.name} is not an object")
            message = below
    return message


def get_messages(message: Message, field: Field) -> Iterator[Message]:
    """Yield every message of a repeated field. Raises ``ObjectError``."""
    for value in _repeated(message, field):
        if not isinstance(value, memoryview | dict):
            raise ObjectError(f"{field.name} contains something other than objects")
        yield value


def get_text(message: Message, *path: Field) -> str:
    """Return the text at the end of the path; "" if it is missing. Raises ``ObjectError``."""
    *above, last = path
    message = get_message(message, *above)
    if isinstance(message, memoryview):
        return str(_nested(message, last.number), "utf-8", "replace")
    return _as_text(message.get(last.name) or "", last)


def get_number(message: Message, field: Field) -> int:
    """Return an integer field; 0 if it is missing. Raises ``ObjectError``."""
    value = next(_repeated(message, field), 0) if isinstance(message, memoryview) else message.get(field.name, 0)
    if not isinstance(value, int):
        raise ObjectError(f"{field.name} is not a number")
    return value


def get_texts(message: Message, field: Field) -> tuple[str, ...]:
    """Return every text of a repeated field. Raises ``ObjectError``."""
    return tuple(_as_text(value, field) for value in _repeated(message, field))


def read_creation_time(value: bytes) -> datetime | None:
    """Return when an object of any kind was created. Raises ``ObjectError``."""
    return get_time(get_message(open_object(value), METADATA), Field(8, "creationTimestamp"))


def get_time(message: Message, field: Field) -> datetime | None:
    """Return a time field; None if it is missing. Raises ``ObjectError``."""
    if isinstance(message, memoryview):
        return _micro_time(get_message(message, field))
    return _timestamp(get_text(message, field))


def encryption_key_name(value: bytes) -> tuple[str, str] | None:
    """Return the provider and key name of an encrypted value (``k8s:enc:PROVIDER:VERSION:KEY:...``), or None.

    Source: kubernetes/kubernetes staging/src/k8s.io/apiserver/pkg/server/options/encryptionconfig/config.go.
    """
    if not value.startswith(ENCRYPTED_PREFIX):
        return None
    provider, _, rest = value[len(ENCRYPTED_PREFIX) : _HEADER_BYTES].partition(b":")
    key = rest.partition(b":")[2].partition(b":")[0]
    return provider.decode("utf-8", "replace"), key.decode("utf-8", "replace")


def as_stored_key_name(name: str) -> str:
    """Return what ``encryption_key_name`` finds of a configured name.

    A name may contain a colon, but so may the ciphertext after it. Only a trial can tell `key:1` from `key:2`.
    """
    return name.partition(":")[0]


def _repeated(message: Message, field: Field) -> Iterator[object]:
    if isinstance(message, memoryview):
        try:
            yield from (value for number, value in wire.fields(message) if number == field.number)
        except wire.WireError as error:
            raise ObjectError(f"{field.name} is damaged: {error}") from error
        return
    values = message.get(field.name) or []
    if not isinstance(values, list):
        raise ObjectError(f"{field.name} is not a list")
    yield from values


def _as_text(value: object, field: Field) -> str:
    if isinstance(value, memoryview):
        return str(value, "utf-8", "replace")
    if not isinstance(value, str):
        raise ObjectError(f"{field.name} is not text")
    return value.encode("utf-8", "replace").decode()  # JSON can contain half a surrogate pair, which is not valid text


def _micro_time(message: Message) -> datetime | None:
    """Read a MicroTime, whose fields are seconds since 1970 (1) and nanoseconds (2). Raises ``ObjectError``."""
    if not message or not isinstance(message, memoryview):
        return None
    try:
        return wire.timestamp(message)
    except wire.WireError as error:
        raise ObjectError(f"the object is damaged: {error}") from error
    except OverflowError as error:
        raise ObjectError(f"the time {wire.integer(message, 1)} s after 1970 is out of range") from error


def _timestamp(text: str) -> datetime | None:
    """Parse a JSON timestamp, or return None if it is empty. Raises ``ObjectError`` if invalid or without a zone."""
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
        moment_utc = moment.astimezone(UTC)
    except (ValueError, OverflowError) as error:
        raise ObjectError(f"lease renewTime {text!r} is not a timestamp") from error
    if moment.tzinfo is None:
        raise ObjectError(f"lease renewTime {text!r} has no time zone")
    return moment_utc


def _nested(message: memoryview, number: int) -> memoryview:
    try:
        return wire.nested(message, number)
    except wire.WireError as error:
        raise ObjectError(f"the object is damaged: {error}") from error


Decrypt = Callable[[bytes, bytes], bytes]
"""A function of a stored value and its etcd key. It returns the plaintext, or the value itself if it has no key."""


def without_keys(value: bytes, _etcd_key: bytes) -> bytes:
    return value
