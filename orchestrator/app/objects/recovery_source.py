"""Select and decode the objects that the `recover` command needs from a snapshot."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from orchestrator.adapters.objects.at_rest import NO_KEYS, EncryptionKeys
from orchestrator.app.objects import reading
from orchestrator.core.model.check_name import Check
from orchestrator.core.objects.blockers import check_not_being_deleted
from orchestrator.core.objects.dependencies import DEPENDENCY_RESOURCES
from orchestrator.core.objects.recovery import CRDS, NAMESPACES, VOLUMES, ObjectsByKey, RecoveryAction, RecoveryItem
from orchestrator.core.objects.resource_names import parse_selector
from orchestrator.core.objects.revert import ObjectToRevert
from orchestrator.errors import RefusedError, UsageError, suggest_retry
from orchestrator.kubernetes.fields import encryption_key_name
from orchestrator.kubernetes.registry import NOT_SERVED, ObjectKey, api_resource
from orchestrator.kubernetes.store import ObjectQuery, ObjectStore, StoredObject

_SUPPORTING_RESOURCES = (NAMESPACES, CRDS, VOLUMES, *DEPENDENCY_RESOURCES)
SUPPORTING_DIRECTORIES = tuple(
    b"apiextensions.k8s.io/customresourcedefinitions/" if resource == CRDS else f"{resource}/".encode()
    for resource in _SUPPORTING_RESOURCES
)
"""The directories of these resources in etcd, below the prefix."""


@dataclass(frozen=True, slots=True)
class RecoveryRequest:
    """The objects that the operator wants to recover, and the options of the recovery.

    Attributes:
        resources: The `RESOURCE[/NAME]` arguments. If there are none, all resources are selected.
        labels: A label selector.
        replaces: Whether a live object is replaced if it differs from the object in the snapshot.
        empty_volumes: Whether a PersistentVolumeClaim may get a new, empty volume if its old volume is gone.
        keeps_immutable: Whether a replacement may skip immutable fields.
        overrides: The names of the checks to override.
        undo: For `--undo`, the objects to revert. ``resources`` and ``namespaces`` have already narrowed them.
    """

    resources: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    labels: str = ""
    replaces: bool = False
    empty_volumes: bool = False
    keeps_immutable: bool = False
    overrides: tuple[str, ...] = ()
    undo: Mapping[ObjectKey, ObjectToRevert] | None = None


@dataclass(frozen=True, slots=True)
class Selection:
    """The objects of a snapshot that match a request.

    Attributes:
        values: The matching objects that could be decoded.
        named: The keys of the objects that the operator requested by name.
        unreadable: The matching objects that could not be decoded, or that no known API serves.
    """

    values: ObjectsByKey
    named: frozenset[ObjectKey]
    unreadable: tuple[RecoveryItem, ...]


@dataclass(slots=True)
class RecoverySource:
    """The snapshot from which objects are recovered.

    Attributes:
        fetch_keys: A function that fetches the encryption keys. It is called only when an encrypted object is read.
        unknown_fields: For each object read so far, the paths of the fields that could not be decoded.
        encrypted: Those of the objects read so far that were encrypted at rest.
    """

    store: ObjectStore
    fetch_keys: Callable[[], Awaitable[EncryptionKeys]]
    unknown_fields: dict[ObjectKey, tuple[str, ...]] = field(default_factory=dict)
    encrypted: set[ObjectKey] = field(default_factory=set)
    _keys: EncryptionKeys | None = None
    _supporting: dict[ObjectKey, StoredObject] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._supporting = {stored.key: stored for stored in self.store.find(*map(ObjectQuery, _SUPPORTING_RESOURCES))}

    async def read_supporting(self, keys: Iterable[ObjectKey]) -> dict[ObjectKey, dict[str, Any]]:
        """Decode the given supporting objects, leaving out those that are absent or unreadable.

        A supporting object is one that other objects depend on: a namespace, a custom resource definition, a volume, a
        class such as a StorageClass, or a cluster role.
        """
        objects = await self._decode([self._supporting[key] for key in keys if key in self._supporting])
        return {decoded.key: decoded.value for decoded in objects if not decoded.fault}

    async def read_all_supporting(self, resource: str) -> ObjectsByKey:
        """Return all readable supporting objects of one resource type."""
        return await self.read_supporting(key for key in self._supporting if key.resource == resource)

    async def read(self, queries: Iterable[ObjectQuery]) -> ObjectsByKey:
        """Return any objects of the snapshot. An unreadable one is empty."""
        wanted = list(queries)
        objects = await self._decode(list(self.store.find(*wanted))) if wanted else []
        return {decoded.key: {"metadata": {}} if decoded.fault else decoded.value for decoded in objects}

    async def select(self, request: RecoveryRequest) -> Selection:
        """Return the objects that match a request.

        Raises UsageError if the snapshot lacks a requested object, and RefusedError if a requested namespace was being
        deleted when the snapshot was taken.
        """
        matches = parse_selector(request.labels)
        namespaces = await self.read_supporting(ObjectKey(NAMESPACES, "", name) for name in request.namespaces)
        check_not_being_deleted(namespaces, request.overrides)
        definitions = [stored for key, stored in self._supporting.items() if key.resource == CRDS]
        keys = await self._keys_for(definitions)
        if request.undo is None:
            words = request.resources or ("",)
            groups = [reading.build_queries(self.store, word, request.namespaces, keys) for word in words]
            queries = [*group for group in groups]
            found = reading.find_objects(self.store, *groups)
        else:
            directories = {ObjectQuery(key.resource, key.namespace) for key in request.undo}
            found = [entry for entry in self.store.find(*directories) if entry.key in request.undo]
            found.sort(key=lambda entry: entry.key)
            # A changed object counts as named: only this recovery would revert it.
            names = {word.partition("/")[2] for word in request.resources}
            queries = [ObjectQuery(*key) for key in request.undo if key.name in names]
            queries += [ObjectQuery(*key) for key, target in request.undo.items() if not target.was_deleted]
        resources = {query.resource for query in queries}
        exact = set(queries)
        values: dict[ObjectKey, dict[str, Any]] = {}
        unreadable: list[RecoveryItem] = []
        for decoded in await self._decode(found):
            is_selected = decoded.fault or matches(decoded.value["metadata"].get("labels") or {})
            if not is_selected or decoded.key.resource in NOT_SERVED - resources:
                continue
            if decoded.needs_key and self._keys and self._keys.are_withheld:
                raise RefusedError(decoded.fault, suggest_retry(override=[Check.SUDO_LOG]))
            if decoded.fault or not api_resource(decoded.key.resource):
                unreadable.append(
                    RecoveryItem(decoded.key, RecoveryAction.UNREADABLE, decoded.fault or "no known API serves it")
                )
            else:
                values[decoded.key] = decoded.value
        must_match = request.undo is None or request.labels
        if must_match and not values and not unreadable:
            raise UsageError(f"the snapshot has no such object with the labels {request.labels}")
        named = frozenset(key for key in values if {ObjectQuery(*key), ObjectQuery(key.resource, "", key.name)} & exact)
        return Selection(values, named, tuple(unreadable))

    def restore_schedulers(self, values: ObjectsByKey) -> ObjectsByKey:
        return reading.restore_schedulers(values, self.store, self._keys or NO_KEYS)

    async def _keys_for(self, stored: list[StoredObject]) -> EncryptionKeys:
        """Return the encryption keys, fetching them on first need, and record which of the objects are encrypted."""
        encrypted = {entry.key for entry in stored if encryption_key_name(entry.value)}
        self.encrypted |= encrypted
        if encrypted and self._keys is None:
            self._keys = await self.fetch_keys()
        return self._keys or NO_KEYS

    async def _decode(self, stored: list[StoredObject]) -> list[reading.SnapshotObject]:
        """Decode objects and record their unknown fields. Fields in `status` are ignored: it is never recovered."""
        objects = list(reading.decode_objects(stored, await self._keys_for(stored), secrets=True))
        for decoded in objects:
            paths = tuple(path for path, _ in decoded.unknown if not path.startswith("status."))
            if paths:
                self.unknown_fields[decoded.key] = paths
        return objects
