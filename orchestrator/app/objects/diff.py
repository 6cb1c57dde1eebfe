"""The `snapshot diff` command: find the objects that differ between two snapshots, and the fields that changed."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.adapters.objects.at_rest import EncryptionKeys
from orchestrator.app.objects.reading import Json, SnapshotObject, decode_objects, open_object_store
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.cost.comparison import KeyComparison
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.objects.differences import diff_for_display, is_too_deep
from orchestrator.core.report.objects.contents import ChangedObject, SnapshotDiff
from orchestrator.etcd.keyindex import KeyIndex
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, ObjectError
from orchestrator.kubernetes.registry import ObjectKey, parse_key
from orchestrator.kubernetes.store import ObjectStore, StoredObject, checksum


@dataclass(frozen=True, slots=True)
class DiffRequest:
    """Two snapshots to compare. With ``values``, the changed fields of each object are compared too."""

    old: SnapshotRequest
    new: SnapshotRequest
    encryption_config: str | None = None
    values: bool = False
    show_secrets: bool = False


async def diff_snapshots(request: DiffRequest, session: Session) -> SnapshotDiff:
    keys = await KeySource.open(request.encryption_config, session)
    sources = [await load_snapshot(snapshot, session) for snapshot in (request.old, request.new)]
    with interruptible():
        before, after = (open_object_store(source.path, session.reporter) for source in sources)
        diff, needs_key = _compare(before, after, keys.known, request)
    if needs_key and keys.can_ask_masters:
        master_keys = await keys.fetch()
        with interruptible():
            diff, _ = _compare(before, after, master_keys, request)
    return diff


def _compare(
    before: ObjectStore, after: ObjectStore, keys: EncryptionKeys, request: DiffRequest
) -> tuple[SnapshotDiff, bool]:
    """Return the differences, and whether the keys could not decrypt a changed object."""
    rows = compare_objects(before, after, keys)
    compared = rows if request.values else ()
    results = list(compare_fields(before, after, compared, keys, show_secrets=request.show_secrets))
    return SnapshotDiff(rows, tuple(change for change, _ in results)), any(needs_key for _, needs_key in results)


def compare_objects(before: ObjectStore, after: ObjectStore, keys: EncryptionKeys) -> tuple[ResourceCost, ...]:
    """Return the objects that were created, changed or deleted between two snapshots, by resource and namespace."""
    indexer = _ChecksumIndexer(keys)
    before.scan(indexer)
    comparison = KeyComparison(indexer.index, after.prefix.decode("utf-8", "replace"), 0, all_names=True)
    after.scan(_ChecksumComparer(comparison, keys))
    return comparison.result(0)[1]


def compare_fields(
    old: ObjectStore, new: ObjectStore, rows: Iterable[ResourceCost], keys: EncryptionKeys, *, show_secrets: bool
) -> Iterator[tuple[ChangedObject, bool]]:
    """Yield a pair for each changed object in ``rows``.

    The first item is the object with the fields that differ. The second is whether the object was unreadable because
    its encryption key is missing.
    """
    changed = [
        ObjectKey(row.resource, row.namespace, name.removeprefix(f"{row.namespace}/") if row.namespace else name)
        for row in rows
        for name in row.changed.names
    ]
    before, after = (_collect(store, new.prefix, frozenset(changed)) for store in (old, new))
    for key in changed:  # all decoded objects together could take gigabytes
        old_object, new_object = decode_objects([before[key], after[key]], keys, secrets=True)
        key_fields = key._asdict()
        if fault := old_object.fault or new_object.fault:
            yield ChangedObject(**key_fields, fault=fault), (old_object if old_object.fault else new_object).needs_key
        elif is_too_deep(old_object.value) or is_too_deep(new_object.value):
            yield ChangedObject(**key_fields, fault="it is nested too deeply"), False
        else:
            fields = diff_for_display(
                _with_unknown_fields(old_object), _with_unknown_fields(new_object), show_secrets=show_secrets
            )
            yield ChangedObject(**key_fields, fields=fields), False


def _with_unknown_fields(decoded: SnapshotObject) -> dict[str, Json]:
    return {**decoded.value, "(unknown)": {field.path: list(field.values) for field in decoded.unknown}}


def _collect(store: ObjectStore, prefix: bytes, object_keys: frozenset[ObjectKey]) -> dict[ObjectKey, StoredObject]:
    if not object_keys:
        return {}
    collector = _ObjectCollector(prefix, object_keys)
    store.scan(collector)
    return {stored.key: stored for stored in collector.objects}


class _ObjectCollector:
    """A snapshot consumer that collects the objects with the given resource, namespace and name."""

    def __init__(self, prefix: bytes, keys: frozenset[ObjectKey]) -> None:
        self._prefix, self._keys = prefix, keys
        self.objects: list[StoredObject] = []

    def add(self, user_key: bytes, pair: memoryview, revision: int) -> None:
        key = parse_key(self._prefix, user_key)
        if key in self._keys:
            self.objects.append(StoredObject(key, read_value(pair), revision, user_key))


def _checksum(user_key: bytes, pair: memoryview, keys: EncryptionKeys) -> int:
    """Return the checksum of a value, after decrypting the value if possible.

    Each write of an encrypted object yields a different ciphertext, even if the object has not changed.
    """
    value = read_value(pair)
    if keys.keys and value.startswith(ENCRYPTED_PREFIX):
        with suppress(ObjectError):
            value = keys.decrypt(value, user_key)
    return checksum(value)


class _ChecksumIndexer:
    """A snapshot consumer that records a checksum of each key's value."""

    def __init__(self, keys: EncryptionKeys) -> None:
        self.index, self._keys = KeyIndex(), keys

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self.index.add(user_key, pair, _checksum(user_key, pair, self._keys))


class _ChecksumComparer:
    """A snapshot consumer that compares each value's checksum with the recorded one."""

    def __init__(self, comparison: KeyComparison, keys: EncryptionKeys) -> None:
        self._comparison, self._keys = comparison, keys

    def add(self, user_key: bytes, pair: memoryview, _revision: int) -> None:
        self._comparison.add(user_key, _checksum(user_key, pair, self._keys))
