"""A short summary of what a restore loses: three object counts, followed by the worst losses."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.core.model.cost import VOLUMES, Change, Cost, ResourceCost
from orchestrator.core.text import pluralize, printable

if TYPE_CHECKING:
    from orchestrator.core.model.plan import Plan

MOST_WORST = 5
"""The most losses that the summary describes."""
_NAMESPACES = "namespaces"
"""Deleted namespaces are listed first, because an operator who deleted one by mistake looks for its name."""
_IRREPLACEABLE = ("secrets", VOLUMES, "persistentvolumeclaims", "namespaces")
"""Resources that cannot be recreated by applying a file, worst loss first. Custom resources rank right after them."""
_EPHEMERAL = frozenset(("events", "leases", "masterleases"))
"""Resources that Kubernetes itself rewrites every few seconds."""
_CHANGE_LABELS = {Change.CREATED: "created since", Change.CHANGED: "changed since", Change.DELETED: "will come back"}
MOST_BACK = 2
"""The most resources that the summary lists as coming back."""


@dataclass(frozen=True, slots=True)
class Losses:
    """A summary of the changes since the snapshot, which a restore undoes.

    Attributes:
        created: The number of objects created since the snapshot, without ephemeral ones.
        changed: The number of objects changed since then, without ephemeral ones.
        deleted: The number of objects deleted since then, without ephemeral ones.
        ephemeral: The number of changes to events and leases, which Kubernetes recreates anyway.
        worst: Descriptions of the worst losses.
        returning: Descriptions of the deleted objects that the restore brings back.
    """

    created: int
    changed: int
    deleted: int
    passing: int
    worst: tuple[str, ...]
    back: tuple[str, ...]


def lasting(cost: Cost) -> tuple[ResourceCost, ...]:
    """Return the changed resources that Kubernetes does not recreate by itself, worst loss first."""
    durable = (row for row in cost.resources if row.resource not in _EPHEMERAL)
    return tuple(sorted(durable, key=lambda row: (_rank(row.resource), row.resource)))


def losses(cost: Cost) -> Losses:
    """Count the changes that the restore undoes, and describe the worst of them."""
    durable = lasting(cost)
    ephemeral = sum(row.of(change).total for row in cost.resources if row.resource in _EPHEMERAL for change in Change)
    created, changed, deleted = (sum(row.of(change).total for row in durable) for change in Change)
    lost = [(row, change) for row in durable for change in (Change.CREATED, Change.CHANGED) if row.of(change).total]
    worst = [_describe_changes(row, change) for row, change in sorted(lost, key=_worst_first)]
    deletions = sorted(
        (row for row in durable if row.of(Change.DELETED).total), key=lambda row: row.resource != _NAMESPACES
    )
    returning = [_describe_changes(row, Change.DELETED) for row in deletions]
    return Losses(created, changed, deleted, ephemeral, tuple(worst[:MOST_WORST]), tuple(returning[:MOST_BACK]))


def _worst_first(loss: tuple[ResourceCost, Change]) -> tuple[int, bool, int, str]:
    """Return a sort key: the resource's rank, then created before changed objects, then the larger count."""
    row, change = loss
    return _rank(row.resource), change is Change.CHANGED, -row.of(change).total, row.resource


def _rank(resource: str) -> int:
    if resource in _IRREPLACEABLE:
        return _IRREPLACEABLE.index(resource)
    return len(_IRREPLACEABLE) if "." in resource else len(_IRREPLACEABLE) + 1


def _describe_changes(row: ResourceCost, change: Change) -> str:
    changes = row.of(change)
    more = changes.total - len(changes.names)
    names = ", ".join(changes.names) + (f" and {more:,} more" if more else "")
    return printable(f"{changes.total:,} {row.resource} {_CHANGE_LABELS[change]}: {names}")


def lost_words(cost: Cost) -> str:
    """Return one sentence with the numbers of objects that the restore deletes, reverts and brings back."""
    if not cost.compared_with:
        return printable(f"unknown: {cost.reason}")
    summary = losses(cost)
    if not summary.created + summary.changed + summary.deleted:
        return "nothing was created, changed or deleted since"
    return (
        f"{pluralize(summary.created, 'object')} will be deleted, {summary.changed:,} reverted and "
        f"{summary.deleted:,} brought back"
    )


def all_lost(plan: Plan) -> tuple[str, ...]:
    """Describe everything that a plan loses. The plan's display and the run's report both show these lines."""
    if plan.cost is None:
        return plan.lost
    summary = losses(plan.cost)
    return (*plan.lost, lost_words(plan.cost), *summary.worst, *summary.back)
