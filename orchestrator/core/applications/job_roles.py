"""What the roles of Jobs and CronJobs let them write.

A role counts for the resources that it names. One for all resources, such as `cluster-admin`, says nothing about the
Job. It counts only for renewed Secrets, because nothing else would tell the operator of an expired token.

Source: kubernetes/kubernetes pkg/registry/rbac/validation/rule.go.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import cache, partial
from itertools import product
from typing import NamedTuple

from orchestrator.core.model.applications import SecretWriters
from orchestrator.core.model.job_work import JobRoles, RoleGrant, WriteRule
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, has_finished
from orchestrator.kubernetes.registry import api_resource, stored_resource

UPDATING = frozenset(("update", "patch"))
STORING = UPDATING | {"create"}
DELETING = frozenset(("delete", "deletecollection"))
_WRITING_VERBS = STORING | DELETING
_SELF_CHANGING = frozenset(
    ("events", "leases", "endpoints", "endpointslices", "pods", "jobs", "replicasets", "controllerrevisions")
)
"""These differ from every snapshot, whatever a Job does. The last two follow their workloads."""
_NARROW = frozenset(("secrets", "serviceaccounts", "serviceaccounts/token", "events", "leases"))
_NARROW_GROUPS = frozenset(("", "*", "events.k8s.io", "coordination.k8s.io"))
"""In any other API group, `secrets` and `serviceaccounts` are custom resources, such as those of a cloud."""
_REVIEWS = ("tokenreviews", "accessreviews", "rulesreviews", "subjectreviews")
"""The endings of the resources that are created only to ask a question. Nothing is stored."""


class _Subject(NamedTuple):
    """A user or a group. A ServiceAccount is a user with a special name."""

    kind: str
    name: str


def job_roles(snapshot: OutlineStore) -> JobRoles:
    templates = dict(_job_templates(snapshot))
    if not templates:
        return JobRoles()
    bound = _grants_by_subject(snapshot)
    rules: dict[str, tuple[WriteRule, ...]] = {}
    grants = {}
    narrow = []
    is_narrow = cache(partial(_is_narrow, snapshot))
    for workload, (name, template) in sorted(templates.items()):
        own = dict.fromkeys(grant for subject in _subjects_of(name, template) for grant in bound.get(subject, ()))
        for grant in own:
            if grant.role not in rules:
                rules[grant.role] = tuple(_write_rules(snapshot, grant.role))
        if writing := tuple(grant for grant in own if rules[grant.role]):
            grants[workload] = writing
            if workload == f"CronJob {name}" and all(is_narrow(grant.role) for grant in own):
                narrow.append(name)
    rules = {role: found for role, found in rules.items() if found}
    return JobRoles(rules=rules, grants=grants, narrow=tuple(narrow))


def secret_writers(roles: JobRoles) -> SecretWriters:
    names_by_kind = defaultdict(list)
    for workload in roles.grants:
        if any(secret_rules(roles, workload)):
            kind, name = workload.split(" ", 1)
            names_by_kind[kind].append(name)
    return SecretWriters(cron_jobs=tuple(names_by_kind["CronJob"]), jobs=tuple(names_by_kind["Job"]))


def secret_rules(roles: JobRoles, subject: str) -> Iterator[tuple[RoleGrant, WriteRule]]:
    """Yield the rules that name Secrets, and allow more than to delete them."""
    for grant in roles.grants.get(subject, ()):
        for rule in roles.rules[grant.role]:
            if names_resource(rule, "secrets") and not rule.is_implied and STORING.intersection(rule.verbs):
                yield grant, rule


def names_resource(rule: WriteRule, resource: str) -> bool:
    """``resource`` is named as in an `ObjectKey`."""
    group, _, plural = api_resource(resource).partition("/")
    return f"{group}/{plural}" in rule.resources or f"*/{plural}" in rule.resources


def writable_resources(roles: JobRoles, snapshot: OutlineStore) -> set[str]:
    """Return the resources that any role names, as in an `ObjectKey`."""
    rules = [*of_role for of_role in roles.rules.values()]
    named = {*rule.resources for rule in rules}
    candidates = {*filter(None, map(stored_resource, named)), *snapshot.resources()}
    return {resource for resource in candidates if any(names_resource(rule, resource) for rule in rules)}


def _job_templates(snapshot: OutlineStore) -> Iterator[tuple[str, tuple[str, Outline]]]:
    for name in snapshot.names("CronJob"):
        if cron_job := snapshot.get("CronJob", name, "CronJobRuns"):
            yield f"CronJob {name}", (name, cron_job.spec.jobTemplate)
    for name, job in snapshot.items("Job"):
        if not has_finished(job) and (template := snapshot.get("Job", name, "JobRuns")):
            yield f"Job {name}", (name, template)


def _subjects_of(name: str, job: Outline) -> list[_Subject]:
    namespace = name.partition("/")[0]
    account = job.spec.template.spec.serviceAccountName or "default"
    groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}")
    return [_service_account(namespace, account), *(_Subject("Group", group) for group in groups)]


def _service_account(namespace: str, name: str) -> _Subject:
    return _Subject("User", f"system:serviceaccount:{namespace}:{name}")


def _grants_by_subject(snapshot: OutlineStore) -> dict[_Subject, list[RoleGrant]]:
    grants = defaultdict(list)
    for kind in ("RoleBinding", "ClusterRoleBinding"):
        for name, binding in snapshot.items(kind):
            namespace = name.rpartition("/")[0]
            role = binding.roleRef.name
            if binding.roleRef.kind == "Role":
                role = f"{namespace}/{role}"
            grant = RoleGrant(role=role, namespace=namespace or None)
            for subject in binding.subjects:
                if subject.kind == "ServiceAccount":
                    grants[_service_account(subject.namespace or namespace, subject.name)].append(grant)
                else:
                    grants[_Subject(subject.kind, subject.name)].append(grant)
    return grants


def _role_kind(name: str) -> str:
    return "Role" if "/" in name else "ClusterRole"


def _writing_verbs(rule: Outline) -> tuple[str, ...]:
    return tuple(sorted(_WRITING_VERBS if "*" in rule.verbs else _WRITING_VERBS.intersection(rule.verbs)))


def _is_narrow(snapshot: OutlineStore, name: str) -> bool:
    role = snapshot.get(_role_kind(name), name)
    if role is None:  # a missing role allows nothing, but an unreadable one may allow anything
        return name not in snapshot.names(_role_kind(name))
    written = [*product(rule.apiGroups, rule.resources) for rule in role.rules if _writing_verbs(rule)]
    stored = [(group, resource) for group, resource in written if not resource.endswith(_REVIEWS)]
    return all(group in _NARROW_GROUPS and resource in _NARROW for group, resource in stored)


def _write_rules(snapshot: OutlineStore, name: str) -> Iterator[WriteRule]:
    role = snapshot.get(_role_kind(name), name)
    for rule in role.rules if role else ():
        verbs = _writing_verbs(rule)
        names = tuple(rule.resourceNames)
        # Of all subresources, only `scale` changes what someone has declared.
        plurals = {resource.removesuffix("/scale") for resource in rule.resources} - {"*", *_SELF_CHANGING}
        plurals = {plural for plural in plurals if "/" not in plural}
        resources = sorted(f"{group}/{plural}" for group, plural in product(rule.apiGroups, plurals))
        if verbs and resources:
            yield WriteRule(resources=tuple(resources), verbs=verbs, names=names)
        if verbs and "*" in rule.resources and {"", "*"}.intersection(rule.apiGroups):
            yield WriteRule(resources=("/secrets",), verbs=verbs, names=names, is_implied=True)
