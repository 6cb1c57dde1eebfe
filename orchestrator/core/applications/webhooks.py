"""Find the pods of admission webhooks that could not be recreated, because a webhook that is down would refuse them."""

from collections.abc import Iterable, Iterator

from orchestrator.core.applications.services import ready_endpoints
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_document, as_mapping, as_selector
from orchestrator.kubernetes.selectors import matches_rules, selects


def irreplaceable_backends(snapshot: OutlineStore, removed: set[str]) -> set[str]:
    """Return those of the ``removed`` pods that must stay, because their controllers could not recreate them.

    A webhook is down if all its pods are removed. It comes back if no webhook that is down applies to one of them, and
    that may let another one come back. The webhooks that remain block themselves or each other.
    """
    down = _webhooks_without_pods(snapshot, removed)
    while True:
        blockers = [hook for hook, _ in down]
        stuck = []
        for hook, pods in down:
            if all(_is_refused(pod, blockers, snapshot) for pod in pods):
                stuck.append((hook, pods))
        if len(stuck) == len(down):
            return {*pods for _, pods in stuck}
        down = stuck


def _webhooks_without_pods(snapshot: OutlineStore, removed: set[str]) -> list[tuple[Outline, set[str]]]:
    hooks = list(_hooks_for_new_pods(snapshot))
    endpoints = ready_endpoints(snapshot) if hooks else {}
    down = []
    for hook in hooks:
        service = hook.clientConfig.service
        pods = {endpoint.pod for endpoint in endpoints.get(f"{service.namespace}/{service.name}", ())}
        if pods and pods <= removed:
            down.append((hook, pods))
    return down


def _hooks_for_new_pods(snapshot: OutlineStore) -> Iterator[Outline]:
    for kind in ("MutatingWebhook", "ValidatingWebhook"):
        for name in snapshot.names(f"{kind}Configuration"):
            if configuration := snapshot.get(f"{kind}Configuration", name, f"{kind}Scope"):
                yield from filter(_is_needed_for_new_pods, configuration.webhooks)


def _is_needed_for_new_pods(hook: Outline) -> bool:
    rules = [as_document(rule.inlined) for rule in hook.rules if {"CREATE", "*"} & set(rule.operations)]
    # Conditions, which are not evaluated here, usually exempt the webhook's own pods.
    is_strict = hook.failurePolicy != "Ignore" and not hook.matchConditions
    return is_strict and matches_rules(rules, {"": ("pods",)})


def _is_refused(pod: str, down: Iterable[Outline], snapshot: OutlineStore) -> bool:
    return any(_applies(hook, snapshot, pod) for hook in down)


def _applies(hook: Outline, snapshot: OutlineStore, pod: str) -> bool:
    name = pod.partition("/")[0]
    namespace = snapshot.get("Namespace", name, "NamespaceMetadata")
    labels = as_mapping(namespace.metadata.labels) if namespace else {}
    labels["kubernetes.io/metadata.name"] = name  # The API server adds it when it reads an old namespace.
    own = snapshot.get("Pod", pod, "PodMetadata")
    is_selected = own is None or selects(as_selector(hook.objectSelector), as_mapping(own.metadata.labels))
    return is_selected and selects(as_selector(hook.namespaceSelector), labels)
