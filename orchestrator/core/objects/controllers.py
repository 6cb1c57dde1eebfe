"""Which deletions a recovered controller could finish.

A finalizer does not name its controller. But the controller must be allowed to remove it, so RBAC shows the candidates.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from orchestrator.core.objects.dependencies import CLUSTER_ROLE_BINDINGS, pod_account, runs_pods
from orchestrator.core.objects.recovery import ObjectsByKey
from orchestrator.kubernetes.registry import ObjectKey

Object = Mapping[str, Any]

RBAC_RESOURCES = (CLUSTER_ROLE_BINDINGS, "clusterroles", "rolebindings", "roles")


def may_revive_controller(written: ObjectsByKey) -> bool:
    """Return whether the objects start pods, or restore the permissions of running pods."""
    has_rights = any(key.resource in (*RBAC_RESOURCES, "serviceaccounts") for key in written)
    return has_rights or any(map(runs_pods, written.values()))


def revived_rules(written: ObjectsByKey, live_rbac: ObjectsByKey) -> Iterator[tuple[str, Object]]:
    """Yield the namespace and each RBAC rule for edits that the writes activate. An empty namespace means all."""
    revived = {*written, *(pod_account(key, value) for key, value in written.items() if runs_pods(value))}
    objects = {**live_rbac, **written}
    for key, binding in objects.items():
        if key.resource not in (CLUSTER_ROLE_BINDINGS, "rolebindings") or "roleRef" not in binding:
            continue
        role = _role_of(key, binding)
        accounts = list(_accounts_of(key, binding))
        if not accounts or revived.isdisjoint((key, role, *accounts)):
            continue
        for rule in objects.get(role, {}).get("rules") or ():
            if _allows(rule, "verbs", "update") or _allows(rule, "verbs", "patch"):
                yield key.namespace, rule


def covers(rule: Object, definition: Object) -> bool:
    """Return whether a rule applies to the objects of a CRD."""
    plural, _, group = definition["metadata"]["name"].partition(".")
    return _allows(rule, "apiGroups", group) and _allows(rule, "resources", plural)


def _allows(rule: Object, field: str, value: str) -> bool:
    return not {value, "*"}.isdisjoint(rule.get(field) or ())


def _role_of(key: ObjectKey, binding: Object) -> ObjectKey:
    reference = binding["roleRef"]
    if reference["kind"] == "Role":
        return ObjectKey("roles", key.namespace, reference["name"])
    return ObjectKey("clusterroles", "", reference["name"])


def _accounts_of(key: ObjectKey, binding: Object) -> Iterator[ObjectKey]:
    for subject in binding.get("subjects") or ():
        if subject["kind"] == "ServiceAccount":
            yield ObjectKey("serviceaccounts", subject.get("namespace") or key.namespace, subject["name"])
