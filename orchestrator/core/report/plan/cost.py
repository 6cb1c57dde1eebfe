"""Lines and table rows that describe the cost of a restore: the changes since the snapshot, which are lost.

`adapters/screen` draws these lines and rows.
"""

from collections.abc import Iterator, Sequence

from orchestrator.core.model.cost import (
    MASTER_LEASES,
    MAX_EXTERNAL_NAMES,
    NODES,
    SERVICES,
    ChangeKind,
    Changes,
    Cost,
    ResourceCost,
)
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.losses import EPHEMERAL, durable_resources, summarize_losses
from orchestrator.core.text import format_age, join_names, pluralize, printable
from orchestrator.kubernetes.outlines import MACHINE_CLUSTERS, MACHINES, NODE_CLAIMS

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
    (NODE_CLAIMS, ChangeKind.CREATED, "Karpenter will terminate the machines of newer NodeClaims, without a drain"),
    (MACHINES, ChangeKind.CREATED, "Cluster API will forget newer Machines, and may remove their etcd members"),
    (MACHINES, ChangeKind.CHANGED, "Cluster API may replace the Machines that will be reverted"),
    (MACHINES, ChangeKind.DELETED, "Cluster API may replace the deleted Machines that will be recreated"),
    (MACHINE_CLUSTERS, ChangeKind.CHANGED, "Cluster API's Clusters will lose any pause made since the snapshot"),
    (SERVICES, ChangeKind.CREATED, "Services will lose their newer load balancer, which is orphaned or deleted"),
    (SERVICES, ChangeKind.CHANGED, "recreated Services will get another load balancer, and may change their address"),
    (SERVICES, ChangeKind.DELETED, "Services will get a load balancer again, which may have a new address"),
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
    if cost.kept:
        lines.append(("not lost", f"{pluralize(cost.kept, 'change')} that the restore will keep or correct"))
    return tuple((label, printable(text)) for label, text in lines)


def cost_warnings(plan: Plan) -> tuple[tuple[str, str], ...]:
    """Return labelled lines about a diverged history, and about the hosts that change."""
    cost = plan.cost or Cost()
    lines = [] if cost.one_history else [("mismatch", _OTHER_HISTORY)]
    deleted = cost.changes(NODES, ChangeKind.DELETED)
    left = plan.placement.left_nodes if plan.placement else ()  # they have their own line
    if (total := deleted.total - len(left)) > 0:
        others = Changes(total=total, names=tuple(name for name in deleted.names if name not in left))
        lines.append(("note", f"Nodes that were deleted after the snapshot will reappear: {_format_names(others)}"))
    master_leases = [row for row in cost.resources if row.resource == MASTER_LEASES]
    lines += [("note", text) for text in _notable(master_leases)]
    return tuple((label, printable(text)) for label, text in lines)


def cloud_lines(plan: Plan) -> tuple[str, ...]:
    """Return what controllers will do in the cloud, which no rollback undoes."""
    cost = plan.cost or Cost()
    lines = list(_notable(cost.cloud))
    if cost.cloud_unknown:
        resources = ", ".join(cost.cloud_unknown)
        lines.append(f"unknown: whether the cloud's machines or load balancers will be lost (not read: {resources})")
    return tuple(map(printable, lines))


def _notable(rows: Sequence[ResourceCost]) -> Iterator[str]:
    for resource, change, description in _NOTABLE_CHANGES:
        for changes in (row.changes(change) for row in rows if row.resource == resource):
            if changes.total:
                yield f"{description}: {_format_names(changes)}"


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
    if not changes.names:
        return f"{changes.total:,} in total"
    return join_names(changes.names, MAX_EXTERNAL_NAMES, total=changes.total)
