"""`recover`: objects out of a snapshot back into a live cluster, through its API server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

from orchestrator.app import objects
from orchestrator.core.hosts.api_calls import Answer, Request
from orchestrator.core.snapshots.objects import are_written_for, has_ended, is_made_again, services_with_selector
from orchestrator.core.snapshots.recovery import (
    BEING_DELETED,
    DEFINITIONS,
    NAMESPACES,
    VOLUMES,
    WRITTEN,
    Fate,
    Item,
    Recovery,
    ask_for,
    decide,
    in_order,
    is_early,
    is_taken,
    parents,
    reconnect,
    refusal,
    volume_of,
    write,
)
from orchestrator.core.snapshots.selector import parse_selector
from orchestrator.core.snapshots.served_versions import definition_v1, group_of, in_served_version
from orchestrator.core.text import count, few, one_per_line
from orchestrator.core.timeouts import EARLY_POLL_S, EARLY_S
from orchestrator.errors import HaltedError, OrchestratorError, RefusedError, UsageError, again
from orchestrator.etcd.api_groups import NOT_SERVED, served_as
from orchestrator.etcd.registry import ObjectKey
from orchestrator.etcd.store import Store, Stored
from orchestrator.ports import ApiServer, Clock, Reporter

Values = dict[ObjectKey, Mapping[str, Any]]
GONE = Answer(404)
_STAND_IN = "default"
"""The namespace in which the API server rehearses objects whose own namespace does not exist yet."""
_STEP = 20


@dataclass(frozen=True, slots=True)
class Wanted:
    """Which objects are meant, and what may happen to those that exist."""

    what: str = ""
    namespace: str = ""
    labels: str = ""
    replaces: bool = False
    empty_volumes: bool = False
    allow_unhashed: bool = False


async def plan_recovery(api: ApiServer, snapshot: Path, wanted: Wanted, reporter: Reporter) -> Recovery:
    """Compare the objects with the live ones, and have the API server rehearse each write. Changes nothing.

    Raises UsageError if the snapshot has no such object, RefusedError if it is not intact or a namespace is being
    deleted.
    """
    store = objects.open_intact_store(snapshot, reporter, allow_unhashed=wanted.allow_unhashed)
    planning = _Planning(api, store, wanted, reporter)
    chosen, others = planning.choose()
    reporter.note(f"asking the API server about {count(len(chosen), 'object')}")
    first = await planning.first(chosen)
    missing = {it.key.name for it in first if it.key.resource == NAMESPACES}
    items = await planning.compare(chosen, missing)
    items = [*first, *await planning.with_volumes(items)]
    ordered = in_order((*items, *others))
    whole = (it.key for it in ordered if it.fate in (Fate.CREATE, Fate.REPLACE))
    unknown = {key: paths for key in whole if (paths := planning.unknown.get(key))}
    return Recovery(ordered, await _rehearse(api, ordered, missing), unknown)


@dataclass(slots=True)
class _Planning:
    api: ApiServer
    store: Store
    wanted: Wanted
    reporter: Reporter
    unknown: dict[ObjectKey, tuple[str, ...]] = field(default_factory=dict)

    def choose(self) -> tuple[Values, list[Item]]:
        """The objects to bring back, and those that are not: the cluster makes them again, or nobody can read them."""
        chosen, others = Values(), list[Item]()
        matches = parse_selector(self.wanted.labels)
        asked = objects.wanted_of(self.store, self.wanted.what, self.wanted.namespace)
        for it in self._read(objects.find(self.store, asked)):
            is_meant = it.fault or matches((it.value.get("metadata") or {}).get("labels") or {})
            if not is_meant or (it.key.resource in NOT_SERVED and not asked.resource):
                continue
            if it.fault or not served_as(it.key.resource):
                others.append(Item(it.key, Fate.UNREADABLE, it.fault or "no known API serves it"))
            else:
                chosen[it.key] = it.value
        if asked.resource == NAMESPACES and asked.name:
            self.reporter.note(f"this is the Namespace alone: `-n {asked.name}` brings back what is in it")
        if not chosen and not others:
            raise UsageError(f"the snapshot has no such object with the labels {self.wanted.labels}")
        services = services_with_selector(chosen.values())
        for key, value in tuple(chosen.items()):
            if is_made_again(key.resource, value) or are_written_for(value, services):
                others.append(Item(key, Fate.MADE_AGAIN))
            elif has_ended(value):
                others.append(Item(key, Fate.ENDED))
            else:
                continue
            del chosen[key]
        return chosen, others

    async def first(self, chosen: Values) -> list[Item]:
        """The namespaces and definitions that these objects need and that are missing in the cluster."""
        keys = parents(chosen) - chosen.keys()
        needed = {key: value for key, value in self._stored(NAMESPACES, DEFINITIONS).items() if key in keys}
        found = await self.compare(needed, set())
        if deleted := [it.key.name for it in found if it.why == BEING_DELETED]:
            raise RefusedError(f"still being deleted: {', '.join(deleted)}; wait until it is gone", again())
        return [it for it in found if it.fate is Fate.CREATE]

    async def compare(self, chosen: Values, missing: set[str]) -> list[Item]:
        """The fate of each object. Nothing can be in ``missing`` namespaces."""
        chosen = await self._served(chosen)
        asked = [key for key in chosen if key.namespace not in missing]
        answers = await self.api.ask([ask_for(key, chosen[key]["apiVersion"]) for key in asked])
        live = dict(zip(asked, answers, strict=True))
        replaces = self.wanted.replaces
        return [decide(key, value, live.get(key, GONE), replaces=replaces) for key, value in chosen.items()]

    async def _served(self, values: Values) -> Values:
        """The same objects, each in a version that the API server serves."""
        values = {key: definition_v1(it) for key, it in values.items()}
        groups = sorted({group_of(it) for it in values.values()} - {""})
        answers = await self.api.ask([Request("GET", f"/apis/{quote(group)}") for group in groups])
        known = dict(zip(groups, answers, strict=True))
        return {key: in_served_version(it, known.get(group_of(it))) for key, it in values.items()}

    async def with_volumes(self, items: list[Item]) -> list[Item]:
        """The same items, and what must be done with volumes so that new claims get their data back."""
        names = [name for it in items if (name := volume_of(it))]
        if not names:
            return items
        keys = [ObjectKey(VOLUMES, "", name) for name in names]
        live = dict(zip(names, await self.api.ask([ask_for(key, "v1") for key in keys]), strict=True))
        stored = self._stored(VOLUMES)
        found: list[Item] = []
        for it, name in ((it, volume_of(it)) for it in items):
            empty = self.wanted.empty_volumes
            value = stored.get(ObjectKey(VOLUMES, "", name))
            found += reconnect(it, live[name], value, empty=empty) if name else (it,)
        return found

    def _stored(self, *resources: str) -> Values:
        """All readable objects of these resources in the snapshot."""
        found = [it for resource in resources for it in self.store.find(resource)]
        return {it.key: it.value for it in self._read(found) if not it.fault}

    def _read(self, stored: list[Stored]) -> Iterator[objects.Found]:
        """Remembers the unknown fields of each object. A status is not recovered anyway."""
        for it in objects.read(stored, secrets=True):
            self.unknown[it.key] = tuple(path for path, _ in it.unknown if not path.startswith("status."))
            yield it


async def _rehearse(api: ApiServer, items: Sequence[Item], missing: set[str]) -> dict[ObjectKey, str]:
    """Why the API server would refuse items, for those that it can judge before anything else is there."""
    new = {it.key.name for it in items if it.fate is Fate.CREATE and it.key.resource == DEFINITIONS}
    judged = [it for it in items if it.fate in WRITTEN and it.key.resource not in new]
    places = [_STAND_IN if it.key.namespace in missing else "" for it in judged]
    answers = await api.ask([write(it, rehearse_in=place) for it, place in zip(judged, places, strict=True)])
    return {
        it.key: refusal(it, answer)
        for it, answer in zip(judged, answers, strict=True)
        if not (answer.is_good or is_early(it, answer) or is_taken(answer) or "dry run" in answer.message)
    }


async def carry_out(api: ApiServer, recovery: Recovery, clock: Clock, reporter: Reporter) -> dict[ObjectKey, str]:
    """Write the items in their order. Returns why some are not written. What comes too early is tried again."""
    left, failed = recovery.written, dict[ObjectKey, str]()
    until_s = clock.monotonic() + EARLY_S
    while left:
        early: list[Item] = []
        for start in range(0, len(left), _STEP):
            group = left[start : start + _STEP]
            answers = await api.ask([write(it) for it in group])
            for it, answer in zip(group, answers, strict=True):
                failed.pop(it.key, None)
                if answer.is_good or (is_taken(answer) and await _is_there(api, it)):
                    continue
                failed[it.key] = refusal(it, answer)
                early += [it] if is_early(it, answer) else []
            reporter.note(f"{start + len(group)} of {count(len(left), 'object')} sent")
        if clock.monotonic() > until_s:
            break
        left = tuple(early)
        await clock.sleep(EARLY_POLL_S if left else 0)
    return failed


async def _is_there(api: ApiServer, item: Item) -> bool:
    """Whether an object that has appeared since the plan is the one that was to be created."""
    (live,) = await api.ask([ask_for(item.key, item.value["apiVersion"])])
    return decide(item.key, item.value, live, replaces=False).fate is Fate.SAME


def recovery_error(made: Recovery, failed: Mapping[ObjectKey, str]) -> OrchestratorError | None:
    """What to raise if an object that was asked for is not in the cluster."""
    blocked = {it.key: it.why for it in made.items if it.fate in (Fate.IN_THE_WAY, Fate.UNREADABLE)} | dict(failed)
    if not blocked:
        return None
    said = few([f"{key.resource} {key.full_name}: {why}" for key, why in blocked.items()])
    message = one_per_line(f"{count(len(blocked), 'object')} not recovered", said)
    can_continue = failed or any(it.fate is Fate.IN_THE_WAY for it in made.items)
    kind = HaltedError if len(failed) < len(made.written) else RefusedError
    return kind(message, again() if can_continue else None)
