"""The live keys of a snapshot: for each, the newest value and the revision that wrote it."""

import re
import struct
from functools import lru_cache
from typing import Protocol

from orchestrator.etcd import keyspace, wire
from orchestrator.etcd.keyspace import KEY_TAG

_MAIN = struct.Struct(">Q")
_VALUE, _TOMBSTONE = 5, b"t"
_NUMBER = rb"[\x80-\xff]{0,9}+[\0-\x7f]"
_UP_TO_VALUE = re.compile(rb"\x10%b\x18%b\x20%b\x2a([\x80-\xff]{0,4}+[\0-\x7f])" % (_NUMBER, _NUMBER, _NUMBER))
"""create_revision, mod_revision and version, then the tag of the value and its length."""

VALUE_WITHIN_BYTES = 1 + 5 + 3 * (1 + 10) + 1 + 5
"""How far a value is at most from its key's length in a pair: two tags and lengths, and three numbers with tags."""


class Consumer(Protocol):
    """Receives the live keys of one pass, in the order of their revisions.

    ``pair`` is the whole mvccpb.KeyValue. Finding the value in it takes longer than everything else, so consumers
    that need the value call ``value_of``.
    """

    def add(self, user_key: bytes, pair: memoryview, mod_revision: int, /) -> object: ...


def offer(keys: keyspace.Keyspace, *consumers: Consumer) -> None:
    """Pass each live key to all consumers. Raises ``CorruptError``."""
    buffer, adders = keys.buffer, [consumer.add for consumer in consumers]
    for start, end in keys.live_places():
        pair = buffer[start + keyspace.REVISION_BYTES : end]
        if key := keyspace.user_key(pair):  # a revision bump leaves an entry without a key
            (mod_revision,) = _MAIN.unpack_from(buffer, start)
            for add in adders:
                add(key, pair, mod_revision)


def value_of(pair: memoryview) -> bytes:
    """Return field 5 of an mvccpb.KeyValue, several times faster than the general reader.

    Raises ``CorruptError``.
    """
    if found := _up_to_value(pair, 0, len(pair)):
        return pair[found.end() : found.end() + _length(found[1])].tobytes()
    return keyspace.read_field(pair, _VALUE)


def check_values(keys: keyspace.Keyspace) -> None:
    """Raise ``CorruptError`` if ``value_of`` raises it for any entry."""
    buffer = keys.buffer
    for start, end in zip(keys.starts, keys.ends, strict=True):
        if not _up_to_value(buffer, start + keyspace.REVISION_BYTES, end):
            pair = buffer[start + keyspace.REVISION_BYTES : end]
            value_of(pair[1:] if pair[:1] == _TOMBSTONE else pair)


def _up_to_value(buffer: memoryview, start: int, end: int) -> re.Match[bytes] | None:
    """Match what is between the key and the value of the pair at that place, if it is as usual and the value fits."""
    if end - start < 2 or buffer[start] != KEY_TAG or (key_bytes := buffer[start + 1]) >= 0x80:
        return None
    found = _UP_TO_VALUE.match(buffer, start + 2 + key_bytes, end)
    return found if found and found.end() + _length(found[1]) <= end else None


@lru_cache(maxsize=1 << 14)
def _length(varint: bytes) -> int:
    return wire.varint(memoryview(varint), 0)[0]
