"""Objects that exist after a recovery, but lack something that the cluster had assigned to them."""

from dataclasses import replace

from orchestrator.core.objects.recovery import PVCS, RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.core.objects.sanitize import ACCOUNT_CREDENTIAL_TYPE
from orchestrator.core.objects.service_addresses import SERVICES, services_by_address


def mark_shortfall(
    item: RecoveryItem, plan: RecoveryPlan, *, keeps_immutable: bool, empty_volumes: bool
) -> RecoveryItem:
    """Say what the object lacks. A lost address or volume fails an undo, unless the operator accepts that."""
    if item.key.resource == "secrets":
        return _mark_new_token(item, plan)
    if not plan.is_undo or keeps_immutable:
        return item
    if item.key.resource == SERVICES and item.action is RecoveryAction.CREATE:
        old = services_by_address([plan.stored[item.key]])
        return replace(item, is_waiting=old.keys() != services_by_address([item.value]).keys())
    if item.key.resource == PVCS and item.action is RecoveryAction.DIFFERS:
        return replace(item, is_waiting=item.is_waiting or not empty_volumes)
    return item


def _mark_new_token(item: RecoveryItem, plan: RecoveryPlan) -> RecoveryItem:
    stored = plan.stored.get(item.key, {})
    if stored.get("type") != ACCOUNT_CREDENTIAL_TYPE or item.action not in (RecoveryAction.CREATE, RecoveryAction.SAME):
        return item
    old, new = ((value.get("data") or {}).get("token") for value in (stored, plan.responses[item.key].body))
    return item if old == new else item.with_remark("its old token cannot be restored: give its clients the new token")
