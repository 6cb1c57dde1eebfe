"""Admission webhooks that do not respond: whether waiting can help, and how to bypass them."""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.objects.dependencies import runs_pods
from orchestrator.core.objects.recovery import NAMESPACES, ObjectsByKey
from orchestrator.core.objects.unblock import UnblockSteps, patch
from orchestrator.core.text import join_names
from orchestrator.kubernetes.registry import ObjectKey

Object = Mapping[str, Any]

_NEEDED_BY_PODS = ("configmaps", "persistentvolumeclaims", "secrets", "serviceaccounts")


@dataclass(frozen=True, slots=True)
class RequiredWebhook:
    """A webhook that rejects requests while it is down. ``service`` is None if it is called by a URL."""

    configuration: ObjectKey
    name: str
    service: ObjectKey | None


def unresponsive_webhooks(
    names: Collection[str], configurations: Mapping[str, Iterable[Object]]
) -> list[RequiredWebhook]:
    """Return these webhooks and all that share their Services: the API server reports only the first failure."""
    webhooks: list[RequiredWebhook] = []
    for resource, listed in configurations.items():
        for configuration in listed:
            webhooks += strict_webhooks(resource, configuration)
    failed = [webhook for webhook in webhooks if webhook.name in names]
    services = {webhook.service for webhook in failed if webhook.service}
    siblings = [webhook for webhook in webhooks if webhook.service in services]
    return list(dict.fromkeys(failed + siblings))


def strict_webhooks(resource: str, configuration: Object) -> Iterable[RequiredWebhook]:
    key = ObjectKey(resource, "", configuration["metadata"]["name"])
    for entry in configuration.get("webhooks") or ():
        if entry.get("failurePolicy") == "Ignore":
            continue
        target = entry["clientConfig"].get("service")
        service = ObjectKey("services", target["namespace"], target["name"]) if target else None
        yield RequiredWebhook(key, entry["name"], service)


def backend_objects(service: ObjectKey, values: ObjectsByKey) -> set[ObjectKey]:
    """Return the objects without which a webhook's Service cannot respond, as far as ``values`` show them."""
    needed = {service, service._replace(resource="endpoints"), ObjectKey(NAMESPACES, "", service.namespace)}
    selector = values.get(service, {}).get("spec", {}).get("selector")
    if not selector:
        return needed
    neighbours = [key for key in values if key.namespace == service.namespace]
    mountable = [key for key in neighbours if key.resource in _NEEDED_BY_PODS]
    for key in neighbours:
        if not runs_pods(values[key]):
            continue
        pod = values[key].get("spec", {}).get("template", values[key])
        labels = pod.get("metadata", {}).get("labels") or {}
        if selector.items() <= labels.items():
            # A pod can name a Secret or a ConfigMap in a dozen fields.
            spec = json.dumps(pod.get("spec"))
            needed |= {key, *(one for one in mountable if json.dumps(one.name) in spec)}
    return needed


def bypass(webhooks: Sequence[RequiredWebhook]) -> UnblockSteps:
    """Bypass the webhooks while they are down. Unlike deleting them, that is easy to revert."""
    if not webhooks:
        return UnblockSteps()
    names = join_names(sorted({webhook.name for webhook in webhooks}))
    way = UnblockSteps()
    way.before.append(f"allow all writes, unchecked, while there is no response from {names}:")
    way.after.append("when the webhook's pods are ready, or if you abandon the recovery, enforce it again:")
    for key in sorted({webhook.configuration for webhook in webhooks}):
        entries = [webhook.name for webhook in webhooks if webhook.configuration == key]
        way.before += patch([key], _failure_policy(entries, "Ignore"))
        way.after += patch([key], _failure_policy(entries, "Fail"))
    return way


def _failure_policy(names: Sequence[str], policy: str) -> Object:
    return {"webhooks": [{"name": name, "failurePolicy": policy} for name in names]}
