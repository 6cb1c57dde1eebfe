"""Find out whether the API server can call an admission webhook, with a dry run of a write that the webhook matches.

A validating webhook sees only valid objects, so most dry runs resend an existing object. Admission comes before the
check that a name is free. Source: k8s.io/apiserver pkg/registry/generic/registry/store.go, `Create`.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from urllib.parse import quote

from orchestrator.core.health.lists import Object, name_of, quote_message, selector_text
from orchestrator.core.health.result import FailingWebhook
from orchestrator.core.hosts.api_calls import MERGE_PATCH, ApiRequest, ApiResponse
from orchestrator.core.objects.webhooks import RequiredWebhook, strict_webhooks
from orchestrator.kubernetes.registry import BUILT_IN_GROUPS

_RESTRICTED = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""Pod Security would reject any other container before the validating webhooks are called."""
_POD_SPEC = {"containers": [{"name": "check", "image": "pause", "securityContext": _RESTRICTED}]}
_INVENTED = ("pods", "configmaps", "secrets", "serviceaccounts")
"""The resources for which `invented_write` creates a valid object."""
_EXAMPLE_BY_GROUP = {"": "configmaps", "*": "configmaps", "apps": "deployments"}


@dataclass(frozen=True, slots=True)
class Target:
    """A resource that a webhook matches: when an object is created, or else when it is updated."""

    api: str
    resource: str
    is_creation: bool

    @property
    def can_invent(self) -> bool:
        return self.is_creation and self.api == "/api/v1" and self.resource in _INVENTED

    def path(self, namespace: str = "") -> str:
        scope = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        return f"{self.api}{scope}/{quote(self.resource, safe='')}"


@dataclass(frozen=True, slots=True)
class WebhookScope:
    """The writes that a webhook matches. ``labels`` satisfy its objectSelector."""

    webhook: RequiredWebhook
    resources: tuple[str, ...]
    targets: tuple[Target, ...]
    namespace_selector: str
    object_selector: str
    labels: Object
    has_conditions: bool
    matches_built_in: bool

    def failing(self, reason: str) -> FailingWebhook:
        key = self.webhook.configuration
        configuration = f"{key.resource}/{key.name}"
        return FailingWebhook(
            name=self.webhook.name,
            configuration=configuration,
            resources=self.resources,
            reason=reason,
            matches_built_in=self.matches_built_in,
        )

    def was_called(self, response: ApiResponse) -> bool:
        """Return whether the response shows that the webhook works. A denial is its policy, not a failure."""
        if f'webhook "{self.webhook.name}" denied' in response.message:
            return True
        has_passed = response.is_success or response.body.get("reason") == "AlreadyExists"
        return has_passed and not self.has_conditions


@dataclass(frozen=True, slots=True)
class Write:
    namespace: str
    request: ApiRequest


def read_scopes(resource: str, configuration: Object) -> list[WebhookScope]:
    """Return the webhooks of a configuration that block writes while they are down."""
    entries = {entry["name"]: entry for entry in configuration.get("webhooks", ())}
    scopes = [_scope(webhook, entries[webhook.name]) for webhook in strict_webhooks(resource, configuration)]
    return [scope for scope in scopes if scope.resources]


def _scope(webhook: RequiredWebhook, entry: Object) -> WebhookScope:
    rules = entry.get("rules", ())
    targets = [*_targets(rule) for rule in rules]
    selector = entry.get("objectSelector", {})
    labels = dict(selector.get("matchLabels", {}))
    for expression in selector.get("matchExpressions", ()):
        if expression["operator"] in ("In", "Exists"):
            labels.setdefault(expression["key"], expression.get("values", ["check"])[0])
    resources = {str(resource) for rule in rules for resource in rule["resources"]}
    has_conditions = "matchConditions" in entry or any(rule.get("scope") == "Cluster" for rule in rules)
    groups = {str(group) for rule in rules for group in rule["apiGroups"]}
    return WebhookScope(
        webhook=webhook,
        resources=tuple(sorted(resources)),
        targets=tuple(sorted(targets, key=lambda target: not target.can_invent)),
        namespace_selector=selector_text(entry.get("namespaceSelector", {})),
        object_selector=selector_text(selector),
        labels=labels,
        has_conditions=has_conditions,
        matches_built_in=not groups.isdisjoint({"*", *BUILT_IN_GROUPS}),
    )


def _targets(rule: Object) -> Iterator[Target]:
    """Yield the resources that a dry run can test. Deletions, subresources and existing Secrets are excluded."""
    is_creation = not {"CREATE", "*"}.isdisjoint(rule["operations"])
    if not is_creation and "UPDATE" not in rule["operations"]:
        return
    version = quote(rule["apiVersions"][0].replace("*", "v1"), safe="")
    for group, pattern in product(rule["apiGroups"][:10], rule["resources"][:10]):
        api = "/api/v1" if group in ("", "*") else f"/apis/{quote(group, safe='')}/{version}"
        resource = _EXAMPLE_BY_GROUP.get(group) if pattern in ("*", "*/*") else str(pattern)
        if resource is None or "/" in resource:
            continue
        if is_creation or resource != "secrets":
            yield Target(api, resource, is_creation)


def invented_write(scope: WebhookScope, target: Target, namespace: str) -> ApiRequest:
    # The path gives the object its kind, and the other kinds ignore the spec.
    value = {"metadata": {"generateName": "orchestrator-check-", "labels": scope.labels}, "spec": _POD_SPEC}
    return ApiRequest("POST", f"{target.path(namespace)}?dryRun=All", value)


def repeated_write(target: Target, value: Object) -> Write:
    """Return a write of an existing object. It would change nothing even if it were not a dry run."""
    namespace = str(value["metadata"].get("namespace", ""))
    path = target.path(namespace)
    name = name_of(value)
    if target.is_creation:
        metadata = {"name": name, "labels": value["metadata"].get("labels")}
        request = ApiRequest("POST", f"{path}?dryRun=All", {**value, "metadata": metadata})
    else:
        request = ApiRequest("PATCH", f"{path}/{quote(name, safe='')}?dryRun=All", {}, MERGE_PATCH)
    return Write(name if target.resource == "namespaces" else namespace, request)


def call_failure(response: ApiResponse) -> str:
    """Return the cause from `failed calling webhook "NAME": failed to call webhook: Post "URL": CAUSE`."""
    return quote_message(response.message.split('": ', 2)[-1])


def selects_pods(service: Object) -> bool:
    return bool(service["spec"].get("selector"))


def has_ready_address(endpoints: Object) -> bool:
    return any(subset.get("addresses") for subset in endpoints.get("subsets", ()))
