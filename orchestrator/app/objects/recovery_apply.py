"""Apply the plan of `recover`: write its objects to the cluster, and report those that could not be recovered.

An item is one object together with the action that is planned for it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.recovery_reverts import rebase_revert
from orchestrator.app.objects.recovery_webhooks import find_deadlocked
from orchestrator.core.hosts.api_calls import BATCH_SIZE, ApiResponse
from orchestrator.core.objects.dependencies import runs_pods
from orchestrator.core.objects.owners import attach_created_owners, live_uid, owner_references
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryOutcome, RecoveryPlan, write_stage
from orchestrator.core.objects.requests import (
    failed_webhook,
    get_object_request,
    is_retryable,
    is_write_conflict,
    metadata_patch_request,
    write_request,
)
from orchestrator.core.objects.resize import resize_request
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.objects.revert import ignored_fields
from orchestrator.core.objects.service_addresses import without_rejected_address
from orchestrator.core.text import join_names, pluralize
from orchestrator.core.timeouts import DEPENDENCY_POLL_S, DEPENDENCY_WAIT_S, WEBHOOK_S
from orchestrator.errors import HaltedError, NextStep, OrchestratorError, RefusedError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey

_REBASE_ATTEMPTS = 20
"""During a rollout, a workload's status can change several times a second."""


async def apply_recovery(live: LiveApi, recovery: RecoveryPlan) -> RecoveryOutcome:
    """Write the items in order, and retry those whose dependencies or admission webhooks are not ready yet."""
    pending = list(recovery.items_to_write)
    writer = _RecoveryWriter(live, len(pending))
    webhook_timeout_s = WEBHOOK_S if any(runs_pods(item.value) for item in pending) else DEPENDENCY_WAIT_S
    pending = await writer.write_all(pending)
    if await find_deadlocked(live, recovery, writer.outcome().failed):
        return writer.outcome()
    started_s = live.clock.monotonic()
    while not writer.is_throttled and (pending or writer.has_pending_patches()):
        if live.clock.monotonic() - started_s > (webhook_timeout_s if writer.waits_for_webhook else DEPENDENCY_WAIT_S):
            break
        await live.clock.sleep(DEPENDENCY_POLL_S)
        pending = await writer.write_all(pending)
    return writer.outcome()


@dataclass(slots=True)
class _RecoveryWriter:
    """The state of a recovery while its objects are being written.

    Attributes:
        total: The number of objects to write.
        waits_for_webhook: Whether a request of the latest round failed because an admission webhook is down.
        is_throttled: Whether the API server stayed too busy for a write. Nothing more is written then, because a
            workload would start without the objects that come before it.
    """

    live: LiveApi
    total: int
    waits_for_webhook: bool = False
    is_throttled: bool = False
    _written: int = 0
    _new_uids: dict[str, str] = field(default_factory=dict)  # maps a UID in the snapshot to the new live UID
    # The objects that are written, but still lack their owner references or their `managedFields`.
    _incomplete: dict[ObjectKey, RecoveryItem] = field(default_factory=dict)
    _failed: dict[ObjectKey, str] = field(default_factory=dict)
    _remarks: dict[ObjectKey, str] = field(default_factory=dict)

    async def write_all(self, items: Sequence[RecoveryItem]) -> list[RecoveryItem]:
        """Try to write each item once, and return the items to retry."""
        self.waits_for_webhook = False
        retries: list[RecoveryItem] = []
        for _, group in groupby(items, key=write_stage):
            stage = [attach_created_owners(item, self._new_uids) for item in group]
            for start in range(0, len(stage), BATCH_SIZE):
                batch = stage[start : start + BATCH_SIZE]
                if self.is_throttled:
                    self._failed |= {item.key: "not tried: the API server is too busy" for item in batch}
                    continue
                for item, response in zip(
                    batch, await self.live.send_batched([write_request(item) for item in batch]), strict=True
                ):
                    if retry := await self._record_response(item, response):
                        retries.append(retry)
                verb = "written; waiting for a webhook" if self.waits_for_webhook else "written"
                self.live.report_progress(self._written, self.total, verb)
            await self._patch_metadata()
        if not items:
            await self._patch_metadata()
        return retries

    async def _record_response(self, item: RecoveryItem, response: ApiResponse) -> RecoveryItem | None:
        """Record the response to a write, and return the item to retry, if any."""
        self._failed.pop(item.key, None)
        if item.reversal:
            item, response = await self._repeat_on_fresh_reads(item, response)
        if item.action is RecoveryAction.CONFLICT:
            self._failed[item.key] = item.reason
            return None
        if is_write_conflict(response) and item.action is RecoveryAction.CREATE:
            response = await self._fetch_if_identical(item) or response
        if response.is_success:
            self._written += 1
            if uid := live_uid(response):
                self._new_uids[item.snapshot_uid] = uid
            if ignored := ignored_fields(item, response):
                self._failed[item.key] = f"written, but the API server or a webhook ignored the change to {ignored}"
            elif rejection := await self._resize(item):
                self._failed[item.key] = f"not resized: {rejection}"
            elif item.pending_owners or item.managed_fields:
                self._incomplete[item.key] = item
            return None
        self._failed[item.key] = await self.live.explain_rejection(item, response)
        self.is_throttled |= response.status == 429
        if amended := without_rejected_address(item, response):
            self._remarks[item.key] = amended.reason
            return amended
        self.waits_for_webhook |= bool(failed_webhook(response))
        return item if is_retryable(item, response) or failed_webhook(response) else None

    async def _resize(self, item: RecoveryItem) -> str | None:
        """Return the reason if the API server rejects the item's resize."""
        if not item.resize:
            return None
        (response,) = await self.live.send_batched([resize_request(item)])
        return None if response.is_success else await self.live.explain_rejection(item, response)

    async def _repeat_on_fresh_reads(
        self, item: RecoveryItem, response: ApiResponse
    ) -> tuple[RecoveryItem, ApiResponse]:
        """Retry a revert while it fails only because other fields of its object have changed."""
        for _ in range(_REBASE_ATTEMPTS):
            if not is_write_conflict(response):
                break
            (fresh,) = await self.live.send_batched([get_object_request(item.key, item.value["apiVersion"])])
            item = await rebase_revert(self.live, item, fresh)
            if item.action is RecoveryAction.CONFLICT:
                break
            (response,) = await self.live.send_batched([write_request(item)])
        return item, response

    async def _fetch_if_identical(self, item: RecoveryItem) -> ApiResponse | None:
        """Fetch an object that has appeared since planning. Return the response only if the object is as planned."""
        (response,) = await self.live.send_batched([get_object_request(item.key, item.value["apiVersion"])])
        return response if await self.live.unchanged_by({item.key: item.value}, {item.key: response}) else None

    def has_pending_patches(self) -> bool:
        """Return whether a written object can be patched now, to add `managedFields` or link it to a new owner."""
        return any(self._can_patch(item) for item in self._incomplete.values())

    def _can_patch(self, item: RecoveryItem) -> bool:
        return bool(item.managed_fields) or any(owner["uid"] in self._new_uids for owner in item.pending_owners)

    async def _patch_metadata(self) -> None:
        """Patch the written objects: add their `managedFields`, and references to the owners created since then."""
        ready = [
            attach_created_owners(item, self._new_uids) for item in self._incomplete.values() if self._can_patch(item)
        ]
        requests = []
        for item in ready:
            parts = {"ownerReferences": owner_references(item.value), "managedFields": item.managed_fields}
            metadata = {name: part for name, part in parts.items() if part}
            requests.append(metadata_patch_request(item.key, item.value["apiVersion"], metadata))
        for item, response in zip(ready, await self.live.send_batched(requests, "linked"), strict=True):
            self._failed.pop(item.key, None)
            if response.is_success:
                self._incomplete[item.key] = replace(item, managed_fields=())
            else:
                reason = await self.live.explain_rejection(item, response)
                self._failed[item.key] = f"written, but without its owners or field managers: {reason}"
                self.waits_for_webhook |= bool(failed_webhook(response))
            needs_another_patch = item.pending_owners if response.is_success else failed_webhook(response)
            if not needs_another_patch:
                del self._incomplete[item.key]

    def outcome(self) -> RecoveryOutcome:
        """Return the failures, and the remarks on the objects that were written."""
        orphans = dict.fromkeys(self._incomplete, "without its owner, which was not recovered")
        remarks = {key: remark for key, remark in (orphans | self._remarks).items() if key not in self._failed}
        return RecoveryOutcome(self._failed, remarks, self._written)


def recovery_error(
    recovery: RecoveryPlan, outcome: RecoveryOutcome, next_step: NextStep | None, *, has_steps: bool = False
) -> OrchestratorError | None:
    """Return the error to raise, or None if every object was recovered and has what it needs.

    The report above the error has the reasons. If it ``has_steps`` too, the error refers to those.
    """
    keys = [item.key for item in recovery.items if item.is_blocked]
    keys = list(dict.fromkeys([*keys, *outcome.failed]))
    heading = f"{pluralize(len(keys), 'object')} not recovered"
    if not keys:
        keys = [item.key for item in recovery.items if item.is_waiting]
        keys = list(dict.fromkeys([*keys, *recovery.missing_dependencies.values()]))
        heading = "some objects still have missing dependencies"
    if not keys:
        return None
    message = f"{heading}: {join_names([kubectl_name(key) for key in keys])}"
    if has_steps:
        message += "; follow the steps above"
    elif outcome.failed and outcome.written:
        # A rejected write may succeed now that other objects exist. A retry does not resolve a conflict.
        next_step = next_step or suggest_retry()
    error_type = HaltedError if outcome.written else RefusedError
    return error_type(message, next_step)
