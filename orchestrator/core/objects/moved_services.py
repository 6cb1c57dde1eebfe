"""Services that were recreated with a different address, so that clients of the old address cannot reach them.

A cluster IP is immutable, so such a Service must be deleted once more.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from orchestrator.core.objects.compare import has_same_content
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.core.objects.revert import ObjectToRevert
from orchestrator.core.objects.service_addresses import SERVICES, cluster_ips
from orchestrator.kubernetes.registry import ObjectKey

Object = Mapping[str, Any]


def lost_addresses(plan: RecoveryPlan, targets: Mapping[ObjectKey, ObjectToRevert]) -> dict[ObjectKey, list[str]]:
    """Return the old cluster IPs of each Service that exists, and that the plan leaves without them."""
    lost = {}
    for item in plan.items:
        key = item.key
        if key.resource != SERVICES or key not in plan.responses:
            continue
        live = plan.responses[key]
        if not live_uid(live) or not _wants_address(plan.stored[key], targets.get(key)):
            continue
        kept = cluster_ips(live.body) or cluster_ips(item.value)  # an ExternalName Service can be given an address
        old = cluster_ips(plan.stored[key])
        if old and old[0] not in kept:  # only the first address is immutable
            lost[key] = old
    return lost


def _wants_address(stored: Object, target: ObjectToRevert | None) -> bool:
    if target is None or not target.steps:
        return True
    _, after = target.steps[-1]
    return cluster_ips(after) != cluster_ips(stored)


def is_side_effect(stored: Object, target: ObjectToRevert | None) -> bool:
    """Return whether an edit, as with `kubectl replace --force`, also changed an automatically assigned address.

    Clients find such a Service by its name, so the address must not block the undo of the edit.
    """
    if target is None or not target.steps or _has_chosen_address(stored):
        return False
    _, after = target.steps[-1]
    return not has_same_content(stored, after)


def _has_chosen_address(service: Object) -> bool:
    """Return whether the author may have set the address, as for the cluster's DNS. Its clients then rely on it."""
    entries = service["metadata"].get("managedFields") or ()
    for entry in entries:
        fields = (entry.get("fieldsV1") or {}).get("f:spec", {})
        if "f:clusterIP" in fields or "f:clusterIPs" in fields:
            return True
    return not entries


def plan_moved_service(
    item: RecoveryItem,
    plan: RecoveryPlan,
    lost: Sequence[str],
    taken: Mapping[str, str],
    *,
    insists: bool,
    accepts: bool,
) -> RecoveryItem:
    """Decide whether a lost address fails the recovery.

    ``insists`` is set for a named Service or an undo, and ``accepts`` by --keep-immutable. ``taken`` is the result of
    ``services_by_address``.
    """
    present = ", ".join(cluster_ips(plan.responses[item.key].body)) or "no address"
    reason = f"it has {present} instead of {', '.join(lost)}"
    is_conflict = insists or _has_chosen_address(plan.stored[item.key])
    holder = taken.get(lost[0])
    if holder:
        reason += f", which Service {holder} must release first"
        is_conflict = plan.is_undo  # any other recovery assigns a new address itself, and must be safe to repeat
    if is_conflict and not accepts:
        options = "--keep-immutable" if plan.is_undo else "--replace --keep-immutable"
        reason += f"; to accept that, add {options}"
        advice = "" if holder else "delete the new Service, with its settings and any load balancer:"
        return RecoveryItem(item.key, RecoveryAction.CONFLICT, reason, deletion_advice=advice)
    if item.action is RecoveryAction.SAME:
        item = replace(item, action=RecoveryAction.DIFFERS)
    return item.with_remark(reason)
