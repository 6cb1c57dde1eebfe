"""The objects of a snapshot that a recovery is about."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from orchestrator.adapters.objects.at_rest import NO_KEYS, Keys
from orchestrator.app.objects import reading
from orchestrator.core.objects.blockers import refuse_deletion
from orchestrator.core.objects.dependencies import CLUSTER_WIDE
from orchestrator.core.objects.recovery import DEFINITIONS, NAMESPACES, VOLUMES, Item, RecoveryAction, Values
from orchestrator.core.objects.selector import parse_selector
from orchestrator.errors import UsageError
from orchestrator.kubernetes.api_groups import NOT_SERVED, served_as
from orchestrator.kubernetes.fields import encryption_of
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.store import Query, Store, Stored

_SUPPORTING = (NAMESPACES, DEFINITIONS, VOLUMES, *CLUSTER_WIDE)


@dataclass(frozen=True, slots=True)
class Wanted:
    """Which objects are meant, and what may happen to those that exist."""

    what: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    labels: str = ""
    replaces: bool = False
    empty_volumes: bool = False
    overrides: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Selection:
    """The readable objects that are meant, those of them that are asked for by name, and the unreadable ones."""

    values: Values
    named: frozenset[ObjectKey]
    unreadable: tuple[Item, ...]


@dataclass(slots=True)
class Source:
    """A snapshot. Keys are fetched only when an encrypted object is read."""

    store: Store
    fetch_keys: Callable[[], Awaitable[Keys]]
    unknown: dict[ObjectKey, tuple[str, ...]] = field(default_factory=dict)
    encrypted: set[ObjectKey] = field(default_factory=set)
    _keys: Keys | None = None
    _supporting: dict[ObjectKey, Stored] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._supporting = {it.key: it for it in self.store.find(*map(Query, _SUPPORTING))}

    async def supporting(self, keys: Iterable[ObjectKey]) -> dict[ObjectKey, dict[str, Any]]:
        """Return those of these namespaces, definitions, volumes, classes and cluster roles that can be read."""
        found = await self._read([self._supporting[key] for key in keys if key in self._supporting])
        return {it.key: it.value for it in found if not it.fault}

    async def all_of(self, resource: str) -> Values:
        """Return all readable objects of a supporting resource."""
        return await self.supporting(key for key in self._supporting if key.resource == resource)

    async def select(self, wanted: Wanted) -> Selection:
        """Raises UsageError if something that is asked for is not there, RefusedError if it was being deleted."""
        matches = parse_selector(wanted.labels)
        namespaces = await self.supporting(ObjectKey(NAMESPACES, "", name) for name in wanted.namespaces)
        refuse_deletion(namespaces, wanted.overrides)
        definitions = [it for key, it in self._supporting.items() if key.resource == DEFINITIONS]
        keys = await self._keys_for(definitions)
        asked = [reading.queries(self.store, word, wanted.namespaces, keys) for word in wanted.what or ("",)]
        queries = [query for of_word in asked for query in of_word]
        resources = {query.resource for query in queries}
        values, unreadable = dict[ObjectKey, dict[str, Any]](), list[Item]()
        for it in await self._read(reading.find(self.store, *asked)):
            is_meant = it.fault or matches(it.value["metadata"].get("labels") or {})
            if not is_meant or it.key.resource in NOT_SERVED - resources:
                continue
            if it.fault or not served_as(it.key.resource):
                unreadable.append(Item(it.key, RecoveryAction.UNREADABLE, it.fault or "no known API serves it"))
            else:
                values[it.key] = it.value
        if not values and not unreadable:
            raise UsageError(f"the snapshot has no such object with the labels {wanted.labels}")
        named = frozenset(key for key in values if any(query.name and query.matches(key) for query in queries))
        return Selection(values, named, tuple(unreadable))

    async def _keys_for(self, stored: list[Stored]) -> Keys:
        encrypted = {it.key for it in stored if encryption_of(it.value)}
        self.encrypted |= encrypted
        if encrypted and self._keys is None:
            self._keys = await self.fetch_keys()
        return self._keys or NO_KEYS

    async def _read(self, stored: list[Stored]) -> list[reading.Found]:
        """Decode objects, and remember their unknown fields. A status is not recovered anyway."""
        found = list(reading.read(stored, await self._keys_for(stored), secrets=True))
        for it in found:
            if paths := tuple(path for path, _ in it.unknown if not path.startswith("status.")):
                self.unknown[it.key] = paths
        return found
