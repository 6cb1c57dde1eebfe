"""Write the objects of a planned recovery to the cluster, and report those that could not be recovered."""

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

_BATCH_SIZE = 200


async def carry_out(live: Live, recovery: Recovery) -> Outcome:
    """Write the items in order, and retry those whose dependencies or admission webhooks are not ready yet."""
    writer, pending = _RecoveryWriter(live, len(recovery.written)), list(recovery.written)
    webhook_timeout_s = WEBHOOK_S if any(runs_pods(item.value) for item in pending) else EARLY_S
    pending = await writer.write_all(pending)
    started_s = live.clock.monotonic()
    while pending or writer.has_pending_patches():
        if live.clock.monotonic() - started_s > (webhook_timeout_s if writer.waits_for_webhook else EARLY_S):
            break
        await live.clock.sleep(EARLY_POLL_S)
        pending = await writer.write_all(pending)
    return writer.outcome()


@dataclass(slots=True)
class _RecoveryWriter:
    """The state of a recovery while its objects are being written."""

    live: Live
    total: int
    waits_for_webhook: bool = False
    _written: int = 0
    _new_uids: dict[str, str] = field(default_factory=dict)  # maps a UID in the snapshot to the new live UID
    _incomplete: dict[ObjectKey, Item] = field(default_factory=dict)  # written, but lacking owners or field managers
    _failed: dict[ObjectKey, str] = field(default_factory=dict)
    _remarks: dict[ObjectKey, str] = field(default_factory=dict)

    async def write_all(self, items: Sequence[Item]) -> list[Item]:
        """Try to write each item once, and return the items to retry."""
        self.waits_for_webhook = False
        retries: list[Item] = []
        for _, group in groupby(items, key=stage_of):
            stage = [adopt(item, self._new_uids) for item in group]
            for start in range(0, len(stage), _BATCH_SIZE):
                batch = stage[start : start + _BATCH_SIZE]
                for item, response in zip(batch, await self.live.ask([write(item) for item in batch]), strict=True):
                    if retry := await self._record_response(item, response):
                        retries.append(retry)
                verb = "written; waiting for a webhook" if self.waits_for_webhook else "written"
                self.live.progress(self._written, self.total, verb)
            await self._patch_metadata()
        if not items:
            await self._patch_metadata()
        return retries

    async def _record_response(self, item: Item, response: ApiResponse) -> Item | None:
        """Record the response to a write, and return the item to retry, if any."""
        self._failed.pop(item.key, None)
        if is_taken(response) and item.fate is RecoveryAction.CREATE:
            response = await self._fetch_if_identical(item) or response
        if response.is_good:
            self._written += 1
            if uid := live_uid(response):
                self._new_uids[item.uid] = uid
            if item.later_owners or item.managers:
                self._incomplete[item.key] = item
            return None
        self._failed[item.key] = await self.live.refusal(item, response)
        if amended := without_refused_address(item, response):
            self._remarks[item.key] = amended.why
            return amended
        self.waits_for_webhook |= bool(failed_webhook(response))
        return item if is_early(item, response) or failed_webhook(response) else None

    async def _fetch_if_identical(self, item: Item) -> ApiResponse | None:
        """Fetch an object that has appeared since planning. Return it only if it equals the one to be created."""
        (response,) = await self.live.ask([ask_for(item.key, item.value["apiVersion"])])
        return response if decide(item.key, item.value, response, replaces=False).fate is RecoveryAction.SAME else None

    def has_pending_patches(self) -> bool:
        """Return whether a written object lacks field managers, or an owner that exists by now."""
        return any(self._can_patch(item) for item in self._incomplete.values())

    def _can_patch(self, item: Item) -> bool:
        return bool(item.managers) or any(owner["uid"] in self._new_uids for owner in item.later_owners)

    async def _patch_metadata(self) -> None:
        """Add to written objects their field managers, and references to owners that have been created since."""
        ready = [adopt(item, self._new_uids) for item in self._incomplete.values() if self._can_patch(item)]
        requests = []
        for item in ready:
            parts = {"ownerReferences": references(item.value), "managedFields": item.managers}
            metadata = {name: part for name, part in parts.items() if part}
            requests.append(patch_metadata(item.key, item.value["apiVersion"], metadata))
        for item, response in zip(ready, await self.live.ask(requests, "linked"), strict=True):
            self._failed.pop(item.key, None)
            if response.is_good:
                self._incomplete[item.key] = replace(item, managers=())
            else:
                reason = await self.live.refusal(item, response)
                self._failed[item.key] = f"created, but without its owners or field managers: {reason}"
                self.waits_for_webhook |= bool(failed_webhook(response))
            needs_another_patch = item.later_owners if response.is_good else failed_webhook(response)
            if not needs_another_patch:
                del self._incomplete[item.key]

    def outcome(self) -> Outcome:
        """Return the failures, and the remarks on the objects that were written."""
        orphans = dict.fromkeys(self._incomplete, "without its owner, which was not recovered")
        remarks = {key: remark for key, remark in (orphans | self._remarks).items() if key not in self._failed}
        return Outcome(self._failed, remarks)


def recovery_error(recovery: Recovery, outcome: Outcome, for_missing: NextStep | None) -> OrchestratorError | None:
    """Return the error to raise, or None if every object was recovered and has what it needs.

    ``recover_missing`` is the suggested command that recovers the missing dependencies.
    """
    failed = outcome.failed
    blocked = {
        item.key: item.why
        for item in recovery.items
        if item.fate in (RecoveryAction.IN_THE_WAY, RecoveryAction.UNREADABLE)
    } | dict(failed)
    error_type = HaltedError if len(failed) < len(recovery.written) else RefusedError
    if blocked:
        lines = truncate_list([f"{kubectl_name(key)}: {reason}" for key, reason in blocked.items()])
        can_continue = failed or any(item.fate is RecoveryAction.IN_THE_WAY for item in recovery.items)
        next_step = for_missing or (suggest_retry() if can_continue else None)
        return error_type(one_per_line(f"{pluralize(len(blocked), 'object')} not recovered", lines), next_step)
    problems = [f"{kubectl_name(item.key)}: {item.why}" for item in recovery.items if item.is_waiting]
    problems += [
        f"{kubectl_name(dependent)}: it needs {kubectl_name(key)}" for key, dependent in recovery.missing.items()
    ]
    return (
        error_type(one_per_line("some objects cannot work yet", truncate_list(problems)), for_missing)
        if problems
        else None
    )
