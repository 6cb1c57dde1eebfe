"""Find the admission webhooks that block writes after a restore. This changes nothing."""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from copy import replace
from functools import partial

from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.core.health.lists import ListError, name_of
from orchestrator.core.health.result import FailingWebhook
from orchestrator.core.health.webhooks import (
    WebhookScope,
    call_failure,
    has_ready_address,
    invented_write,
    read_scopes,
    repeated_write,
    selects_pods,
)
from orchestrator.core.hosts.api_calls import CONNECTIONS, ApiRequest, ApiResponse
from orchestrator.core.model.applications import DeadWebhook
from orchestrator.core.objects.dependencies import WEBHOOK_RESOURCES
from orchestrator.core.objects.requests import failed_webhook

_MAX_TARGETS = 5
_SAMPLE_SIZE = 50
"""How many resources, and how many objects of each, are searched for an object that a webhook matches."""


async def check_webhooks(
    api: RestoredApi, dead: Collection[DeadWebhook] = ()
) -> tuple[tuple[FailingWebhook, ...], tuple[str, ...]]:
    """Return the failing webhooks, and a sentence for each that could not be checked."""
    slots = asyncio.Semaphore(CONNECTIONS)

    async def check(scope: WebhookScope) -> FailingWebhook | str | None:
        async with slots:
            try:
                return await _check(api, scope)
            except ListError as error:
                return f"webhook {scope.webhook.name}: {error}"

    scopes: list[WebhookScope] = []
    try:
        for resource in WEBHOOK_RESOURCES:
            path = f"/apis/admissionregistration.k8s.io/v1/{resource}"
            for found in await api.read_all(path, partial(read_scopes, resource)):
                scopes += found
    except ListError as error:
        return (), (f"the webhooks cannot be listed: {error}",)
    results = await asyncio.gather(*map(check, scopes))
    failing = tuple(_with_history(result, dead) for result in results if isinstance(result, FailingWebhook))
    return failing, tuple(result for result in results if isinstance(result, str))


def _with_history(webhook: FailingWebhook, dead: Collection[DeadWebhook]) -> FailingWebhook:
    was_dead = DeadWebhook(configuration=webhook.configuration, name=webhook.name) in dead
    return replace(webhook, was_dead=was_dead)


async def _check(api: RestoredApi, scope: WebhookScope) -> FailingWebhook | str | None:
    namespaces = await api.read_all(
        "/api/v1/namespaces", name_of, labelSelector=scope.namespace_selector, fieldSelector="status.phase=Active"
    )
    request = await _matching_write(api, scope, namespaces)
    response = await api.send(request) if request else ApiResponse(0)
    if failed_webhook(response) == scope.webhook.name:
        return scope.failing(call_failure(response))
    if scope.was_called(response):
        return None
    return await _check_service(api, scope)


async def _matching_write(api: RestoredApi, scope: WebhookScope, namespaces: list[str]) -> ApiRequest | None:
    for target in scope.targets[:_MAX_TARGETS]:
        if target.can_invent:
            if namespaces:
                return invented_write(scope, target, namespaces[0])
            continue
        with suppress(ListError):  # a rule may name a resource that is not installed
            read_item = partial(repeated_write, target)
            page = await api.read_page(target.path(), read_item, _SAMPLE_SIZE, labelSelector=scope.object_selector)
            for write in page.items:
                if not write.namespace or write.namespace in namespaces:
                    return write.request
    return None


async def _check_service(api: RestoredApi, scope: WebhookScope) -> FailingWebhook | str | None:
    """Check the Service of a webhook that was not called: the credentials are read-only, or another webhook failed."""
    untried = f"webhook {scope.webhook.name}: it could not be tested with a dry run"
    service = scope.webhook.service
    if service is None:
        return untried
    name = f"{service.namespace}/{service.name}"
    fields = f"metadata.namespace={service.namespace},metadata.name={service.name}"
    services = await api.read_all("/api/v1/services", selects_pods, fieldSelector=fields)
    if not services:
        return scope.failing(f"its Service {name} does not exist")
    # A Service without a selector points outside the cluster.
    if not any(services):
        return untried
    if not any(await api.read_all("/api/v1/endpoints", has_ready_address, fieldSelector=fields)):
        return scope.failing(f"its Service {name} has no ready pod")
    return None
