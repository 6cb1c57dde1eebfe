"""The live Kubernetes objects of a snapshot, found by resource, namespace and name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from crc32c import crc32c

from orchestrator.etcd.keyspace import Keyspace
from orchestrator.etcd.live import Consumer, offer, value_of
from orchestrator.kubernetes.registry import Folders, ObjectKey, read_key


class Stored(NamedTuple):
    """An object as etcd has it: its key, its value, the revision that wrote it, and the key's own bytes."""

    key: ObjectKey
    value: bytes
    revision: int
    etcd_key: bytes = b""


class Query(NamedTuple):
    """Which objects are meant. An empty part matches all."""

    resource: str = ""
    namespace: str = ""
    name: str = ""

    def matches(self, key: ObjectKey) -> bool:
        return all(wanted in ("", found) for wanted, found in zip(self, key, strict=True))


class Store:
    """Reads the keys once to learn what there is; values are read when they are asked for."""

    def __init__(self, keys: Keyspace) -> None:
        """Raises ``CorruptError``."""
        self._keys = keys
        folders = Folders()
        self.read(folders)
        self.prefix = folders.prefix()
        self._places = folders.places(self.prefix)
        self.counts: Mapping[tuple[str, str], int] = folders.objects(self.prefix)

    def read(self, consumer: Consumer) -> None:
        """Pass every live key to the consumer. Raises ``CorruptError``."""
        offer(self._keys, consumer)

    def find(self, *queries: Query) -> Iterator[Stored]:
        """Yield the objects that match any query, in the order of their revisions. Raises ``CorruptError``."""
        names = {
            folder: {it.name.encode() for it in queries if it._replace(name="").matches(place)}
            for folder, place in self._places.items()
        }
        chosen = _Chosen(names)
        self.read(chosen)
        for user_key, value, revision in chosen.found:
            yield Stored(read_key(self.prefix, user_key), value, revision, user_key)


def checksum(value: bytes) -> int:
    """Return a number for a value; never 0, which a ``KeyIndex`` takes for an absent key."""
    return 1 << 32 | crc32c(value)


class _Chosen:
    """Copies the values of the keys with these names in each folder. The empty name stands for all."""

    def __init__(self, names: Mapping[bytes, set[bytes]]) -> None:
        self._names = names
        self.found: list[tuple[bytes, bytes, int]] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        folder, _, name = user_key.rpartition(b"/")
        names = self._names[folder]
        if b"" in names or name in names:
            self.found.append((user_key, value_of(pair), revision))
