"""Read a snapshot's Kubernetes objects without etcd or a cluster."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.adapters.objects.at_rest import NO_KEYS, DecryptionError, EncryptionKeys
from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.adapters.screen.layout import print_warning
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.stores.snapshot_file import index_keys, open_snapshot
from orchestrator.app.session.local_snapshot import reading_progress
from orchestrator.core.objects.recovery import CRDS, NAMESPACES, ObjectsByKey, creation_sort_key
from orchestrator.core.objects.resource_names import resolve_kinds
from orchestrator.core.objects.sanitize import MASKED_VALUE, manifest_for_apply, mask_secret
from orchestrator.core.objects.schedulers import controller_key, was_parked, with_own_scheduler
from orchestrator.core.objects.skip_rules import objects_to_skip
from orchestrator.core.text import pluralize, with_advice
from orchestrator.errors import RefusedError, UsageError
from orchestrator.etcd.snapshot import SnapshotError
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.schema import UnknownField
from orchestrator.kubernetes.store import ObjectQuery, ObjectStore, StoredObject
from orchestrator.ports import Reporter

Json = Any


@dataclass(frozen=True, slots=True)
class SnapshotObject:
    """A Kubernetes object that was decoded from a snapshot.

    Attributes:
        key: The object's resource, namespace and name.
        value: The object's content, as the API server would return it.
        unknown: The fields that could not be decoded because they come from a newer Kubernetes.
        fault: The reason why the object could not be decoded at all. If there is a fault, ``value`` is empty.
        needs_key: Whether another local encryption key could decrypt the object. With KMS, none can.
    """

    key: ObjectKey
    value: dict[str, Json]
    unknown: tuple[UnknownField, ...] = ()
    fault: str = ""
    needs_key: bool = False


def open_object_store(path: Path, reporter: Reporter) -> ObjectStore:
    """Open a snapshot's objects for reading, showing progress. Damaged pages are skipped with a warning.

    Raises UsageError, or RefusedError if the file cannot be read.
    """
    damaged: list[str] = []
    with reading_progress(path, reporter) as progress:
        store = ObjectStore(index_keys(path, progress, damaged))
    if damaged:
        with reporter.suspended():
            print_warning(
                stderr_console(),
                f"{pluralize(len(damaged), 'damaged page')} skipped ({damaged[0]}): objects may be missing, "
                "be shown in an older version, or be shown although they were deleted",
            )
    return store


def open_intact_store(path: Path, reporter: Reporter, *, allow_unhashed: bool) -> ObjectStore:
    """Open a snapshot whose objects will be written to a cluster.

    Unlike ``open_object_store``, this raises RefusedError if the file is damaged in any way.
    """
    try:
        with reading_progress(path, reporter) as progress:
            return ObjectStore(open_snapshot(path, allow_unhashed=allow_unhashed, progress=progress).keys)
    except SnapshotError as error:
        raise RefusedError(with_advice(error.message, "without another backup, try `snapshot get`")) from error


def open_checked_store(path: Path, reporter: Reporter) -> tuple[ObjectStore, str | None]:
    """Verify a snapshot, and return its readable objects with the damage that was found, if any."""
    try:
        with reading_progress(path, reporter) as progress:
            return ObjectStore(open_snapshot(path, allow_unhashed=True, progress=progress).keys), None
    except SnapshotError as error:
        return open_object_store(path, reporter), error.reason


def build_queries(
    store: ObjectStore, text: str, namespaces: Sequence[str], keys: EncryptionKeys = NO_KEYS
) -> list[ObjectQuery]:
    """Turn `RESOURCE[/NAME]` into one query for each resource and namespace.

    Raises UsageError if the snapshot has no such namespace, or no kind has that name.
    """
    if absent := sorted({*namespaces} - {"", *(namespace for _, namespace in store.counts)}):
        raise UsageError(f"the snapshot does not have any objects in the namespace {absent[0]}")
    word, _, name = text.partition("/")
    seen = {resource for resource, _ in store.counts}
    queries = []
    for resource in resolve_kinds(word, seen, lambda: read_definitions(store, keys)) if text else ("",):
        # As in kubectl, -n does not apply to a cluster-wide resource.
        is_cluster_wide = (resource, "") in store.counts
        scopes = ("",) if is_cluster_wide or not namespaces else namespaces
        queries += [ObjectQuery(resource, namespace, name) for namespace in scopes]
    return queries


def read_definitions(store: ObjectStore, keys: EncryptionKeys) -> list[dict[str, Json]]:
    """Return the CustomResourceDefinitions that can be read."""
    decoded = decode_objects(list(store.find(ObjectQuery(CRDS))), keys, secrets=False)
    return [definition.value for definition in decoded if not definition.fault]


def find_objects(store: ObjectStore, *query_groups: Sequence[ObjectQuery]) -> list[StoredObject]:
    """Return the objects that match any query, sorted by key.

    Raises UsageError if any group of queries matches no object.
    """
    queries = [*group for group in query_groups]
    matches = sorted(store.find(*queries), key=lambda stored: stored.key)
    for group in query_groups:
        if not any(query.matches(stored.key) for stored in matches for query in group):
            resources = " or ".join(dict.fromkeys(query.resource for query in group))
            description = "/".join(filter(None, (resources, group[0].name))) or "object"
            namespaces = " or ".join(dict.fromkeys(query.namespace for query in group if query.namespace))
            raise UsageError(
                f"the snapshot has no {description}{f' in the namespace {namespaces}' if namespaces else ''}"
            )
    return matches


def with_namespace_object(store: ObjectStore, stored: list[StoredObject], namespace: str) -> list[StoredObject]:
    """Return the objects of a namespace and the Namespace object itself, in the order in which to create them."""
    return sorted(
        (*store.find(ObjectQuery(NAMESPACES, "", namespace)), *stored), key=lambda entry: creation_sort_key(entry.key)
    )


def decode_objects(stored: list[StoredObject], keys: EncryptionKeys, *, secrets: bool) -> Iterator[SnapshotObject]:
    """Decrypt and decode objects into the form in which the API serves them.

    Unless ``secrets`` is true, the values of Secrets are masked.
    """
    schema = read_schema()
    for entry in stored:
        if not entry.value:  # see `core.changes.reconstruction`
            yield SnapshotObject(
                entry.key, {}, fault="its earlier value is unknown: use a backup from before the change"
            )
            continue
        try:
            value, unknown = schema.decode(keys.decrypt(entry.value, entry.etcd_key))
        except ObjectError as error:
            yield SnapshotObject(entry.key, {}, fault=str(error), needs_key=isinstance(error, DecryptionError))
            continue
        metadata = {**(value.get("metadata") or {}), "resourceVersion": str(entry.revision)}
        value = {**value, "metadata": metadata}
        if not secrets and value.get("kind") == "Secret":
            value, unknown = mask_secret(value), tuple(UnknownField(field.path, (MASKED_VALUE,)) for field in unknown)
        yield SnapshotObject(entry.key, value, unknown)


def restore_schedulers(values: ObjectsByKey, store: ObjectStore, keys: EncryptionKeys) -> ObjectsByKey:
    """Return the objects, with each parked pod's original scheduler if the snapshot reveals it."""
    pods = {key: value for key, value in values.items() if was_parked(value)}
    if not pods:
        return values
    owners = {key: controller_key(pod, key.namespace) for key, pod in pods.items()}
    queries = {ObjectQuery(*owner) for owner in owners.values() if owner}
    decoded = decode_objects(list(store.find(*queries)), keys, secrets=False)
    controllers = {controller.key: controller.value for controller in decoded if not controller.fault}
    restored = dict(values)
    for key, owner in owners.items():
        controller = controllers.get(owner) if owner else None
        restored[key] = with_own_scheduler(pods[key], controller)
    return restored


def prepare_for_apply(
    objects: Iterable[SnapshotObject], store: ObjectStore, keys: EncryptionKeys, *, is_named: bool
) -> Iterator[SnapshotObject]:
    """Yield the objects in a form for `kubectl apply`, without the fields that the cluster has added.

    Objects that the cluster would recreate by itself are skipped, unless ``is_named`` says that the operator requested
    them by name.
    """
    objects = tuple(objects)
    readable = {decoded.key: decoded.value for decoded in objects if not decoded.fault}
    skips = {} if is_named else objects_to_skip(readable)
    values = restore_schedulers(readable, store, keys)
    for decoded in objects:
        if decoded.fault:
            yield decoded
        elif decoded.key not in skips:
            yield SnapshotObject(decoded.key, manifest_for_apply(values[decoded.key]), decoded.unknown)
