"""Read the live keys of a snapshot, which are the keys that are not deleted, with their newest value and revision."""

import re
import struct
from functools import lru_cache
from typing import Protocol

from orchestrator.etcd import keyspace, wire
from orchestrator.etcd.keyspace import KEY_TAG

_MAIN = struct.Struct(">Q")
_VALUE, _TOMBSTONE = 5, b"t"
_NUMBER = rb"[\x80-\xff]{0,9}+[\0-\x7f]"
_VALUE_HEADER = re.compile(rb"\x10%b\x18%b\x20%b\x2a([\x80-\xff]{0,4}+[\0-\x7f])" % (_NUMBER, _NUMBER, _NUMBER))
"""Matches create_revision, mod_revision and version, then the value's tag and length."""

MAX_VALUE_HEADER_BYTES = 1 + 5 + 3 * (1 + 10) + 1 + 5
"""The maximum number of bytes that precede the value in an mvccpb.KeyValue, not counting the key itself.

The terms are the key's tag and length (1 + 5), the tag and number of create_revision, mod_revision and version (1 + 10
each), and the value's tag and length (1 + 5).
"""


class KeyConsumer(Protocol):
    """Receives the live keys of a snapshot, in the order of their revisions."""

    def add(self, user_key: bytes, pair: memoryview, mod_revision: int, /) -> object:
        """Receive one key.

        ``pair`` is the whole mvccpb.KeyValue. Extracting its value is slow, so only a consumer that needs the value
        calls ``read_value``.
        """


def feed_live_keys(keys: keyspace.Keyspace, *consumers: KeyConsumer) -> None:
    """Pass each live key to all consumers. Raises ``CorruptError``."""
    buffer, adders = keys.buffer, [consumer.add for consumer in consumers]
    for start, end in keys.live_offsets():
        pair = buffer[start + keyspace.REVISION_BYTES : end]
        if key := keyspace.user_key(pair):  # a revision bump leaves an entry without a key
            (mod_revision,) = _MAIN.unpack_from(buffer, start)
            for add in adders:
                add(key, pair, mod_revision)


def read_value(pair: memoryview) -> bytes:
    """Return the value of an mvccpb.KeyValue, several times faster than a general protobuf decoder.

    Raises ``CorruptError``.
    """
    if header := _match_value_header(pair, 0, len(pair)):
        return pair[header.end() : header.end() + _length(header[1])].tobytes()
    return keyspace.read_field(pair, _VALUE)


def may_have_lease(pair: memoryview) -> bool:
    """Return False if an mvccpb.KeyValue ends with its value. The lease is the only field that can follow."""
    header = _match_value_header(pair, 0, len(pair))
    return not header or header.end() + _length(header[1]) < len(pair)


def check_values(keys: keyspace.Keyspace) -> None:
    """Raise ``CorruptError`` if the value of any entry cannot be read."""
    buffer = keys.buffer
    for start, end in zip(keys.starts, keys.ends, strict=True):
        if not _match_value_header(buffer, start + keyspace.REVISION_BYTES, end):
            pair = buffer[start + keyspace.REVISION_BYTES : end]
            read_value(pair[1:] if pair[:1] == _TOMBSTONE else pair)


def _match_value_header(buffer: memoryview, start: int, end: int) -> re.Match[bytes] | None:
    """Match the fields between the key and the value of an mvccpb.KeyValue. Return None if the layout is unusual."""
    if end - start < 2 or buffer[start] != KEY_TAG or (key_bytes := buffer[start + 1]) >= 0x80:
        return None
    header = _VALUE_HEADER.match(buffer, start + 2 + key_bytes, end)
    return header if header and header.end() + _length(header[1]) <= end else None


@lru_cache(maxsize=1 << 14)
def _length(varint: bytes) -> int:
    return wire.varint(memoryview(varint), 0)[0]
