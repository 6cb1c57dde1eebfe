"""Lines and table rows that describe the cost of a restore: the changes since the snapshot, which are lost.

`adapters/screen` draws these lines and rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from orchestrator.core.model.cost import (
    MASTER_LEASES,
    NODES,
    ChangeKind,
    Changes,
    Cost,
    ResourceCost,
)
from orchestrator.core.report.plan.losses import EPHEMERAL, durable_resources, summarize_losses
from orchestrator.core.text import format_age, pluralize, printable

CHANGE_MARKS = {ChangeKind.CREATED: "+", ChangeKind.CHANGED: "~", ChangeKind.DELETED: "-"}
"""The character that precedes an object in a list, by the way in which it has changed since the snapshot."""
_CHANGE_EFFECTS = {
    ChangeKind.CREATED: "created after the snapshot will be deleted",
    ChangeKind.CHANGED: "changed after the snapshot will be reverted",
    ChangeKind.DELETED: "deleted after the snapshot will be recreated",
}
_OTHER_HISTORY = (
    "the live cluster is not a later state of this snapshot: it has since been restored from another snapshot, or the "
    "snapshot belongs to another cluster. Only the names of objects are compared, not their contents"
)
_NOTABLE_CHANGES = (
    (NODES, ChangeKind.DELETED, "nodes that left after the snapshot will reappear"),
    (MASTER_LEASES, ChangeKind.CREATED, "API servers that joined after the snapshot"),
    (MASTER_LEASES, ChangeKind.DELETED, "removed API servers will be Service endpoints until their leases expire"),
)


def cost_lines(cost: Cost) -> tuple[tuple[str, str], ...]:
    """Return labelled lines that say what was compared, and how much time is lost."""
    if cost.compared_with:
        compared = f"{pluralize(cost.live_keys, 'live key')} of {cost.compared_with} at revision {cost.live_revision}"
    else:
        compared = f"nothing: {cost.reason}"
    lines = [("compared", compared)]
    if cost.lost_s is not None:
        lines.append(("time lost", format_age(cost.lost_s)))
    if ephemeral_count := summarize_losses(cost).ephemeral:
        counted = pluralize(ephemeral_count, "change")
        lines.append(("not counted", f"{counted} to events and leases: Kubernetes recreates them"))
    return tuple((label, printable(text)) for label, text in lines)


def cost_warnings(cost: Cost) -> tuple[tuple[str, str], ...]:
    """Return labelled lines about a diverged history, and about the volumes and hosts that change."""
    lines = [] if cost.one_history else [("mismatch", _OTHER_HISTORY)]
    lines += [
        ("note", f"{description}: {_format_names(changes)}")
        for resource, change, description in _NOTABLE_CHANGES
        if (changes := cost.changes(resource, change)).total
    ]
    return tuple((label, printable(text)) for label, text in lines)


def change_heading(cost: Cost, change: ChangeKind) -> str:
    """Return the heading for one kind of change, such as `+ 12 objects created after the snapshot will be deleted`."""
    total = sum(row.changes(change).total for row in durable_resources(cost))
    return f"{CHANGE_MARKS[change]} {pluralize(total, 'object')} {_CHANGE_EFFECTS[change]}"


def change_rows(cost: Cost, change: ChangeKind) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each resource with this kind of change: the object count, the resource and the first few names.

    Events and leases are omitted, because Kubernetes recreates them.
    """
    for row in durable_resources(cost):
        changes = row.changes(change)
        if changes.total:
            yield f"{changes.total:,}", printable(row.resource), printable(_format_names(changes))


def object_change_lines(rows: Sequence[ResourceCost], change: ChangeKind) -> Iterator[str]:
    """Yield a line such as `+ configmaps shop/cart` for each Kubernetes object with this kind of change."""
    for row in rows:
        if row.resource in EPHEMERAL:
            continue
        for name in row.changes(change).names:
            yield f"{CHANGE_MARKS[change]} {printable(row.resource)} {printable(name)}"


def _format_names(changes: Changes) -> str:
    more = changes.total - len(changes.names)
    return ", ".join(changes.names) + (f" and {more:,} more" if more else "")
