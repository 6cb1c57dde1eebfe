"""`snapshot ls` and `get`: the Kubernetes objects of a snapshot, without etcd and without a cluster."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.adapters.kubernetes_schema import read_schema
from orchestrator.adapters.snapshot_file import open_keys, open_snapshot
from orchestrator.app.located import reading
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
from orchestrator.core.text import count, with_advice
from orchestrator.errors import RefusedError, UsageError
from orchestrator.etcd.objects import ObjectError
from orchestrator.etcd.registry import ObjectKey
from orchestrator.etcd.schema import UnknownField
from orchestrator.etcd.snapshot import SnapshotError
from orchestrator.etcd.store import Store, Stored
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
    skipped: list[str] = []
    with reading(path, reporter) as progress:
        store = Store(open_keys(path, progress, skipped))
    if skipped:
        with reporter.aside():
            print(
                f"warning: {count(len(skipped), 'damaged page')} skipped ({skipped[0]}): objects may be missing, be "
                "shown in an older version, or be shown although they were deleted",
                file=sys.stderr,
            )
    return store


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
