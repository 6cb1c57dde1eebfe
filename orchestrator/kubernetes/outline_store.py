"""The objects of one state of a cluster that have an outline. Each is decoded when it is asked for."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, Decrypt, ObjectError, without_keys
from orchestrator.kubernetes.outlines import CUSTOM, KINDS, Outline, read_outline
from orchestrator.kubernetes.registry import parse_key

_DIRECTORIES = {kind: resource for resource, kind in KINDS.items()}
_DIRECTORIES |= {"Node": "minions", "Endpoints": "services/endpoints"}
_OUTLINED = re.compile(rf"/({'|'.join(_DIRECTORIES.values())})(/[^/]+)?$".encode())
_DELETION_MARK = re.compile(b"deletionTimestamp")


class OutlineStore:
    """Objects by kind and by name, which is `NAMESPACE/NAME` if they have a namespace.

    Attributes:
        unreadable: By kind, the names of the objects that were asked for, but could not be decoded.
    """

    def __init__(self, prefix: bytes, decrypt: Decrypt = without_keys) -> None:
        self.prefix = prefix
        self.decrypt = decrypt
        self.unreadable: dict[str, set[str]] = {}
        self._stored: dict[str, dict[str, bytes | memoryview]] = defaultdict(dict)

    def put(self, kind: str, name: str, stored: bytes | memoryview) -> None:
        """Add a value, or a view of the mvccpb.KeyValue that contains it."""
        self._stored[kind][name] = stored

    def with_changes(self, values: Mapping[bytes, bytes | None]) -> OutlineStore:
        """Return a store with other values, which are given by etcd's key. None deletes an object."""
        changed = OutlineStore(self.prefix, self.decrypt)
        for kind, objects in self._stored.items():
            changed._stored[kind] = dict(objects)
        for etcd_key, value in values.items():
            key = parse_key(self.prefix, etcd_key)
            if value is None:
                changed._stored[KINDS[key.resource]].pop(key.full_name, None)
            else:
                changed.put(KINDS[key.resource], key.full_name, value)
        return changed

    def names(self, kind: str) -> Collection[str]:
        """Return the names of all objects, even of unreadable ones."""
        return self._stored[kind].keys()

    def etcd_key(self, kind: str, name: str) -> bytes:
        return self.prefix + f"{_DIRECTORIES[kind]}/{name}".encode()

    def value(self, kind: str, name: str) -> bytes:
        """Return the value as etcd has it; empty if there is none."""
        stored = self._stored[kind].get(name, b"")
        return read_value(stored) if isinstance(stored, memoryview) else stored

    def shares(self, other: OutlineStore, kind: str, name: str) -> bool:
        """Return whether ``with_changes`` has left an object alone, so that it need not be decoded again."""
        return self._stored[kind].get(name) is other._stored[kind].get(name)

    def get(self, kind: str, name: str) -> Outline | None:
        """Return an object, or None if it is missing or unreadable."""
        value = self.value(kind, name)
        if not value:
            return None
        try:
            if value.startswith(ENCRYPTED_PREFIX) and kind != CUSTOM:
                value = self.decrypt(value, self.etcd_key(kind, name))
            return read_outline(kind, value)
        except ObjectError:
            self.unreadable.setdefault(kind, set()).add(name)
            return None

    def items(self, kind: str) -> Iterator[tuple[str, Outline]]:
        for name in self._stored[kind]:
            outline = self.get(kind, name)
            if outline is not None:
                yield name, outline


class OutlineCollector:
    """Receives a snapshot's live keys. Of the custom resources, it keeps only those that may be terminating."""

    def __init__(self) -> None:
        self._is_outlined: dict[bytes, bool] = {}
        self._pairs: dict[bytes, dict[bytes, memoryview]] = defaultdict(dict)

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        directory, _, name = user_key.rpartition(b"/")
        if directory not in self._is_outlined:
            self._is_outlined[directory] = bool(_OUTLINED.search(directory))
        if self._is_outlined[directory] or (b"." in directory and _DELETION_MARK.search(pair)):
            self._pairs[directory][name] = pair

    def result(self, prefix: bytes) -> OutlineStore:
        """Hand the objects over. Kubernetes' ``prefix`` is known only after the last key."""
        store = OutlineStore(prefix)
        while self._pairs:
            directory, pairs = self._pairs.popitem()
            place = parse_key(prefix, directory + b"/")
            for raw_name, pair in pairs.items():
                name = place.full_name + raw_name.decode(errors="replace")
                if place.resource in KINDS:
                    store.put(KINDS[place.resource], name, pair)
                elif "." in place.resource:
                    store.put(CUSTOM, f"{place.resource} {name}", pair)
        return store
