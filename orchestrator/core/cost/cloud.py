"""Find the changes on which a controller acts in the cloud once they are reverted. No rollback undoes that."""

from collections import defaultdict
from collections.abc import Callable
from copy import replace

from orchestrator.core.model.cost import MAX_EXTERNAL_NAMES, SERVICES, ChangeKind, Changes, Cost, ResourceCost
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import MACHINE_KINDS, is_terminating


def with_cloud_changes(cost: Cost, snapshot: OutlineStore, live: OutlineStore | None) -> Cost:
    """``live`` has newer machines only if it is from a master's disk. Otherwise the comparison of keys has them."""
    rows = {row.resource: row for row in cost.resources if row.resource in MACHINE_KINDS}
    # Karpenter may have had no NodeClaim at the time, so any resource of its API group counts.
    groups = {count.resource.partition(".")[2] for count in cost.counts}
    unknown = []
    if live:
        for resource, kind in MACHINE_KINDS.items():
            rows.setdefault(resource, _compare(resource, kind, snapshot, live, OutlineStore.value))
        rows[SERVICES] = _compare(SERVICES, "Service", snapshot, live, _balancer_uid)
    is_from_disk = live is not None and not live.has_base_of(snapshot)
    if not (is_from_disk or live is snapshot or (cost.compared_with and cost.one_history)):
        unknown = [resource for resource in MACHINE_KINDS if resource.partition(".")[2] in groups]
    if _has_unknown_balancers(cost, snapshot, live):
        unknown.append(SERVICES)
    changed = tuple(row for row in rows.values() if row != ResourceCost(resource=row.resource))
    return replace(cost, cloud=changed, cloud_unknown=tuple(unknown))


def _has_unknown_balancers(cost: Cost, snapshot: OutlineStore, live: OutlineStore | None) -> bool:
    if live:
        return "Service" in snapshot.unreadable | live.unreadable
    if cost.compared_with and cost.one_history:
        return any(row.resource == SERVICES for row in cost.resources)
    has_balancer = any(_balancer_uid(snapshot, "Service", name) for name in snapshot.names("Service"))
    return has_balancer or "Service" in snapshot.unreadable


def _balancer_uid(store: OutlineStore, kind: str, name: str) -> str | None:
    """Return the UID, after which the load balancer is named. Source: cloud-provider, DefaultLoadBalancerName."""
    service = store.get(kind, name)
    if service is None or service.spec.type != "LoadBalancer" or is_terminating(service):
        return None
    return str(service.metadata.uid)


def _compare(
    resource: str, kind: str, snapshot: OutlineStore, live: OutlineStore, read: Callable[..., object]
) -> ResourceCost:
    names = defaultdict(list)
    for name in sorted({*snapshot.names(kind), *live.names(kind)}):
        if live.shares(snapshot, kind, name):
            continue
        old = read(snapshot, kind, name)
        new = read(live, kind, name)
        if old != new and old:
            names[ChangeKind.CHANGED if new else ChangeKind.DELETED].append(name)
        elif old != new:
            names[ChangeKind.CREATED].append(name)
    changes = {
        change.value: Changes(total=len(found), names=tuple(found[:MAX_EXTERNAL_NAMES]))
        for change, found in names.items()
    }
    return ResourceCost.model_validate({"resource": resource, **changes})
