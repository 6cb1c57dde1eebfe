"""The outlines of a cluster's objects at one point in time. Each is decoded on demand."""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from functools import cache, partial
from itertools import batched

from orchestrator.etcd.keyspace import REVISION_BYTES, Keyspace, user_key
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, Decrypt, ObjectError, without_keys
from orchestrator.kubernetes.outlines import CUSTOM, KINDS, OTHER_KINDS, Outline, read_outline
from orchestrator.kubernetes.registry import NOT_SERVED, key_directory, parse_key

_KINDS = KINDS | OTHER_KINDS
_RESOURCES = {kind: resource for resource, kind in _KINDS.items()}
_DIRECTORIES = {kind: key_directory(resource) for resource, kind in _KINDS.items()}
_UNINDEXED = NOT_SERVED | {"events"}
_BATCH_OBJECTS = 1000
_DELETION_MARK = re.compile(b"deletionTimestamp")

Encrypt = Callable[[bytes, bytes, bytes], bytes]
"""A function of a plaintext, its etcd key, and the value that it replaces. Raises ``EncryptionKeyError``."""
Verify = Callable[[str, str, bytes], None]
"""A function of a kind, a name and a plaintext. Raises ``ObjectError`` if an API server could not decode that."""


class EncryptionKeyError(ObjectError):
    """An object is encrypted at rest, and cannot be edited."""


def _cannot_encrypt(_plaintext: bytes, _etcd_key: bytes, _old_value: bytes) -> bytes:
    raise EncryptionKeyError("the object is encrypted at rest")


def kind_of(resource: str) -> str:
    """Return the kind under which a store has a resource. One without an outline keeps its own name."""
    return _KINDS.get(resource, resource)


class OutlineStore:
    """Objects by kind and by name, which is `NAMESPACE/NAME` if they have a namespace.

    Attributes:
        unreadable: By kind, the names of the objects that were requested, but could not be decoded.
        damaged: What ``is_intact`` has found wrong, by kind and name.
    """

    def __init__(
        self, prefix: bytes, decrypt: Decrypt = without_keys, read_pair: Callable[[int], memoryview] | None = None
    ) -> None:
        self._read_pair = read_pair
        self._is_from_other_file = False
        self.prefix = prefix
        self.decrypt = decrypt
        self.encrypt: Encrypt = _cannot_encrypt
        self.verify: Verify | None = None
        self.damaged: dict[tuple[str, str], str] = {}
        self._verified: set[tuple[str, str]] = set()
        self.unreadable: dict[str, set[str]] = {}
        self._stored: dict[str, dict[str, bytes | int]] = defaultdict(dict)

    def put(self, kind: str, name: str, stored: bytes | int) -> None:
        """Add a value, or the number with which ``read_pair`` finds it in a snapshot, which takes far less memory."""
        self._stored[kind][name] = stored

    def with_changes(self, values: Mapping[bytes, bytes | None]) -> OutlineStore:
        """Return a store with other values, which are given by etcd's key. None deletes an object."""
        changed = OutlineStore(self.prefix, self.decrypt, self._read_pair)
        changed.encrypt = self.encrypt
        changed.verify = self.verify
        changed._is_from_other_file = self._is_from_other_file
        for kind, objects in self._stored.items():
            changed._stored[kind] = dict(objects)
        for etcd_key, value in values.items():
            key = parse_key(self.prefix, etcd_key)
            if value is None:
                changed._stored[kind_of(key.resource)].pop(key.full_name, None)
            else:
                changed.put(kind_of(key.resource), key.full_name, value)
        return changed

    def without_file(self, snapshot: OutlineStore, after_batch: Callable[[], None]) -> OutlineStore:
        """Return an equal store, which has the changed values in memory, and reads the others from the snapshot.

        This reads both files whole. ``after_batch`` can release what has been read.
        """
        assert snapshot._read_pair is not None
        store = OutlineStore(self.prefix, self.decrypt, snapshot._read_pair)
        store._is_from_other_file = True
        for kind, objects in self._stored.items():
            older = snapshot._stored[kind]
            for names in batched(objects, _BATCH_OBJECTS, strict=False):
                for name in names:
                    value = self.value(kind, name)
                    is_unchanged = name in older and value == snapshot.value(kind, name)
                    store.put(kind, name, older[name] if is_unchanged else value)
                after_batch()
        return store

    def names(self, kind: str) -> Collection[str]:
        """Return the names of all objects, even of unreadable ones."""
        return self._stored[kind].keys()

    def resources(self) -> list[str]:
        return [_RESOURCES.get(kind, kind) for kind, objects in self._stored.items() if objects and kind != CUSTOM]

    def etcd_key(self, kind: str, name: str) -> bytes:
        return self.prefix + f"{_DIRECTORIES.get(kind) or key_directory(kind)}/{name}".encode()

    def value(self, kind: str, name: str) -> bytes:
        """Return the value as etcd has it; empty if there is none."""
        stored = self._stored[kind].get(name, b"")
        if isinstance(stored, bytes):
            return stored
        assert self._read_pair is not None
        return read_value(self._read_pair(stored))

    def plain_value(self, kind: str, name: str) -> bytes:
        """Return the decrypted value, which must never be written. Without its key, it stays encrypted."""
        value = self.value(kind, name)
        if value.startswith(ENCRYPTED_PREFIX) and kind != CUSTOM:
            with suppress(ObjectError):
                return self.decrypt(value, self.etcd_key(kind, name))
        return value

    def is_intact(self, kind: str, name: str) -> bool:
        """Decode a readable object whole, unlike its outline. That is slow, so it is only for what gets copied."""
        if self.verify and (kind, name) not in self._verified:
            self._verified.add((kind, name))
            try:
                self.verify(kind, name, self.plain_value(kind, name))
            except ObjectError as error:
                self.damaged[kind, name] = str(error)
        return (kind, name) not in self.damaged

    def is_locked(self, kind: str, name: str) -> bool:
        """Return whether an object is encrypted with a key that is not available."""
        return self.plain_value(kind, name).startswith(ENCRYPTED_PREFIX)

    def shares(self, other: OutlineStore, kind: str, name: str) -> bool:
        """Return whether ``with_changes`` left an object unchanged, so that it need not be decoded again."""
        return self.has_base_of(other) and self._stored[kind].get(name) == other._stored[kind].get(name)

    def has_same_value(self, other: OutlineStore, kind: str, name: str) -> bool:
        """Unlike ``shares``, this also recognizes the unchanged objects of a database that was read whole."""
        if self._read_pair is other._read_pair and self._stored[kind].get(name) == other._stored[kind].get(name):
            return True
        return self.value(kind, name) == other.value(kind, name)

    def has_base_of(self, other: OutlineStore) -> bool:
        return self._read_pair is other._read_pair and self._is_from_other_file == other._is_from_other_file

    def get(self, kind: str, name: str, view: str | None = None) -> Outline | None:
        """Return an object, or one of its ``VIEWS``, or None if it is missing or unreadable."""
        value = self.plain_value(kind, name)
        if not value:
            return None
        try:
            return read_outline(view or kind, value, checks_text=True)
        except ObjectError:
            self.unreadable.setdefault(kind, set()).add(name)
            return None

    def is_all_unreadable(self, kind: str) -> bool:
        """Return whether there are objects of a kind, and ``items`` could not decode any."""
        return len(self.unreadable.get(kind, ())) == len(self.names(kind)) > 0

    def items(self, kind: str) -> Iterator[tuple[str, Outline]]:
        for name in self._stored[kind]:
            outline = self.get(kind, name)
            if outline is not None:
                yield name, outline


def index_outlines(keys: Keyspace, prefix: bytes) -> OutlineStore:
    """Index a snapshot's objects. Custom resources that may be terminating are also under `CUSTOM`."""

    def read_pair(ordinal: int) -> memoryview:
        return keys.buffer[keys.starts[ordinal] + REVISION_BYTES : keys.ends[ordinal]]

    store = OutlineStore(prefix, read_pair=read_pair)
    parse_directory = cache(partial(parse_key, prefix))
    for ordinal in keys.live_ordinals():
        pair = read_pair(ordinal)
        directory, slash, raw_name = user_key(pair).rpartition(b"/")
        place = parse_directory(directory + slash)
        if place.resource not in _UNINDEXED:
            store.put(kind_of(place.resource), place.full_name + raw_name.decode(errors="replace"), ordinal)
        if "." in place.resource and _DELETION_MARK.search(pair):
            store.put(CUSTOM, f"{place.resource} {place.full_name}{raw_name.decode(errors='replace')}", ordinal)
    return store
