"""Protocol Buffers wire format: just enough to pick known fields out of a message.

Source: "Encoding" in the Protocol Buffers documentation. Fields that the caller does not name are skipped, so
messages of later versions can be read too.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

Value = int | memoryview

VARINT, FIXED64, LENGTH_DELIMITED, FIXED32 = 0, 1, 2, 5
_FIXED_SIZES = {FIXED64: 8, FIXED32: 4}
_HAS_VARINT = frozenset((VARINT, LENGTH_DELIMITED))
_MAX_VARINT_BYTES = 10
_UINT64 = 0xFFFF_FFFF_FFFF_FFFF
_ONE_BYTE = tuple(bytes((number,)) for number in range(0x80))
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class WireError(ValueError):
    """The bytes are not a Protocol Buffers message."""


def fields(message: memoryview, *, as_tags: bool = False) -> Iterator[tuple[int, Value]]:
    """Yield every field of a message as (number, value), in stored order. A tag is `number << 3 | wire type`.

    A varint is an unsigned int of at most 64 bits; everything else is a slice of the message, not a copy. Raises
    ``WireError`` if the message ends early or has a wire type that proto3 does not know.
    """
    position, size = 0, len(message)
    while position < size:
        # A WAL has millions of fields, so short varints are decoded inline instead of by calling `varint`.
        if (tag := message[position]) < 0x80:
            position += 1
        else:
            tag, position = varint(message, position)
        number = tag if as_tags else tag >> 3
        wire_type = tag & 7
        if wire_type in _HAS_VARINT:
            if position < size and (length := message[position]) < 0x80:
                position += 1
            elif position + 1 < size and (high := message[position + 1]) < 0x80:
                length, position = length & 0x7F | high << 7, position + 2
            else:
                length, position = varint(message, position)
            if wire_type == VARINT:
                yield number, length
                continue
        elif wire_type in _FIXED_SIZES:
            length = _FIXED_SIZES[wire_type]
        else:
            raise WireError(f"field {tag >> 3} at byte {position} has unknown wire type {wire_type}")
        end = position + length
        if end > size:
            raise WireError(f"field {tag >> 3} at byte {position} runs {end - size} bytes past the end")
        yield number, message[position:end]
        position = end


def varint(message: memoryview, position: int) -> tuple[int, int]:
    """Return the base-128 number at a position, and the position after it. Raises ``WireError``."""
    value = shift = 0
    for byte in message[position : position + _MAX_VARINT_BYTES]:
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value & _UINT64, position + shift // 7
    raise WireError(f"the number at byte {position} is not terminated")


def nested(message: memoryview, number: int) -> memoryview:
    """Return the last nested message, string or bytes field with this number; empty if there is none."""
    last = memoryview(b"")
    for field, value in fields(message):
        if field == number and isinstance(value, memoryview):
            last = value
    return last


def text(message: memoryview, number: int) -> str:
    """Return the string field of that number; "" if there is none. Bytes that are not UTF-8 become U+FFFD."""
    return str(nested(message, number), "utf-8", "replace")


def integer(message: memoryview, number: int) -> int:
    """Return the varint field of that number as a signed 64-bit number; 0 if there is none."""
    last = 0
    for field, value in fields(message):
        if field == number and isinstance(value, int):
            last = value
    return signed(last)


def signed(value: int) -> int:
    """Return an unsigned 64-bit varint as the signed number that it encodes."""
    return value - (1 << 64) if value >> 63 else value


def timestamp(message: memoryview, *, whole_seconds: bool = False) -> datetime:
    """Read a Timestamp (1: seconds since 1970, 2: nanoseconds) to the microsecond.

    With ``whole_seconds``, the nanoseconds are ignored. Raises ``OverflowError`` or ``WireError``.
    """
    nanos = 0 if whole_seconds else integer(message, 2)
    return _EPOCH + timedelta(seconds=integer(message, 1), microseconds=nanos // 1000)


def encode_varint(number: int) -> bytes:
    """Encode a 64-bit number, which may be negative, in base 128."""
    if 0 <= number < 0x80:
        return _ONE_BYTE[number]
    if 0 <= number < 0x4000:
        return bytes((number & 0x7F | 0x80, number >> 7))
    number &= _UINT64
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def encode(*pairs: tuple[int, int | bytes | memoryview]) -> bytes:
    """Encode a message from (field number, value) pairs. An int becomes a varint."""
    parts: list[bytes | memoryview] = []
    for number, value in pairs:
        if isinstance(value, int):
            parts += encode_varint(number << 3 | VARINT), encode_varint(value)
        else:
            parts += encode_varint(number << 3 | LENGTH_DELIMITED), encode_varint(len(value)), value
    return b"".join(parts)
