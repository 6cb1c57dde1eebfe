"""Find the admission webhooks that have rejected a recovery's writes because they are down."""

from collections.abc import Iterable

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.core.objects.recovery import RecoveryPlan
from orchestrator.core.objects.webhooks import RequiredWebhook, backend_objects, unresponsive_webhooks
from orchestrator.kubernetes.registry import ObjectKey


def find_unresponsive(live: LiveApi, rejected: Iterable[ObjectKey]) -> list[RequiredWebhook]:
    names = {live.failed_webhooks.get(key, "") for key in rejected}
    return unresponsive_webhooks(names, live.webhook_configurations)


async def find_deadlocked(live: LiveApi, plan: RecoveryPlan, rejected: Iterable[ObjectKey]) -> list[RequiredWebhook]:
    """Return the webhooks that block the recovery of their own backends, so that waiting cannot help."""
    blocked = {key for key in rejected if live.failed_webhooks.get(key)}
    webhooks = find_unresponsive(live, blocked)
    services = await live.get_core_objects(webhook.service for webhook in webhooks if webhook.service)
    values = {key: response.body for key, response in services.items() if response.is_success}
    values |= {item.key: dict(item.value) for item in plan.items_to_write}
    deadlocked = []
    for service in services:
        blockers = find_unresponsive(live, blocked & backend_objects(service, values))
        deadlocked += [webhook for webhook in blockers if webhook.service == service]
    return deadlocked
