"""`snapshot ls` and `get`: the Kubernetes objects of a snapshot, without etcd and without a cluster."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.adapters.objects.at_rest import NO_KEYS, Keys
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.stores.snapshot_file import open_keys, open_snapshot
from orchestrator.app.session.local_snapshot import reading
from orchestrator.core.objects.authored import MASKED, for_apply, masked
from orchestrator.core.objects.names import custom_resource_named, resource_named
from orchestrator.core.objects.recovery import DEFINITIONS, NAMESPACES, place_of
from orchestrator.core.objects.selection import skipped
from orchestrator.core.text import pluralize, with_advice
from orchestrator.errors import RefusedError, UsageError
from orchestrator.etcd.snapshot import SnapshotError
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.schema import UnknownField
from orchestrator.kubernetes.store import Query, Store, Stored
from orchestrator.ports import Reporter

Json = Any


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
    damaged: list[str] = []
    with reading(path, reporter) as progress:
        store = Store(open_keys(path, progress, damaged))
    if damaged:
        with reporter.suspended():
            print(
                f"warning: {pluralize(len(damaged), 'damaged page')} skipped ({damaged[0]}): objects may be missing, be "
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


def queries(store: Store, text: str, namespaces: Sequence[str], keys: Keys = NO_KEYS) -> list[Query]:
    """Parse `RESOURCE[/NAME]`, for each namespace. Raises UsageError if the snapshot has no such resource or
    namespace."""
    if absent := sorted({*namespaces} - {"", *(found for _, found in store.counts)}):
        raise UsageError(f"the snapshot has nothing in the namespace {absent[0]}")
    word, _, name = text.partition("/")
    resource = _resource(store, word, keys) if text else ""
    if resource and not any(namespace for found, namespace in store.counts if found == resource):
        namespaces = ()  # as in kubectl, -n does not apply to a cluster-wide resource
    return [Query(resource, namespace, name) for namespace in namespaces or ("",)]


def _resource(store: Store, word: str, keys: Keys) -> str:
    known = {resource for resource, _ in store.counts}
    try:
        return resource_named(word, known)
    except UsageError:
        definitions = read(list(store.find(Query(DEFINITIONS))), keys, secrets=False)
        if found := custom_resource_named(word, (it.value for it in definitions if not it.fault)):
            return found
        raise


def find(store: Store, *asked: Sequence[Query]) -> list[Stored]:
    """Return the objects in the order of their names. Raises UsageError if a group of queries matches none."""
    found = sorted(store.find(*(query for group in asked for query in group)), key=lambda it: it.key)
    for group in asked:
        if not any(query.matches(it.key) for it in found for query in group):
            what = "/".join(part for part in (group[0].resource, group[0].name) if part) or "object"
            where = " or ".join(query.namespace for query in group)
            raise UsageError(f"the snapshot has no {what}{f' in the namespace {where}' if where else ''}")
    return found


def with_namespace(store: Store, stored: list[Stored], namespace: str) -> list[Stored]:
    """The objects of a namespace with the Namespace itself, in the order in which they can be created."""
    return sorted((*store.find(Query(NAMESPACES, "", namespace)), *stored), key=lambda it: place_of(it.key))


def read(stored: list[Stored], keys: Keys, *, secrets: bool) -> Iterator[Found]:
    """The objects as the API shows them; without ``secrets``, the values of Secrets are masked."""
    schema = read_schema()
    for it in stored:
        try:
            value, unknown = schema.decode(keys.decrypt(it.value, it.etcd_key))
        except ObjectError as error:
            yield Found(it.key, {}, fault=str(error))
            continue
        metadata = {**(value.get("metadata") or {}), "resourceVersion": str(it.revision)}
        value = {**value, "metadata": metadata}
        if not secrets and value.get("kind") == "Secret":
            value, unknown = masked(value), tuple(UnknownField(field.path, (MASKED,)) for field in unknown)
        yield Found(it.key, value, unknown)


def applicable(found: Iterable[Found], *, is_named: bool) -> Iterator[Found]:
    """Yield the objects that nothing recreates, or all that are asked for by name, as their author wrote them."""
    found = tuple(found)
    skips = {} if is_named else skipped({it.key: it.value for it in found if not it.fault})
    for it in found:
        if it.fault:
            yield it
        elif it.key not in skips:
            yield Found(it.key, for_apply(it.value), it.unknown)
