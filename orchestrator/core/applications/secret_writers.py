"""The Jobs and CronJobs that may renew a token or a password in a Secret. The restore reverts that work.

A role counts only if it names Secrets. One for all resources, such as `cluster-admin`, says nothing about the Job.

Source: kubernetes/kubernetes pkg/registry/rbac/validation/rule.go.
"""

from collections.abc import Iterator
from typing import NamedTuple

from orchestrator.core.model.applications import SecretWriters
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, has_finished

_WRITING_VERBS = frozenset(("create", "update", "patch", "delete", "deletecollection", "*"))
_CORE_GROUPS = frozenset(("", "*"))


class _Subject(NamedTuple):
    """A user or a group. A ServiceAccount is a user with a special name."""

    kind: str
    name: str


def secret_writers(snapshot: OutlineStore) -> SecretWriters:
    unfinished = [name for name, job in snapshot.items("Job") if not has_finished(job)]
    if not (unfinished or snapshot.names("CronJob")):
        return SecretWriters()
    allowed = set(_subjects_that_write_secrets(snapshot))
    cron_jobs = []
    for name in sorted(snapshot.names("CronJob")):
        cron_job = snapshot.get("CronJob", name, "CronJobRuns")
        if cron_job and not allowed.isdisjoint(_subjects_of(name, cron_job.spec.jobTemplate)):
            cron_jobs.append(name)
    jobs = []
    for name in sorted(unfinished):
        job = snapshot.get("Job", name, "JobRuns")
        if job and not allowed.isdisjoint(_subjects_of(name, job)):
            jobs.append(name)
    return SecretWriters(cron_jobs=tuple(cron_jobs), jobs=tuple(jobs))


def _subjects_of(name: str, job: Outline) -> list[_Subject]:
    namespace = name.partition("/")[0]
    account = job.spec.template.spec.serviceAccountName or "default"
    return [_service_account(namespace, account), _Subject("Group", f"system:serviceaccounts:{namespace}")]


def _service_account(namespace: str, name: str) -> _Subject:
    return _Subject("User", f"system:serviceaccount:{namespace}:{name}")


def _subjects_that_write_secrets(snapshot: OutlineStore) -> Iterator[_Subject]:
    for kind in ("RoleBinding", "ClusterRoleBinding"):
        for name, binding in snapshot.items(kind):
            namespace = name.rpartition("/")[0]
            if binding.roleRef.kind == "Role":
                role = snapshot.get("Role", f"{namespace}/{binding.roleRef.name}")
            else:
                role = snapshot.get("ClusterRole", binding.roleRef.name)
            if role is None or not any(map(_writes_secrets, role.rules)):
                continue
            for subject in binding.subjects:
                if subject.kind == "ServiceAccount":
                    yield _service_account(subject.namespace or namespace, subject.name)
                else:
                    yield _Subject(subject.kind, subject.name)


def _writes_secrets(rule: Outline) -> bool:
    names_secrets = "secrets" in rule.resources and not _CORE_GROUPS.isdisjoint(rule.apiGroups)
    return names_secrets and not _WRITING_VERBS.isdisjoint(rule.verbs)
