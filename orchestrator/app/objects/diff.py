"""`snapshot diff`: which objects differ between two snapshots, and in which fields."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from orchestrator.adapters.objects.at_rest import UNREADABLE, Keys
from orchestrator.app.objects.reading import Found, Json, read
from orchestrator.core.cost.comparison import Comparison
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.objects.differences import written_differences
from orchestrator.core.report.objects import ChangedObject
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.live import value_of
from orchestrator.kubernetes.fields import ENCRYPTED, ObjectError
from orchestrator.kubernetes.registry import ObjectKey, read_key
from orchestrator.kubernetes.store import Store, Stored, checksum


def diff_stores(
    before: Store, after: Store, keys: Keys, fetch_keys: Callable[[], Keys] | None, *, values: bool, show_secrets: bool
) -> tuple[tuple[ResourceCost, ...], tuple[ChangedObject, ...]]:
    """Return the objects that differ and, with ``values``, their changed fields.

    If ``keys`` cannot decrypt a changed object, compare again with the keys from ``fetch_keys``.
    """
    rows = compare(before, after, keys)
    changed = tuple(compare_values(before, after, rows if values else (), keys, show_secrets=show_secrets))
    if fetch_keys and any(change.fault.startswith(UNREADABLE) for change in changed):
        return diff_stores(before, after, fetch_keys(), None, values=values, show_secrets=show_secrets)
    return rows, changed


def compare(before: Store, after: Store, keys: Keys) -> tuple[ResourceCost, ...]:
    """What was created, changed and deleted from one snapshot to the other."""
    contents = _Contents(keys)
    before.read(contents)
    comparison = Comparison(contents.index, after.prefix.decode("utf-8", "replace"), 0, every_name=True)
    after.read(_Against(comparison, keys))
    return comparison.result(0)[1]


def compare_values(
    old: Store, new: Store, rows: Iterable[ResourceCost], keys: Keys, *, show_secrets: bool
) -> Iterator[ChangedObject]:
    """The fields that differ in each changed object of ``rows``, the result of ``compare``."""
    changed = [
        ObjectKey(row.resource, row.namespace, name.removeprefix(f"{row.namespace}/") if row.namespace else name)
        for row in rows
        for name in row.changed.names
    ]
    before, after = (_read_all(store, new.prefix, frozenset(changed), keys) for store in (old, new))
    for key in changed:
        one, other = before[key], after[key]
        names = key._asdict()
        if fault := one.fault or other.fault:
            yield ChangedObject(**names, fault=fault)
        else:
            fields = written_differences(_whole(one), _whole(other), show_secrets=show_secrets)
            yield ChangedObject(**names, fields=fields)


def _whole(found: Found) -> dict[str, Json]:
    return {**found.value, "(unknown)": {it.path: list(it.values) for it in found.unknown}}


def _read_all(store: Store, prefix: bytes, wanted: frozenset[ObjectKey], keys: Keys) -> dict[ObjectKey, Found]:
    if not wanted:
        return {}
    chosen = _Chosen(prefix, wanted)
    store.read(chosen)
    return {it.key: it for it in read(chosen.found, keys, secrets=True)}


class _Chosen:
    """Consumer that copies the objects of these keys."""

    def __init__(self, prefix: bytes, keys: frozenset[ObjectKey]) -> None:
        self._prefix, self._keys = prefix, keys
        self.found: list[Stored] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        key = read_key(self._prefix, user_key)
        if key in self._keys:
            self.found.append(Stored(key, value_of(pair), revision, user_key))


def _checksum(user_key: bytes, pair: memoryview, keys: Keys) -> int:
    """Prefer the plaintext: the same object is encrypted differently each time."""
    value = value_of(pair)
    if keys.keys and value.startswith(ENCRYPTED):
        with suppress(ObjectError):
            value = keys.decrypt(value, user_key)
    return checksum(value)


class _Contents:
    """Consumer that remembers a checksum of each key's value."""

    def __init__(self, keys: Keys) -> None:
        self.index, self._keys = KeyIndex(), keys

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self.index.add(user_key, pair, _checksum(user_key, pair, self._keys))


class _Against:
    """Consumer that compares with the remembered checksums."""

    def __init__(self, comparison: Comparison, keys: Keys) -> None:
        self._comparison, self._keys = comparison, keys

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self._comparison.add(user_key, _checksum(user_key, pair, self._keys))
