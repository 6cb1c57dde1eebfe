"""Carry out a recovery, and say whether everything is back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from orchestrator.app.objects.live_api import Live
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.addresses import without_refused_address
from orchestrator.core.objects.compare import decide
from orchestrator.core.objects.dependencies import runs_pods
from orchestrator.core.objects.names import kubectl_name
from orchestrator.core.objects.owners import adopt, live_uid, references
from orchestrator.core.objects.recovery import Item, Outcome, Recovery, RecoveryAction, stage_of
from orchestrator.core.objects.requests import ask_for, failed_webhook, is_early, is_taken, patch_metadata, write
from orchestrator.core.text import one_per_line, pluralize, truncate_list
from orchestrator.core.timeouts import EARLY_POLL_S, EARLY_S, WEBHOOK_S
from orchestrator.errors import HaltedError, NextStep, OrchestratorError, RefusedError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey

_BATCH = 200


async def carry_out(live: Live, recovery: Recovery) -> Outcome:
    """Write the items in their order. What comes too early, or before its webhook runs, is tried again."""
    writing, left = _Writing(live, len(recovery.written)), list(recovery.written)
    webhook_s = WEBHOOK_S if any(runs_pods(it.value) for it in left) else EARLY_S
    left = await writing.write_all(left)
    began_s = live.clock.monotonic()
    while left or writing.can_complete():
        if live.clock.monotonic() - began_s > (webhook_s if writing.waits_for_webhook else EARLY_S):
            break
        await live.clock.sleep(EARLY_POLL_S)
        left = await writing.write_all(left)
    return writing.outcome()


@dataclass(slots=True)
class _Writing:
    live: Live
    total: int
    waits_for_webhook: bool = False
    _written: int = 0
    _new_uids: dict[str, str] = field(default_factory=dict)  # by the UID in the snapshot
    _incomplete: dict[ObjectKey, Item] = field(default_factory=dict)  # written, without their owners or managers
    _failed: dict[ObjectKey, str] = field(default_factory=dict)
    _remarks: dict[ObjectKey, str] = field(default_factory=dict)

    async def write_all(self, items: Sequence[Item]) -> list[Item]:
        """Write each item once. Return those to try again."""
        self.waits_for_webhook = False
        again_later: list[Item] = []
        for _, group in groupby(items, key=stage_of):
            stage = [adopt(it, self._new_uids) for it in group]
            for start in range(0, len(stage), _BATCH):
                batch = stage[start : start + _BATCH]
                for it, answer in zip(batch, await self.live.ask([write(it) for it in batch]), strict=True):
                    if other := await self._note(it, answer):
                        again_later.append(other)
                why = "written; waiting for a webhook" if self.waits_for_webhook else "written"
                self.live.progress(self._written, self.total, why)
            await self._complete()
        if not items:
            await self._complete()
        return again_later

    async def _note(self, item: Item, answer: ApiResponse) -> Item | None:
        """Record the answer to a write. Return what to try again, if anything."""
        self._failed.pop(item.key, None)
        if is_taken(answer) and item.fate is RecoveryAction.CREATE:
            answer = await self._existing(item) or answer
        if answer.is_good:
            self._written += 1
            if uid := live_uid(answer):
                self._new_uids[item.uid] = uid
            if item.later_owners or item.managers:
                self._incomplete[item.key] = item
            return None
        self._failed[item.key] = await self.live.refusal(item, answer)
        if other := without_refused_address(item, answer):
            self._remarks[item.key] = other.why
            return other
        self.waits_for_webhook |= bool(failed_webhook(answer))
        return item if is_early(item, answer) or failed_webhook(answer) else None

    async def _existing(self, item: Item) -> ApiResponse | None:
        """Return an object that has appeared since the plan, if it is the one that was to be created."""
        (answer,) = await self.live.ask([ask_for(item.key, item.value["apiVersion"])])
        return answer if decide(item.key, item.value, answer, replaces=False).fate is RecoveryAction.SAME else None

    def can_complete(self) -> bool:
        """Whether a written object lacks something that is ready."""
        return any(self._is_ready(it) for it in self._incomplete.values())

    def _is_ready(self, item: Item) -> bool:
        return bool(item.managers) or any(it["uid"] in self._new_uids for it in item.later_owners)

    async def _complete(self) -> None:
        """Give written objects their field managers, and the owners that have been created since."""
        ready = [adopt(it, self._new_uids) for it in self._incomplete.values() if self._is_ready(it)]
        requests = []
        for it in ready:
            parts = {"ownerReferences": references(it.value), "managedFields": it.managers}
            metadata = {name: part for name, part in parts.items() if part}
            requests.append(patch_metadata(it.key, it.value["apiVersion"], metadata))
        for it, answer in zip(ready, await self.live.ask(requests, "linked"), strict=True):
            self._failed.pop(it.key, None)
            if answer.is_good:
                self._incomplete[it.key] = replace(it, managers=())
            else:
                why = await self.live.refusal(it, answer)
                self._failed[it.key] = f"created, but without its owners or field managers: {why}"
                self.waits_for_webhook |= bool(failed_webhook(answer))
            if not (it.later_owners if answer.is_good else failed_webhook(answer)):
                del self._incomplete[it.key]

    def outcome(self) -> Outcome:
        orphans = dict.fromkeys(self._incomplete, "without its owner, which was not recovered")
        return Outcome(
            self._failed, {key: it for key, it in (orphans | self._remarks).items() if key not in self._failed}
        )


def recovery_error(made: Recovery, outcome: Outcome, for_missing: NextStep | None) -> OrchestratorError | None:
    """Return what to raise unless every object is back and can work. ``for_missing`` recovers what they need."""
    failed = outcome.failed
    blocked = {
        it.key: it.why for it in made.items if it.fate in (RecoveryAction.IN_THE_WAY, RecoveryAction.UNREADABLE)
    } | dict(failed)
    kind = HaltedError if len(failed) < len(made.written) else RefusedError
    if blocked:
        said = truncate_list([f"{kubectl_name(key)}: {why}" for key, why in blocked.items()])
        can_continue = failed or any(it.fate is RecoveryAction.IN_THE_WAY for it in made.items)
        following = for_missing or (suggest_retry() if can_continue else None)
        return kind(one_per_line(f"{pluralize(len(blocked), 'object')} not recovered", said), following)
    lacks = [f"{kubectl_name(it.key)}: {it.why}" for it in made.items if it.is_waiting]
    lacks += [f"{kubectl_name(user)}: it needs {kubectl_name(key)}" for key, user in made.missing.items()]
    return kind(one_per_line("some objects cannot work yet", truncate_list(lacks)), for_missing) if lacks else None
