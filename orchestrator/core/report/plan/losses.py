"""A short summary of what a restore loses: three object counts, followed by the worst losses.

The input is the restore's cost, which lists the Kubernetes objects that have changed since the snapshot.
"""

from copy import replace
from dataclasses import dataclass

from orchestrator.core.model.cost import ATTACHMENTS, MAX_EXTERNAL_NAMES, VOLUMES, ChangeKind, Cost, ResourceCost
from orchestrator.core.model.losses import LossReason
from orchestrator.core.model.plan import Plan
from orchestrator.core.text import agree, join_names, pluralize, printable
from orchestrator.kubernetes.outlines import MACHINES, NODE_CLAIMS
from orchestrator.kubernetes.registry import OTHER_KEYS, singular_resource

MAX_WORST_LOSSES = 3
"""The maximum number of losses that the summary describes."""
_NAMESPACES = "namespaces"
"""Deleted namespaces are listed first, because an operator who deleted one by mistake looks for its name."""
_IRREPLACEABLE = ("secrets", VOLUMES, "persistentvolumeclaims", "namespaces")
"""Resources that applying a file cannot recreate, worst loss first. Custom resources rank right after these."""
EPHEMERAL = frozenset(("events", "leases", "masterleases", "peerserverleases"))
"""Resources that Kubernetes itself rewrites every few seconds."""
_REPORTED_AS_EFFECTS = frozenset(
    "certificatesigningrequests controllerrevisions cronjobs csinodes daemonsets deployments endpoints endpointslices "  # noqa: SIM905
    "ipaddresses jobs nodes persistentvolumeclaims persistentvolumes pods ranges replicasets statefulsets".split()
) | {OTHER_KEYS, ATTACHMENTS, NODE_CLAIMS, MACHINES}
"""Workloads and their bookkeeping. The plan says what happens to the applications instead of counting these."""
_CHANGE_LABELS = {
    ChangeKind.CREATED: "will be deleted",
    ChangeKind.CHANGED: "will be reverted",
    ChangeKind.DELETED: "will be recreated",
}
_CHANGE_VERBS = {ChangeKind.CREATED: "deletes", ChangeKind.CHANGED: "reverts", ChangeKind.DELETED: "recreates"}
_MAX_NAMED = 2
MAX_RETURNING = 2
"""The maximum number of resources whose deleted objects the summary lists. The restore recreates these objects."""


@dataclass(frozen=True, slots=True)
class LossSummary:
    """A summary of the changes since the snapshot, which a restore undoes.

    Attributes:
        created: The number of objects created since the snapshot, without events and leases.
        changed: The number of objects changed since the snapshot, without events and leases.
        deleted: The number of objects deleted since the snapshot, without events and leases.
        ephemeral: The number of changes to events and leases, which Kubernetes recreates anyway.
        worst: The worst losses, followed by the deleted objects that the restore recreates.
    """

    created: int
    changed: int
    deleted: int
    ephemeral: int
    worst: tuple[tuple[ResourceCost, ChangeKind], ...]


def durable_resources(cost: Cost) -> tuple[ResourceCost, ...]:
    """Return the changed resources that Kubernetes does not recreate by itself, worst loss first."""
    durable = (row for row in cost.resources if row.resource not in EPHEMERAL)
    return tuple(sorted(durable, key=lambda row: (_rank(row.resource), row.resource)))


def summarize_losses(cost: Cost) -> LossSummary:
    """Count the changes that the restore undoes, and describe the worst of them."""
    durable = durable_resources(cost)
    ephemeral = sum(
        row.changes(change).total for row in cost.resources if row.resource in EPHEMERAL for change in ChangeKind
    )
    created, changed, deleted = (sum(row.changes(change).total for row in durable) for change in ChangeKind)
    named = [row for row in durable if row.resource not in _REPORTED_AS_EFFECTS]
    lost = [
        (row, change)
        for row in named
        for change in (ChangeKind.CREATED, ChangeKind.CHANGED)
        if row.changes(change).total
    ]
    worst = sorted(lost, key=_worst_first)[:MAX_WORST_LOSSES]
    deletions = sorted(
        (row for row in named if row.changes(ChangeKind.DELETED).total), key=lambda row: row.resource != _NAMESPACES
    )
    worst += [(row, ChangeKind.DELETED) for row in deletions[:MAX_RETURNING]]
    return LossSummary(created, changed, deleted, ephemeral, tuple(worst))


def _worst_first(loss: tuple[ResourceCost, ChangeKind]) -> tuple[int, bool, int, str]:
    """Return a key that sorts by the resource's rank, then puts created before changed, then larger counts first."""
    row, change = loss
    return _rank(row.resource), change is ChangeKind.CHANGED, -row.changes(change).total, row.resource


def _rank(resource: str) -> int:
    if resource in _IRREPLACEABLE:
        return _IRREPLACEABLE.index(resource)
    return len(_IRREPLACEABLE) if "." in resource else len(_IRREPLACEABLE) + 1


def _describe_changes(row: ResourceCost, change: ChangeKind) -> str:
    changes = row.changes(change)
    names = join_names(changes.names, MAX_EXTERNAL_NAMES, total=changes.total)
    resource = agree(changes.total, singular_resource(row.resource), row.resource)
    return printable(f"{changes.total:,} {resource} {_CHANGE_LABELS[change]}: {names}")


def format_loss_counts(cost: Cost) -> str:
    """Return one sentence with the numbers of objects that the restore deletes, reverts and recreates."""
    if not cost.compared_with:
        return printable(f"the objects were not compared: {cost.reason}")
    summary = summarize_losses(cost)
    if not cost.one_history:  # only the names of the keys could be compared
        return (
            f"{pluralize(summary.created, 'object')} will be deleted and {summary.deleted:,} recreated; "
            "how many will change is unknown"
        )
    if not summary.created + summary.changed + summary.deleted + cost.kept:
        return "nothing was created, changed or deleted after the snapshot"
    return (
        f"{pluralize(summary.created, 'object')} will be deleted, {summary.changed:,} reverted and "
        f"{summary.deleted:,} recreated"
    )


def _has_counts(plan: Plan) -> bool:
    """If a replay was not compared with the live objects, the WAL shows what is lost."""
    return plan.cost is not None and bool(plan.cost.compared_with or not plan.replay)


def describe_losses(plan: Plan) -> tuple[str, ...]:
    """Return lines that describe everything that is lost if the plan runs, for the report."""
    if plan.cost is None or not _has_counts(plan):
        return plan.lost
    worst = [_describe_changes(row, change) for row, change in summarize_losses(plan.cost).worst]
    return (*plan.lost, format_loss_counts(plan.cost), *worst)


def describe_briefly(plan: Plan, since: str | None) -> list[str]:
    """Return the losses for a plan's summary. The time ``since`` replaces a revision, and objects replace revisions."""
    losses = [loss for loss in plan.losses if loss.reason is not LossReason.EXCLUDED_MASTERS]
    texts = [loss.describe(since) for loss in losses]
    if plan.cost is None or not _has_counts(plan):
        return texts
    summary = summarize_losses(plan.cost)
    is_counted = plan.cost.compared_with and plan.cost.one_history
    if is_counted and losses and losses[0].reason is LossReason.COUNTED_WRITES:
        counts = f"{pluralize(summary.created, 'object')} deleted, {summary.changed:,} reverted"
        texts[0] = replace(losses[0], what=f"{counts}, {summary.deleted:,} recreated").describe(since)
    else:
        texts.append(format_loss_counts(plan.cost))
    if summary.worst:
        texts.append(_name_worst(summary))
    return texts


def _name_worst(summary: LossSummary) -> str:
    """Return a sentence such as `deletes 4 secrets such as shop/key, 13 configmaps; reverts role shop/ci`."""
    phrases_by_change: dict[ChangeKind, list[str]] = {}
    for number, (row, change) in enumerate(summary.worst):
        has_example = number == 0 or row.resource == _NAMESPACES
        phrases_by_change.setdefault(change, []).append(_name_objects(row, change, has_example=has_example))
    return "; ".join(f"{_CHANGE_VERBS[change]} {', '.join(phrases)}" for change, phrases in phrases_by_change.items())


def _name_objects(row: ResourceCost, change: ChangeKind, *, has_example: bool) -> str:
    changes = row.changes(change)
    resource = agree(changes.total, singular_resource(row.resource), row.resource)
    if changes.total == len(changes.names) <= _MAX_NAMED:
        return f"{resource} {' and '.join(changes.names)}"
    if changes.names and has_example:
        return f"{changes.total:,} {resource} such as {changes.names[0]}"
    return f"{changes.total:,} {resource}"
