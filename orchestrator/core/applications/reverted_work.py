"""Find what the restore reverts, and a Job could have written.

That is an object which differs from the snapshot, and which a role of the Job's ServiceAccount lets it write. Nothing
records who has written an object, so this is only evidence. Only names leave this module.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from functools import cache, partial
from itertools import product
from typing import NamedTuple, override

from orchestrator.core.applications.configuration import DataSource, has_same_data
from orchestrator.core.applications.job_roles import (
    DELETING,
    STORING,
    UPDATING,
    job_roles,
    names_resource,
    secret_rules,
    secret_writers,
    writable_resources,
)
from orchestrator.core.model.applications import RestoredObjects, SecretWriters
from orchestrator.core.model.job_work import ANY_SECRET, JobRoles, RevertedWork, RoleGrant, WriteRule
from orchestrator.core.text import MAX_LISTED
from orchestrator.kubernetes.declared import declared_state
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.outline_store import OutlineStore, kind_of
from orchestrator.kubernetes.outlines import KINDS, is_terminating, read_outline
from orchestrator.kubernetes.registry import ObjectKey

HELM_RECORD = "sh.helm.release."
_KEPT_IF_NEWER = ("nodes", "persistentvolumes")
_WORKLOADS = ("deployments", "statefulsets")


class _Change(NamedTuple):
    """A reverted object, and the verbs with which a Job could have made the change."""

    key: ObjectKey
    verbs: frozenset[str]

    @property
    def is_renewal(self) -> bool:
        """Whether it may be a new token or password. A deleted Secret is the work of a clean-up."""
        is_stored_secret = self.key.resource == "secrets" and self.verbs != DELETING
        return is_stored_secret and not self.key.name.startswith(HELM_RECORD)

    @override
    def __str__(self) -> str:
        return f"{KINDS.get(self.key.resource, self.key.resource)} {self.key.full_name}"


@dataclass(frozen=True, slots=True)
class WorkAtStake:
    """``reverted`` is by subject, such as `CronJob shop/night`. It is None if no objects were compared."""

    roles: JobRoles
    secret_writers: SecretWriters
    reverted: Mapping[str, RevertedWork] | None = None

    def of(self, kind: str, name: str, *, is_recorded: bool = True) -> RevertedWork:
        """Unless the run ``is_recorded`` in the live objects, they may lack its writes too. Then the role decides."""
        subject = f"{kind} {name}"
        compared = (self.reverted or {}).get(subject, RevertedWork())
        if compared.secrets or (self.reverted is not None and is_recorded):
            return compared
        writers = self.secret_writers.cron_jobs if kind == "CronJob" else self.secret_writers.jobs
        if name not in writers:
            return compared
        return replace(compared, secrets=_secrets_by_role(self.roles, subject))


def _secrets_by_role(roles: JobRoles, subject: str) -> tuple[str, ...]:
    names: set[str] = set()
    for grant, rule in secret_rules(roles, subject):
        prefix = f"{grant.namespace}/" if grant.namespace else ""
        names.update(f"Secret {prefix}{name}" for name in rule.names)
    return tuple(sorted(names)) or ANY_SECRET.secrets


NO_WORK = WorkAtStake(JobRoles(), SecretWriters())


def work_at_stake(snapshot: OutlineStore, live: OutlineStore | None) -> WorkAtStake:
    roles = job_roles(snapshot)
    if live is None:
        return WorkAtStake(roles, secret_writers(roles))
    deleted = {name for name in snapshot.names("Namespace") if is_namespace_deleted(snapshot, live, name)}
    changes: list[_Change] = []
    for resource in sorted(writable_resources(roles, snapshot)):
        changes += _changes(snapshot, live, resource, writable_namespaces(roles, resource), deleted)
    return WorkAtStake(roles, secret_writers(roles), _by_subject(roles, changes))


def is_namespace_deleted(snapshot: OutlineStore, live: OutlineStore | None, name: str) -> bool:
    """Return whether a namespace has lost its contents. It may still be terminating, or have been recreated."""
    if live is None or live.has_same_value(snapshot, "Namespace", name):
        return False
    if name not in live.names("Namespace"):
        return True
    stored = snapshot.get("Namespace", name)
    current = live.get("Namespace", name)
    if stored is None or current is None:
        return False
    return is_terminating(current) or current.metadata.uid != stored.metadata.uid


def later_work_at_stake(planned: RestoredObjects, written: Collection[ObjectKey] | None) -> WorkAtStake:
    """Add the objects that were ``written`` after the plan. Only their keys are known, if anything is."""
    if written is None or planned.reverted_work is None:
        return WorkAtStake(planned.job_roles, planned.secret_writers)
    reverted = dict(planned.reverted_work)
    changes = [_Change(key, STORING) for key in written if key.resource not in _KEPT_IF_NEWER]
    for subject, later in _by_subject(planned.job_roles, changes).items():
        earlier = reverted.get(subject, RevertedWork())
        secrets = tuple(dict.fromkeys((*later.secrets, *earlier.secrets)))
        others = tuple(dict.fromkeys((*later.others, *earlier.others)))
        reverted[subject] = RevertedWork(secrets=secrets, others=others, omitted=max(earlier.omitted, later.omitted))
    return WorkAtStake(planned.job_roles, planned.secret_writers, reverted)


def writable_namespaces(roles: JobRoles, resource: str) -> set[str | None]:
    """Return where any Job may write a resource. None stands for everywhere."""
    naming = set()
    for role, rules in roles.rules.items():
        if any(names_resource(rule, resource) for rule in rules):
            naming.add(role)
    grants = [*of_subject for of_subject in roles.grants.values()]
    return {grant.namespace for grant in grants if grant.role in naming}


def _changes(
    snapshot: OutlineStore,
    live: OutlineStore,
    resource: str,
    namespaces: Collection[str | None],
    deleted: Collection[str],
) -> Iterator[_Change]:
    kind = kind_of(resource)
    for full_name in {*snapshot.names(kind), *live.names(kind)}:
        namespace, _, name = full_name.rpartition("/")
        if live.shares(snapshot, kind, full_name) or not (None in namespaces or namespace in namespaces):
            continue
        if full_name not in snapshot.names(kind):
            verbs = None if resource in _KEPT_IF_NEWER else STORING
        elif full_name not in live.names(kind) and namespace in deleted:
            # No Job has deleted it, but one may have renewed it before it went with its namespace.
            verbs = STORING if resource == "secrets" else None
        elif full_name not in live.names(kind):
            verbs = DELETING
        else:
            verbs = rewriting_verbs(snapshot, live, kind, full_name)
        if verbs:
            yield _Change(ObjectKey(resource, namespace, name), verbs)


def rewriting_verbs(snapshot: OutlineStore, live: OutlineStore, kind: str, name: str) -> frozenset[str] | None:
    """Return None if the object is the same. Equal bytes show that without any key."""
    if snapshot.value(kind, name) == live.value(kind, name):
        return None
    try:
        old = snapshot.plain_value(kind, name)
        new = live.plain_value(kind, name)
        if kind == "Secret":
            is_same = has_same_data(snapshot, live, DataSource(kind, name))
        else:
            is_same = declared_state(old) == declared_state(new)
        is_recreated = _uid(old) != _uid(new)
    except ObjectError:  # it is encrypted, or was too much to read
        return STORING
    if is_same:
        return None
    return STORING if is_recreated else UPDATING


def _uid(value: bytes) -> str:
    return str(read_outline("Authorship", value).metadata.uid)


def _by_subject(roles: JobRoles, changes: Iterable[_Change]) -> dict[str, RevertedWork]:
    by_namespace: dict[str | None, list[_Change]] = defaultdict(list)
    for change in changes:
        by_namespace[None].append(change)
        by_namespace[change.key.namespace].append(change)
    # Many Jobs share a ServiceAccount.
    work_of = cache(partial(_reverted_work, roles, by_namespace))
    found = {subject: work_of(grants) for subject, grants in roles.grants.items()}
    return {subject: work for subject, work in found.items() if work.names}


def _reverted_work(
    roles: JobRoles, by_namespace: Mapping[str | None, Sequence[_Change]], grants: tuple[RoleGrant, ...]
) -> RevertedWork:
    renewals = set()
    others = set()
    for grant in grants:
        for change, rule in product(by_namespace.get(grant.namespace, ()), roles.rules[grant.role]):
            if not _allows(rule, change):
                continue
            if change.is_renewal and not rule.is_implied:
                renewals.add(change)
            else:
                others.add(change)
    others -= renewals
    named = RevertedWork(secrets=_first_names(renewals), others=_first_names(others))
    return replace(named, omitted=len(renewals) + len(others) - len(named.names))


def _allows(rule: WriteRule, change: _Change) -> bool:
    if rule.is_implied and not change.is_renewal:
        return False
    is_named = not rule.names or change.key.name in rule.names
    return is_named and not change.verbs.isdisjoint(rule.verbs) and names_resource(rule, change.key.resource)


def _first_names(changes: Collection[_Change]) -> tuple[str, ...]:
    """Put the workloads first: a reverted one may be down."""
    ordered = sorted(changes, key=lambda change: (change.key.resource not in _WORKLOADS, change.key))
    return tuple(map(str, ordered[:MAX_LISTED]))
