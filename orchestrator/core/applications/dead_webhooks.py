"""Find the webhooks that were dead in the snapshot, and still are, like one whose operator was removed long ago.

The restore has not broken these. Nothing is known of a webhook with a URL, or with a Service for an external name.
"""

from collections.abc import Iterator

from orchestrator.core.applications.services import ready_endpoints
from orchestrator.core.model.applications import DeadWebhook
from orchestrator.kubernetes.outline_store import OutlineStore

_RESOURCES = {
    "MutatingWebhookConfiguration": "mutatingwebhookconfigurations",
    "ValidatingWebhookConfiguration": "validatingwebhookconfigurations",
}


def dead_webhooks(snapshot: OutlineStore, live: OutlineStore | None) -> list[DeadWebhook]:
    """Without live objects there are none: someone may have deleted the webhook, which the restore brings back."""
    stored = unserved_webhooks(snapshot)
    if live is None or not stored:
        return []
    still_unserved = unserved_webhooks(live)
    return [webhook for webhook in stored if webhook in still_unserved]


def unserved_webhooks(store: OutlineStore) -> dict[DeadWebhook, str]:
    """Return the webhooks that refuse writes and have no ready backend, each with its Service."""
    candidates = {webhook: service for webhook, service in _strict_webhooks(store) if not _may_serve(store, service)}
    served = ready_endpoints(store) if candidates else {}
    return {webhook: service for webhook, service in candidates.items() if service not in served}


def _strict_webhooks(store: OutlineStore) -> Iterator[tuple[DeadWebhook, str]]:
    for kind, resource in _RESOURCES.items():
        for name, configuration in store.items(kind):
            for hook in configuration.webhooks:
                service = hook.clientConfig.service
                if service.name and hook.failurePolicy != "Ignore":
                    webhook = DeadWebhook(configuration=f"{resource}/{name}", name=hook.name)
                    yield webhook, f"{service.namespace}/{service.name}"


def _may_serve(store: OutlineStore, name: str) -> bool:
    if name not in store.names("Service"):
        return False
    service = store.get("Service", name)
    endpoints = store.get("Endpoints", name)
    if service is None or endpoints is None:  # it is unreadable, or has no selector
        return True
    return any(subset.addresses for subset in endpoints.subsets)
