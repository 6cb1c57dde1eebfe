"""Plan a recovery: compare a snapshot's objects with the live ones. Changes nothing."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.app.objects.live_api import Live, require_answer
from orchestrator.app.objects.recovery_source import Selection, Source, Wanted
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.addresses import SERVICES, holders, with_addresses, without_refused_address
from orchestrator.core.objects.authored import changed_fields
from orchestrator.core.objects.blockers import check_cluster, refuse_deletion
from orchestrator.core.objects.compare import decide
from orchestrator.core.objects.dependencies import BINDINGS, account_of_token, needs
from orchestrator.core.objects.names import kubectl_name
from orchestrator.core.objects.owners import dependents_first, managers_of, owners_of, with_owners
from orchestrator.core.objects.recovery import (
    BEING_DELETED,
    DEFINITIONS,
    NAMESPACES,
    VOLUMES,
    WRITTEN,
    Item,
    Recovery,
    RecoveryAction,
    Values,
    in_order,
    parents,
)
from orchestrator.core.objects.requests import ask_for, is_early, is_taken, write
from orchestrator.core.objects.selection import skipped
from orchestrator.core.objects.served_versions import stores_status
from orchestrator.core.objects.volumes import awaited_volume, reconnect, volume_of
from orchestrator.core.text import pluralize
from orchestrator.errors import RefusedError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey

_GONE = ApiResponse(404)
_KUBE_SYSTEM = ObjectKey(NAMESPACES, "", "kube-system")
_STAND_IN = "default"
"""The namespace in which the API server rehearses objects whose own namespace does not exist yet."""
_DESPITE = {
    RecoveryAction.ENDED: "it had finished, and may run again",
    RecoveryAction.MADE_AGAIN: "a controller manages it, and may replace it",
}
"""Remarks on objects that are recovered only because they are named."""


async def plan_recovery(live: Live, source: Source, wanted: Wanted) -> Recovery:
    """Decide each object's fate, and have the API server rehearse each write.

    Raises UsageError if the snapshot has no such object; RefusedError if it is of another cluster or was taken during
    the deletion, or if a live namespace is being deleted.
    """
    selection = await source.select(wanted)
    stored = (await source.supporting([_KUBE_SYSTEM])).get(_KUBE_SYSTEM, {"metadata": {}})
    (answer,) = await live.ask([ask_for(_KUBE_SYSTEM, "v1")])
    cluster_check = check_cluster(stored["metadata"].get("uid", ""), answer, wanted.overrides)
    live.reporter.note(f"asking the API server about {pluralize(len(selection.values), 'object')}")
    recovery = await _Planning(live, source, wanted).plan(selection)
    return replace(recovery, cluster_check=cluster_check)


@dataclass(slots=True)
class _Planning:
    live: Live
    source: Source
    wanted: Wanted
    stored: dict[ObjectKey, Mapping[str, Any]] = field(default_factory=dict)  # in a served version
    answers: dict[ObjectKey, ApiResponse] = field(default_factory=dict)
    absent: set[str] = field(default_factory=set)  # namespaces

    async def plan(self, selection: Selection) -> Recovery:
        is_whole = not (self.wanted.what or self.wanted.labels)
        whole_namespaces = {ObjectKey(NAMESPACES, "", name) for name in self.wanted.namespaces if is_whole}
        containers = await self.source.supporting(parents(selection.values))
        refuse_deletion(containers, self.wanted.overrides)
        alive = await self.live.owner_uids(owners_of({**containers, **selection.values}))
        fates = skipped(selection.values, alive)
        skips = {key: fate for key, fate in fates.items() if key not in selection.named}
        chosen = {key: it for key, it in selection.values.items() if key not in skips}
        needed = (parents(chosen) | whole_namespaces) - chosen.keys()
        items = await self._parents({key: it for key, it in containers.items() if key in needed}, whole_namespaces)
        items = await self._with_prerequisites([*items, *await self._compare(chosen, containers)])
        created = {it.key: self.stored[it.key] for it in items if it.fate is RecoveryAction.CREATE}
        refuse_deletion(created, self.wanted.overrides)
        items = [it.noting(why) if it.key in created and (why := _despite(fates, it)) else it for it in items]
        items = await self._with_addresses(await self._with_volumes(self._with_owners(items, alive)))
        items, refused = await self._rehearse(items)
        ordered = in_order((*map(self._described, items), *selection.unreadable, *map(Item, skips, skips.values())))
        whole = (it.key for it in ordered if it.fate in (RecoveryAction.CREATE, RecoveryAction.REPLACE))
        unknown = {key: paths for key in whole if (paths := self.source.unknown.get(key))}
        missing = await self._missing(chosen, {it.key for it in items})
        return Recovery(ordered, refused, unknown, missing, instances=self._instances(chosen))

    async def _parents(self, needed: Values, asked_for: Collection[ObjectKey]) -> list[Item]:
        """Return the namespaces and definitions that must be created first, or that are recovered as a whole."""
        found = await self._compare(needed, {})
        if deleted := [it.key.name for it in found if it.why == BEING_DELETED]:
            raise RefusedError(f"still being deleted: {', '.join(deleted)}; wait until it is gone", suggest_retry())
        self.absent = {
            it.key.name for it in found if it.key.resource == NAMESPACES and it.fate is RecoveryAction.CREATE
        }
        return [it for it in found if it.fate is RecoveryAction.CREATE or it.key in asked_for]

    async def _with_prerequisites(self, items: list[Item]) -> list[Item]:
        """Mark token Secrets whose account is gone, and existing claims whose volume is."""
        planned = {it.key for it in items}
        needed: dict[ObjectKey, ObjectKey] = {}
        for it in items:
            if name := awaited_volume(it, self.answers[it.key]):
                needed[it.key] = ObjectKey(VOLUMES, "", name)
            elif it.fate is RecoveryAction.CREATE and (account := account_of_token(it.key, it.value)):
                needed[it.key] = account
        needed = {key: other for key, other in needed.items() if other not in planned}
        answers = dict(zip(needed, await self.live.ask([ask_for(it, "v1") for it in needed.values()]), strict=True))
        for key, answer in answers.items():
            require_answer(kubectl_name(needed[key]), answer)
        gone = {key: needed[key] for key, answer in answers.items() if answer.status == _GONE.status}
        return [_lacking(it, gone[it.key]) if it.key in gone else it for it in items]

    async def _ask(self, values: Values) -> None:
        self.stored |= await self.live.in_served_versions(values)
        asked = [key for key in values if key.namespace not in self.absent]
        answers = await self.live.ask([ask_for(key, self.stored[key]["apiVersion"]) for key in asked], "compared")
        self.answers |= dict.fromkeys(values, _GONE) | dict(zip(asked, answers, strict=True))

    async def _compare(self, values: Values, containers: Values) -> list[Item]:
        await self._ask(values)
        items = []
        for key in values:
            value, definition = self.stored[key], containers.get(ObjectKey(DEFINITIONS, "", key.resource))
            with_status = definition is not None and stores_status(definition, value["apiVersion"])
            item = decide(key, value, self.answers[key], replaces=self.wanted.replaces, with_status=with_status)
            uid, was_encrypted = value["metadata"].get("uid", ""), key in self.source.encrypted
            managers = managers_of(value) if item.fate is RecoveryAction.CREATE else ()
            items.append(replace(item, uid=uid, managers=managers, was_encrypted=was_encrypted))
        return items

    def _with_owners(self, items: list[Item], alive: Mapping[tuple[str, str], str]) -> list[Item]:
        coming = {it.uid for it in items if it.fate is RecoveryAction.CREATE}
        return dependents_first(
            with_owners(it, self.stored[it.key], self.answers[it.key], alive, coming) for it in items
        )

    async def _with_volumes(self, items: list[Item]) -> list[Item]:
        """Add what must be done with volumes so that new claims get their data back."""
        keys = {name: ObjectKey(VOLUMES, "", name) for it in items if (name := volume_of(it))}
        answers = await self.live.ask([ask_for(key, "v1") for key in keys.values()])
        live, stored = dict(zip(keys, answers, strict=True)), await self.source.supporting(keys.values())
        self.stored |= stored
        found: list[Item] = []
        for it in items:
            name, empty = volume_of(it), self.wanted.empty_volumes
            found += reconnect(it, live[name], stored.get(keys[name]), empty=empty) if name else (it,)
        return found

    async def _with_addresses(self, items: list[Item]) -> list[Item]:
        is_needed = any(it.key.resource == SERVICES and it.fate is RecoveryAction.CREATE for it in items)
        taken = holders(await self.live.list_all("/api/v1/services")) if is_needed else {}
        return [
            with_addresses(it, self.stored[it.key], self.answers[it.key], taken) if it.key.resource == SERVICES else it
            for it in items
        ]

    async def _rehearse(self, items: Sequence[Item]) -> tuple[list[Item], dict[ObjectKey, str]]:
        """Return the items without addresses that the API server refuses, and why it would refuse others."""
        new = {it.key.name for it in items if it.fate is RecoveryAction.CREATE and it.key.resource == DEFINITIONS}
        judged = [it for it in items if it.fate in WRITTEN and it.key.resource not in new]
        amended, refused = dict[ObjectKey, Item](), dict[ObjectKey, str]()
        while judged:
            requests = [write(it, rehearse_in=_STAND_IN if it.key.namespace in self.absent else "") for it in judged]
            pairs, judged = zip(judged, await self.live.ask(requests, "tried"), strict=True), []
            for it, answer in pairs:
                if other := without_refused_address(it, answer):
                    amended[it.key] = other
                    judged.append(other)
                elif not (answer.is_good or is_early(it, answer) or is_taken(answer) or "dry run" in answer.message):
                    refused[it.key] = await self.live.refusal(it, answer)
        return [amended.get(it.key, it) for it in items], refused

    def _described(self, item: Item) -> Item:
        if item.fate is not RecoveryAction.CREATE:
            return item
        return replace(item, changed=changed_fields(self.stored[item.key], item.value))

    async def _missing(self, chosen: Values, planned: Collection[ObjectKey]) -> dict[ObjectKey, ObjectKey]:
        """Return the cluster-wide objects that the chosen ones need, and that only the snapshot has."""
        needed = needs(chosen, await self.source.all_of(BINDINGS))
        stored = await self.source.supporting(key for key in needed if key not in planned)
        await self._ask(stored)
        for key in stored:
            require_answer(kubectl_name(key), self.answers[key])
        return {key: needed[key] for key in stored if self.answers[key].status == _GONE.status}

    def _instances(self, chosen: Values) -> tuple[str, ...]:
        """Return the custom resources that have objects in the snapshot, of which only the definition is chosen."""
        defined = {key.name for key in chosen if key.resource == DEFINITIONS} - {key.resource for key in chosen}
        return tuple(sorted(defined & {resource for resource, _ in self.source.store.counts}))


def _despite(fates: Mapping[ObjectKey, RecoveryAction], item: Item) -> str:
    return _DESPITE.get(fates[item.key], "") if item.key in fates else ""


def _lacking(item: Item, gone: ObjectKey) -> Item:
    if gone.resource == VOLUMES:
        why = f"its volume {gone.name} is gone; for an empty one, delete the claim and add --empty-volumes"
        return replace(item.noting(why), is_waiting=True)
    return Item(
        item.key, RecoveryAction.IN_THE_WAY, f"its account is gone: recover serviceaccounts/{gone.name} with it"
    )
