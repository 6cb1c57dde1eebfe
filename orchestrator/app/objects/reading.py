"""The `snapshot ls` and `snapshot get` commands: read a snapshot's Kubernetes objects without etcd or a cluster."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.adapters.objects.at_rest import NO_KEYS, DecryptionError, Keys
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
    """A Kubernetes object that was decoded from a snapshot.

    Attributes:
        unknown: The fields that could not be decoded because they come from a newer Kubernetes.
        fault: The reason why the object could not be decoded at all. If it is set, ``value`` is empty.
    """

    key: ObjectKey
    value: dict[str, Json]
    unknown: tuple[UnknownField, ...] = ()
    fault: str = ""
    needs_key: bool = False


def open_store(path: Path, reporter: Reporter) -> Store:
    """Open a snapshot's objects for reading, showing progress. Damaged pages are skipped with a warning.

    Raises UsageError, or RefusedError if the file cannot be read.
    """
    damaged: list[str] = []
    with reading(path, reporter) as progress:
        store = Store(open_keys(path, progress, damaged))
    if damaged:
        with reporter.suspended():
            print(
                f"warning: {pluralize(len(damaged), 'damaged page')} skipped ({damaged[0]}): objects may be missing, "
                "be shown in an older version, or be shown although they were deleted",
                file=sys.stderr,
            )
    return store


def open_intact_store(path: Path, reporter: Reporter, *, allow_unhashed: bool) -> Store:
    """Open a snapshot whose objects will be written to a cluster.

    Unlike ``open_object_store``, this raises RefusedError if the file is damaged in any way.
    """
    try:
        with reading(path, reporter) as progress:
            return Store(open_snapshot(path, allow_unhashed=allow_unhashed, progress=progress).keys)
    except SnapshotError as error:
        raise RefusedError(with_advice(error.message, "without another backup, try `snapshot get`")) from error


def queries(store: Store, text: str, namespaces: Sequence[str], keys: Keys = NO_KEYS) -> list[Query]:
    """Turn `RESOURCE[/NAME]` into one query for each namespace.

    Raises UsageError if the snapshot has no such resource or namespace.
    """
    if absent := sorted({*namespaces} - {"", *(namespace for _, namespace in store.counts)}):
        raise UsageError(f"the snapshot has nothing in the namespace {absent[0]}")
    word, _, name = text.partition("/")
    resource = _resolve_resource(store, word, keys) if text else ""
    if resource and not any(namespace for stored_resource, namespace in store.counts if stored_resource == resource):
        namespaces = ()  # as in kubectl, -n does not apply to a cluster-wide resource
    return [Query(resource, namespace, name) for namespace in namespaces or ("",)]


def _resolve_resource(store: Store, word: str, keys: Keys) -> str:
    resources = {resource for resource, _ in store.counts}
    try:
        return resource_named(word, resources)
    except UsageError:
        definitions = read(list(store.find(Query(DEFINITIONS))), keys, secrets=False)
        if resource_name := custom_resource_named(
            word, (definition.value for definition in definitions if not definition.fault)
        ):
            return resource_name
        raise


def find(store: Store, *query_groups: Sequence[Query]) -> list[Stored]:
    """Return the objects that match any query, sorted by key. Raises UsageError if a group of queries matches none."""
    matches = sorted(store.find(*(query for group in query_groups for query in group)), key=lambda stored: stored.key)
    for group in query_groups:
        if not any(query.matches(stored.key) for stored in matches for query in group):
            description = "/".join(part for part in (group[0].resource, group[0].name) if part) or "object"
            namespaces = " or ".join(query.namespace for query in group)
            raise UsageError(
                f"the snapshot has no {description}{f' in the namespace {namespaces}' if namespaces else ''}"
            )
    return matches


def with_namespace(store: Store, stored: list[Stored], namespace: str) -> list[Stored]:
    """Add the Namespace object to the objects of a namespace, and sort them into the order of creation."""
    return sorted((*store.find(Query(NAMESPACES, "", namespace)), *stored), key=lambda entry: place_of(entry.key))


def read(stored: list[Stored], keys: Keys, *, secrets: bool) -> Iterator[Found]:
    """Decrypt and decode objects into the form in which the API serves them.

    Unless ``secrets`` is true, the values of Secrets are masked.
    """
    schema = read_schema()
    for entry in stored:
        try:
            value, unknown = schema.decode(keys.decrypt(entry.value, entry.etcd_key))
        except ObjectError as error:
            yield Found(entry.key, {}, fault=str(error), needs_key=isinstance(error, DecryptionError))
            continue
        metadata = {**(value.get("metadata") or {}), "resourceVersion": str(entry.revision)}
        value = {**value, "metadata": metadata}
        if not secrets and value.get("kind") == "Secret":
            value, unknown = masked(value), tuple(UnknownField(field.path, (MASKED,)) for field in unknown)
        yield Found(entry.key, value, unknown)


def applicable(objects: Iterable[Found], *, is_named: bool) -> Iterator[Found]:
    """Yield the objects in a form for `kubectl apply`, without the fields that the cluster has added.

    Objects that the cluster would recreate by itself are skipped, unless the operator requested them by name.
    """
    objects = tuple(objects)
    skips = {} if is_named else skipped({decoded.key: decoded.value for decoded in objects if not decoded.fault})
    for decoded in objects:
        if decoded.fault:
            yield decoded
        elif decoded.key not in skips:
            yield Found(decoded.key, for_apply(decoded.value), decoded.unknown)
