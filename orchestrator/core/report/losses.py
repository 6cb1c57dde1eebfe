"""What a restore loses, for a tired reader: three numbers and the worst losses first. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from orchestrator.core.model.cost import VOLUMES, Change, Cost, ResourceCost
from orchestrator.core.text import pluralize, printable

if TYPE_CHECKING:
    from orchestrator.core.model.plan import Plan

MOST_WORST = 5
_WHOLE = "namespaces"
"""Whoever deleted one by mistake looks for its name first."""
_WORST = ("secrets", VOLUMES, "persistentvolumeclaims", "namespaces")
"""What nobody can make again by applying a file, the worst first. Custom resources come after them."""
_PASSING = frozenset(("events", "leases", "masterleases"))
"""What Kubernetes itself makes again every few seconds."""
_FATES = {Change.CREATED: "created since", Change.CHANGED: "changed since", Change.DELETED: "will come back"}
MOST_BACK = 2


@dataclass(frozen=True, slots=True)
class Losses:
    """The objects by change, without those that pass anyway. In words: the worst losses, and what comes ``back``."""

    created: int
    changed: int
    deleted: int
    passing: int
    worst: tuple[str, ...]
    back: tuple[str, ...]


def lasting(cost: Cost) -> tuple[ResourceCost, ...]:
    """The resources with changes that Kubernetes does not make again, the worst first."""
    kept = (row for row in cost.resources if row.resource not in _PASSING)
    return tuple(sorted(kept, key=lambda row: (_rank(row.resource), row.resource)))


def losses(cost: Cost) -> Losses:
    """Count what the restore undoes, and name the worst of it."""
    kept = lasting(cost)
    passing = sum(row.of(change).total for row in cost.resources if row.resource in _PASSING for change in Change)
    created, changed, deleted = (sum(row.of(change).total for row in kept) for change in Change)
    rows = sorted(
        (
            (_rank(row.resource), number, row, change)
            for row in kept
            for number, change in enumerate((Change.CREATED, Change.CHANGED))
        ),
        key=lambda it: (it[0], it[1], -it[2].of(it[3]).total, it[2].resource),
    )
    worst = [_words(row, change) for _, _, row, change in rows if row.of(change).total]
    deletions = sorted((row for row in kept if row.of(Change.DELETED).total), key=lambda row: row.resource != _WHOLE)
    back = [_words(row, Change.DELETED) for row in deletions]
    return Losses(created, changed, deleted, passing, tuple(worst[:MOST_WORST]), tuple(back[:MOST_BACK]))


def _rank(resource: str) -> int:
    if resource in _WORST:
        return _WORST.index(resource)
    return len(_WORST) if "." in resource else len(_WORST) + 1


def _words(row: ResourceCost, change: Change) -> str:
    found = row.of(change)
    more = found.total - len(found.names)
    names = ", ".join(found.names) + (f" and {more:,} more" if more else "")
    return printable(f"{found.total:,} {row.resource} {_FATES[change]}: {names}")


def lost_words(cost: Cost) -> str:
    """The three numbers: `12 objects created since, 3 changed, 1 deleted`."""
    if not cost.compared_with:
        return printable(f"unknown: {cost.reason}")
    found = losses(cost)
    if not found.created + found.changed + found.deleted:
        return "nothing was created, changed or deleted since"
    return (
        f"{pluralize(found.created, 'object')} created since will be deleted, {found.changed:,} changed will be reverted, "
        f"{found.deleted:,} deleted will come back"
    )


def all_lost(plan: Plan) -> tuple[str, ...]:
    """Everything that this plan loses, in the words of the plan and of the run's report."""
    if plan.cost is None:
        return plan.lost
    found = losses(plan.cost)
    return (*plan.lost, lost_words(plan.cost), *found.worst, *found.back)
