"""Find the live Kubernetes objects of a snapshot by resource, namespace and name."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from crc32c import crc32c

from orchestrator.etcd.keyspace import Keyspace
from orchestrator.etcd.live import KeyConsumer, feed_live_keys, read_value
from orchestrator.kubernetes.registry import KeyCounter, ObjectKey, parse_key


class StoredObject(NamedTuple):
    """A stored object: its parsed key, its value, the revision that wrote it, and its raw key."""

    key: ObjectKey
    value: bytes
    revision: int
    etcd_key: bytes = b""


class ObjectQuery(NamedTuple):
    """A selection of objects. An empty field matches everything."""

    resource: str = ""
    namespace: str = ""
    name: str = ""

    def matches(self, key: ObjectKey) -> bool:
        return all(wanted in ("", actual) for wanted, actual in zip(self, key, strict=True))


class ObjectStore:
    """The objects of a snapshot. The keys are indexed once, and values are read on demand.

    Attributes:
        prefix: The prefix of Kubernetes' keys, such as `/registry/`.
    """

    def __init__(self, keys: Keyspace) -> None:
        """Index the keys. Raises ``CorruptError``."""
        self._keys = keys
        directories = KeyCounter()
        self.scan(directories)
        self.prefix = directories.prefix()
        self._directories = directories.directories(self.prefix)
        self.counts: Mapping[tuple[str, str], int] = directories.objects(self.prefix)

    def scan(self, consumer: KeyConsumer) -> None:
        """Pass every live key to the consumer. Raises ``CorruptError``."""
        feed_live_keys(self._keys, consumer)

    def object_keys(self) -> set[ObjectKey]:
        """Return the key of every object, without reading a value. Raises ``CorruptError``."""
        collector = _KeyCollector()
        self.scan(collector)
        return {parse_key(self.prefix, user_key) for user_key in collector.user_keys}

    def find(self, *queries: ObjectQuery) -> Iterator[StoredObject]:
        """Yield the objects that match any query, in the order of their revisions. Raises ``CorruptError``."""
        names = {
            directory: {query.name.encode() for query in queries if query._replace(name="").matches(key)}
            for directory, key in self._directories.items()
        }
        collector = _ValueCollector(names)
        self.scan(collector)
        for user_key, value, revision in collector.matches:
            yield StoredObject(parse_key(self.prefix, user_key), value, revision, user_key)


def checksum(value: bytes) -> int:
    """Return a checksum of a value. It is never 0, so that 0 can stand for an absent key."""
    return 1 << 32 | crc32c(value)


class _KeyCollector:
    def __init__(self) -> None:
        self.user_keys: list[bytes] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        self.user_keys.append(user_key)


class _ValueCollector:
    """Copies the values of selected keys.

    ``names`` maps each directory, which is a key up to its last slash, to the names wanted in it. The empty name
    matches every key.
    """

    def __init__(self, names: Mapping[bytes, set[bytes]]) -> None:
        self._names = names
        self.matches: list[tuple[bytes, bytes, int]] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        directory, _, name = user_key.rpartition(b"/")
        names = self._names[directory]
        if b"" in names or name in names:
            self.matches.append((user_key, read_value(pair), revision))
