"""Operations on a live API server that need more than one request."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import quote

from orchestrator.core.hosts.api_calls import BATCH_SIZE, ApiRequest, ApiResponse
from orchestrator.core.objects.compare import changes_nothing, decide_action
from orchestrator.core.objects.dependencies import WEBHOOK_RESOURCES, describe_webhook_failure
from orchestrator.core.objects.immutable import (
    AcceptedPart,
    differing_parts,
    rejects_an_immutable_field,
    rejects_fields,
    with_part,
)
from orchestrator.core.objects.owners import Owner, discovery_request, live_uid, owner_request
from orchestrator.core.objects.recovery import ObjectsByKey, RecoveryAction, RecoveryItem
from orchestrator.core.objects.requests import (
    failed_webhook,
    get_object_request,
    is_write_conflict,
    rejection_message,
    write_request,
)
from orchestrator.core.objects.served_versions import api_group, convert_crd_to_v1, group_versions, served_version
from orchestrator.core.objects.shapes import OpenApi, Shape, schema_requests
from orchestrator.core.text import pluralize
from orchestrator.core.timeouts import THROTTLED_S
from orchestrator.errors import RefusedError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.ports import ApiClient, Clock, Reporter

Json = Any

_PAGE_SIZE = 200
_DRY_RUN_ATTEMPTS = 10
_PROGRESS_INTERVAL_S = 2.0


@dataclass(slots=True)
class LiveApi:
    """The API of the live cluster into which objects are recovered."""

    api: ApiClient
    clock: Clock
    reporter: Reporter
    failed_webhooks: dict[ObjectKey, str] = field(default_factory=dict)  # the last webhook to fail, by object
    webhook_configurations: dict[str, list[Json]] = field(default_factory=dict)
    _schemas: dict[str, OpenApi] = field(default_factory=dict)
    _reported_s: float | None = None

    async def send_batched(self, requests: Sequence[ApiRequest], verb: str = "") -> list[ApiResponse]:
        """Send independent requests in batches, and return the responses in order.

        If ``verb`` is given, progress is reported with that word, as in "200 of 450 objects compared".
        """
        responses: list[ApiResponse] = []
        for start in range(0, len(requests), BATCH_SIZE):
            responses += await self._send_with_retries(requests[start : start + BATCH_SIZE])
            if verb:
                self.report_progress(len(responses), len(requests), verb)
        return responses

    async def _send_with_retries(self, requests: Sequence[ApiRequest]) -> list[ApiResponse]:
        """Retry throttled requests, until the API server has not accepted any for ``THROTTLED_S``."""
        responses = list(await self.api.send_requests(requests))
        waited_s = 0
        while any(response.status == 429 for response in responses):
            throttled = [index for index, response in enumerate(responses) if response.status == 429]
            pause_s = max(1, *(responses[index].retry_after_s for index in throttled))
            waited_s += pause_s
            if waited_s > THROTTLED_S:
                break
            if waited_s == pause_s:
                self.reporter.note(f"the API server is busy: retrying {pluralize(len(throttled), 'request')}")
            await self.clock.sleep(pause_s)
            repeated = await self.api.send_requests([requests[index] for index in throttled])
            for index, response in zip(throttled, repeated, strict=True):
                responses[index] = response
            if any(response.status != 429 for response in repeated):
                waited_s = 0
        return responses

    def report_progress(self, done: int, total: int, verb: str) -> None:
        """Report how many objects are done, at most once every two seconds."""
        now_s = self.clock.monotonic()
        if self._reported_s is None:
            self._reported_s = now_s
        elif now_s - self._reported_s >= _PROGRESS_INTERVAL_S:
            self._reported_s = now_s
            self.reporter.note(f"{done:,} of {pluralize(total, 'object')} {verb}")

    async def get_core_objects(self, keys: Iterable[ObjectKey]) -> dict[ObjectKey, ApiResponse]:
        """Fetch objects of the API version `v1`."""
        keys = list(dict.fromkeys(keys))
        return dict(zip(keys, await self.send_batched([get_object_request(key, "v1") for key in keys]), strict=True))

    async def unchanged_by(self, values: ObjectsByKey, live: Mapping[ObjectKey, ApiResponse]) -> set[ObjectKey]:
        """Return the live objects that equal these values, at least once the API server has added its defaults."""
        items = [decide_action(key, value, live[key], replace_existing=True) for key, value in values.items()]
        same = {item.key for item in items if item.action is RecoveryAction.SAME}
        items = [item for item in items if item.action is RecoveryAction.REPLACE]
        responses = await self.send_batched([write_request(item, dry_run_namespace="") for item in items], "tried")
        pairs = zip(items, responses, strict=True)
        return same | {item.key for item, response in pairs if changes_nothing(response, live[item.key])}

    async def shape_of(self, value: Mapping[str, Json]) -> Shape | None:
        """Return None if the API server does not provide a schema for the object's kind."""
        for request in schema_requests(value["apiVersion"]):
            if request.path not in self._schemas:
                (response,) = await self.send_batched([request])
                self._schemas[request.path] = OpenApi.parse(response.body)
            if shape := self._schemas[request.path].shape_of(value):
                return shape
        return None

    async def dry_run(self, item: RecoveryItem) -> ApiResponse:
        """Validate a replacement, even if the object has been written since it was read, as in a rollout."""
        for _ in range(_DRY_RUN_ATTEMPTS):
            (response,) = await self.send_batched([write_request(item, dry_run_namespace="")])
            if not is_write_conflict(response):
                break
            (fresh,) = await self.send_batched([get_object_request(item.key, item.value["apiVersion"])])
            if not live_uid(fresh):
                break
            item = replace(item, value=with_part(item.value, fresh.body, ("metadata", "resourceVersion")))
        return response

    async def accepted_part(self, item: RecoveryItem, live: ApiResponse) -> AcceptedPart | None:
        """Find out with dry runs how much of a rejected replacement can be written.

        Whole parts are tried before their fields, because some fields are valid only together. Return None if a dry
        run fails for a reason other than its fields.
        """
        part = AcceptedPart(live.body, live, ())
        paths = differing_parts(live.body, item.value, ())
        while paths:
            path = paths.pop(0)
            value = with_part(part.value, item.value, path)
            response = await self.dry_run(replace(item, value=value))
            if response.is_success:
                part = replace(part, value=value, dry_run=response)
            elif not rejects_fields(response):
                return None
            elif smaller := differing_parts(part.value, item.value, path):
                paths += smaller
            elif rejects_an_immutable_field(response):
                part = replace(part, immutable_paths=(*part.immutable_paths, path))
        return part

    async def list_all(self, path: str) -> list[Json] | None:
        """List a collection page by page. Return None if a request is refused."""
        items: list[Json] = []
        token = ""
        while True:
            (response,) = await self.send_batched(
                [ApiRequest("GET", f"{path}?limit={_PAGE_SIZE}&continue={quote(token, safe='')}")]
            )
            items += response.body.get("items") or ()
            token = str((response.body.get("metadata") or {}).get("continue") or "")
            if not (response.is_success and token):
                return items if response.is_success else None

    async def to_served_versions(self, values: ObjectsByKey) -> ObjectsByKey:
        """Return the objects, each converted to an API version that the live cluster supports."""
        values = {key: convert_crd_to_v1(value) for key, value in values.items()}
        discovery = await self._discover({value["apiVersion"] for value in values.values()})
        return {
            key: {**value, "apiVersion": served_version(value["apiVersion"], value.get("kind", ""), discovery)}
            for key, value in values.items()
        }

    async def _discover(self, api_versions: set[str]) -> dict[str, ApiResponse]:
        """Return the resources of every served version of these versions' groups, a group's preferred version first."""
        names = sorted(set(map(api_group, api_versions)) - {""})
        groups = await self.send_batched([ApiRequest("GET", f"/apis/{quote(name)}") for name in names])
        for name, group in zip(names, groups, strict=True):
            require_conclusive_response(f"the versions of {name}", group)
        served = [*group_versions(group) for group in groups]
        versions = list(dict.fromkeys((*served, *sorted(api_versions))))
        responses = await self.send_batched([discovery_request(version) for version in versions])
        return dict(zip(versions, responses, strict=True))

    async def owner_uids(self, owners: Sequence[Owner]) -> dict[tuple[str, str], str]:
        """Return the live UID of each owner that exists. An owner is an object that an `ownerReferences` entry names.

        The result is keyed by the owner's namespace and the UID that the owner has in the snapshot. Raises RefusedError
        if the API server does not say whether an owner exists.
        """
        resources = await self._discover({owner.api_version for owner in owners})
        served = [
            owner._replace(api_version=served_version(owner.api_version, owner.kind, resources)) for owner in owners
        ]
        requests = {}
        for owner in served:
            if request := owner_request(owner, resources[owner.api_version]):
                requests[owner] = request
        responses = dict(zip(requests, await self.send_batched(list(requests.values()), "compared"), strict=True))
        for owner in served:
            require_conclusive_response(
                f"the owner {owner.kind} {owner.name}", responses.get(owner, resources[owner.api_version])
            )
        uids = {owner: live_uid(response) for owner, response in responses.items()}
        return {(owner.namespace, owner.uid): uid for owner, uid in uids.items() if uid}

    async def explain_rejection(self, item: RecoveryItem, response: ApiResponse) -> str:
        """Explain why the API server rejected an object. If an admission webhook is down, name its configuration."""
        webhook = failed_webhook(response)
        self.failed_webhooks[item.key] = webhook
        if not webhook:
            return rejection_message(item, response)
        if not self.webhook_configurations:
            self.webhook_configurations = {
                resource: await self.list_all(f"/apis/admissionregistration.k8s.io/v1/{resource}") or []
                for resource in WEBHOOK_RESOURCES
            }
        cause = rejection_message(item, response).rpartition(": ")[2]
        return f"{describe_webhook_failure(webhook, self.webhook_configurations)}: {cause}"


def require_conclusive_response(description: str, response: ApiResponse) -> None:
    """Raise RefusedError if the API server failed to say whether an object exists.

    Status 403 is accepted, so that a user who may not read the object can still recover their own namespace.
    """
    if response.status in (0, 401, 429) or response.status >= 500:
        message = f"cannot query {description}: {response.message}"
        raise RefusedError(message, suggest_retry(), is_lasting=response.status == 401)
