"""`snapshot ls`, `get` and `diff`: the Kubernetes objects of a snapshot, without etcd and without a cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.adapters.kubernetes_schema import read_schema
from orchestrator.adapters.snapshot_file import open_keys, open_snapshot
from orchestrator.app.located import reading
from orchestrator.core.cost.comparison import Comparison
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.report.objects import ChangedObject
from orchestrator.core.snapshots.differences import written_differences
from orchestrator.core.snapshots.objects import (
    MASKED,
    are_written_for,
    for_apply,
    has_ended,
    is_made_again,
    masked,
    resource_named,
    services_with_selector,
)
from orchestrator.core.snapshots.recovery import NAMESPACES, place_of
from orchestrator.core.text import with_advice
from orchestrator.errors import RefusedError, UsageError
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.live import value_of
from orchestrator.etcd.objects import ObjectError
from orchestrator.etcd.registry import ObjectKey, read_key
from orchestrator.etcd.schema import UnknownField
from orchestrator.etcd.snapshot import SnapshotError
from orchestrator.etcd.store import Store, Stored, checksum
from orchestrator.ports import Reporter

Json = Any


@dataclass(frozen=True, slots=True)
class Wanted:
    """Which objects are meant. Empty: all of them."""

    resource: str = ""
    namespace: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class Found:
    """One object, and what could not be read of it: ``unknown`` fields of a newer Kubernetes, or all of it: ``fault``
    says why."""

    key: ObjectKey
    value: dict[str, Json]
    unknown: tuple[UnknownField, ...] = ()
    fault: str = ""


def open_store(path: Path, reporter: Reporter) -> Store:
    """Read the keys of a snapshot, with progress. Raises UsageError, or RefusedError if it cannot be read."""
    with reading(path, reporter) as progress:
        return Store(open_keys(path, progress))


def open_intact_store(path: Path, reporter: Reporter, *, allow_unhashed: bool) -> Store:
    """The same, for objects that go into a cluster. Raises RefusedError also if the file is not intact."""
    try:
        with reading(path, reporter) as progress:
            return Store(open_snapshot(path, allow_unhashed=allow_unhashed, progress=progress).keys)
    except SnapshotError as error:
        raise RefusedError(with_advice(error.message, "without another backup, try `snapshot get`")) from error


def wanted_of(store: Store, text: str, namespace: str) -> Wanted:
    """Parse `RESOURCE[/NAME]`. Raises UsageError if the snapshot has no such resource or namespace."""
    if namespace and namespace not in {found for _, found in store.counts}:
        raise UsageError(f"the snapshot has nothing in the namespace {namespace}")
    if not text:
        return Wanted(namespace=namespace)
    word, _, name = text.partition("/")
    return Wanted(resource_named(word, {resource for resource, _ in store.counts}), namespace, name)


def find(store: Store, wanted: Wanted) -> list[Stored]:
    """The objects, in the order of their names. Raises UsageError if there is none."""
    found = sorted(store.find(wanted.resource, wanted.namespace, wanted.name), key=lambda it: it.key)
    if not found:
        what = "/".join(part for part in (wanted.resource, wanted.name) if part) or "object"
        where = f" in the namespace {wanted.namespace}" if wanted.namespace else ""
        raise UsageError(f"the snapshot has no {what}{where}")
    return found


def with_namespace(store: Store, stored: list[Stored], namespace: str) -> list[Stored]:
    """The objects of a namespace with the Namespace itself, in the order in which they can be created."""
    return sorted((*store.find(NAMESPACES, "", namespace), *stored), key=lambda it: place_of(it.key))


def read(stored: list[Stored], *, secrets: bool) -> Iterator[Found]:
    """The objects as the API shows them; without ``secrets``, the values of Secrets are masked."""
    schema = read_schema()
    for it in stored:
        try:
            value, unknown = schema.decode(it.value)
        except ObjectError as error:
            yield Found(it.key, {}, fault=str(error))
            continue
        metadata = {**(value.get("metadata") or {}), "resourceVersion": str(it.revision)}
        value = {**value, "metadata": metadata}
        if not secrets and value.get("kind") == "Secret":
            value, unknown = masked(value), tuple(UnknownField(field.path, (MASKED,)) for field in unknown)
        yield Found(it.key, value, unknown)


def applicable(found: Iterable[Found]) -> Iterator[Found]:
    """The objects that somebody must make again after they were deleted, without what their cluster had added."""
    found = tuple(found)
    services = services_with_selector(it.value for it in found)
    for it in found:
        if it.fault:
            yield it
        elif not (
            is_made_again(it.key.resource, it.value) or are_written_for(it.value, services) or has_ended(it.value)
        ):
            yield Found(it.key, for_apply(it.value), it.unknown)


def compare(before: Store, after: Store) -> tuple[ResourceCost, ...]:
    """What was created, changed and deleted from one snapshot to the other."""
    index = _Contents()
    before.read(index)
    comparison = Comparison(index.keys, after.prefix.decode("utf-8", "replace"), 0, every_name=True)
    after.read(_Against(comparison))
    return comparison.result(0)[1]


def compare_values(
    old: Store, new: Store, rows: Iterable[ResourceCost], *, show_secrets: bool
) -> Iterator[ChangedObject]:
    """The fields that differ in each changed object of ``rows``, the result of ``compare``."""
    keys = [
        ObjectKey(row.resource, row.namespace, name.removeprefix(f"{row.namespace}/") if row.namespace else name)
        for row in rows
        for name in row.changed.names
    ]
    before, after = (_read_all(store, new.prefix, frozenset(keys)) for store in (old, new))
    for key in keys:
        one, other = before[key], after[key]
        names = key._asdict()
        if fault := one.fault or other.fault:
            yield ChangedObject(**names, fault=fault)
        else:
            fields = written_differences(_whole(one), _whole(other), show_secrets=show_secrets)
            yield ChangedObject(**names, fields=fields)


def _whole(found: Found) -> dict[str, Json]:
    return {**found.value, "(unknown)": {it.path: list(it.values) for it in found.unknown}}


def _read_all(store: Store, prefix: bytes, keys: frozenset[ObjectKey]) -> dict[ObjectKey, Found]:
    chosen = _Chosen(prefix, keys)
    store.read(chosen)
    return {it.key: it for it in read(chosen.found, secrets=True)}


class _Chosen:
    """Consumer that copies the objects of these keys."""

    def __init__(self, prefix: bytes, keys: frozenset[ObjectKey]) -> None:
        self._prefix, self._keys = prefix, keys
        self.found: list[Stored] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        key = read_key(self._prefix, user_key)
        if key in self._keys:
            self.found.append(Stored(key, value_of(pair), revision))


class _Contents:
    """Consumer that remembers a checksum of each key's value."""

    def __init__(self) -> None:
        self.keys = KeyIndex()

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self.keys.add(user_key, pair, checksum(pair))


class _Against:
    """Consumer that compares with the remembered checksums."""

    def __init__(self, comparison: Comparison) -> None:
        self._comparison = comparison

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self._comparison.add(user_key, checksum(pair))
