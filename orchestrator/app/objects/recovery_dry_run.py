"""Test the writes of a recovery with server-side dry runs, and amend those that the API server rejects."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.recovery_reverts import plan_without_mixture
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.core.objects.immutable import plan_partial_replacement, rejects_fields, rejects_mixture
from orchestrator.core.objects.recovery import CRDS, WRITE_ACTIONS, RecoveryAction, RecoveryItem
from orchestrator.core.objects.requests import is_lasting_rejection, is_write_conflict, write_request
from orchestrator.core.objects.resize import resize_request, split_resize
from orchestrator.core.objects.revert import EditedObject
from orchestrator.core.objects.service_addresses import without_rejected_address
from orchestrator.core.objects.shapes import Shape
from orchestrator.kubernetes.registry import ObjectKey

_STAND_IN_NAMESPACE = "default"
"""The namespace in which an object is tested if its own namespace does not exist yet."""


@dataclass(slots=True)
class DryRun:
    """``responses`` has the live objects, and ``rejections`` collects the API server's reasons."""

    live: LiveApi
    request: RecoveryRequest
    responses: Mapping[ObjectKey, ApiResponse]
    edited: Mapping[ObjectKey, EditedObject]
    absent_namespaces: Collection[str]
    rejections: dict[ObjectKey, str] = field(default_factory=dict)

    async def amend(self, items: Sequence[RecoveryItem]) -> list[RecoveryItem]:
        definitions = {item.key.name: item.action for item in items if item.key.resource == CRDS}
        writes = [item for item in items if item.action in WRITE_ACTIONS]
        pending = [item for item in writes if definitions.get(item.key.resource) is not RecoveryAction.CREATE]
        amended: dict[ObjectKey, RecoveryItem] = {}
        while pending:
            responses = await self._try_all(pending)
            retries = []
            for item, response in zip(pending, responses, strict=True):
                if changed := without_rejected_address(item, response):
                    amended[item.key] = changed
                    retries.append(changed)
                elif not is_lasting_rejection(item, response):
                    continue
                elif definitions.get(item.key.resource) is RecoveryAction.REPLACE:  # the old CRD may have other rules
                    amended[item.key] = await self._record_rejection(item, response)
                else:
                    amended[item.key] = await self._amend_rejected(item, response)
            pending = retries
        return [amended.get(item.key, item) for item in items]

    async def _try_all(self, items: Sequence[RecoveryItem]) -> list[ApiResponse]:
        responses = await self.live.send_batched([self._request(item) for item in items], "tried")
        for index, item in enumerate(items):
            if item.reversal and is_write_conflict(responses[index]):
                responses[index] = await self.live.dry_run(item)
        return responses

    def _request(self, item: RecoveryItem) -> ApiRequest:
        namespace = _STAND_IN_NAMESPACE if item.key.namespace in self.absent_namespaces else ""
        return write_request(item, dry_run_namespace=namespace)

    async def _amend_rejected(self, item: RecoveryItem, response: ApiResponse) -> RecoveryItem:
        if resized := await self._as_resize(item):
            item = resized
            response = await self.live.dry_run(item)
            if response.is_success:
                return item
        if rejects_mixture(item, response):
            item = await plan_without_mixture(self.live, self.edited[item.key], item, overwrites=self.request.replaces)
            if item.action is RecoveryAction.CONFLICT:
                return await self._record_rejection(item, response)
            response = await self.live.dry_run(item)
            if response.is_success:
                return item
        partial = await self._partial_replacement(item, response)
        if partial is None:
            return await self._record_rejection(item, response)
        if partial.action is RecoveryAction.CONFLICT:
            await self._record_rejection(item, response)
        return partial

    async def _as_resize(self, item: RecoveryItem) -> RecoveryItem | None:
        if item.key.resource != "pods" or item.action is not RecoveryAction.REPLACE:
            return None
        resized = split_resize(item, self.responses[item.key].body)
        if not resized.resize:
            return None
        (response,) = await self.live.send_batched([resize_request(resized, is_dry_run=True)])
        # The API server ignores a resize of pod-level resources unless a feature gate is on, as it is from 1.36.
        is_resized = response.is_success and not split_resize(item, response.body).resize
        return resized if is_resized else None

    async def _partial_replacement(self, item: RecoveryItem, response: ApiResponse) -> RecoveryItem | None:
        """Plan a replacement again after the dry run rejected only some of its fields."""
        if item.action is not RecoveryAction.REPLACE or not rejects_fields(response):
            return None
        live = self.responses[item.key]
        part = await self.live.accepted_part(item, live)
        if part is None:
            return None
        shape = await self.live.shape_of(live.body) if item.reversal else None
        return plan_partial_replacement(item, part, live, shape or Shape(), is_allowed=self.request.keeps_immutable)

    async def _record_rejection(self, item: RecoveryItem, response: ApiResponse) -> RecoveryItem:
        reason = await self.live.explain_rejection(item, response)
        if item.key.namespace in self.absent_namespaces:  # its own namespace may have other policies
            remark = (
                f"not checked: its namespace does not exist, and a dry run in `{_STAND_IN_NAMESPACE}` failed: {reason}"
            )
            return item.with_remark(remark)
        self.rejections[item.key] = reason
        return item
