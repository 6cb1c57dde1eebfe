"""Compare a planned recovery with what its workloads need in order to run as they did."""

from collections.abc import Callable
from dataclasses import replace
from urllib.parse import quote

from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.recovery_source import RecoverySource
from orchestrator.core.objects import remarks
from orchestrator.core.objects.dependencies import ordinal_claims, pod_needs, runs_pods
from orchestrator.core.objects.owners import distinct_owners, owner_references
from orchestrator.core.objects.recovery import VOLUMES, RecoveryAction, RecoveryItem, RecoveryPlan
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.objects.skip_rules import is_generated
from orchestrator.core.text import join_names
from orchestrator.kubernetes.registry import ObjectKey
from orchestrator.kubernetes.store import ObjectQuery

_SNAPSHOT_CONTENTS = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents"


async def with_needs(
    live: LiveApi, source: RecoverySource, plan: RecoveryPlan, warn: Callable[[str], None], *, holds_back: bool
) -> RecoveryPlan:
    """Add the missing objects of the workloads' namespaces, and hold back a StatefulSet that would start empty."""
    created = {item.key: item for item in plan.items if item.action is RecoveryAction.CREATE}
    planned = {item.key for item in plan.items}
    needs: dict[ObjectKey, ObjectKey] = {}
    claims: dict[ObjectKey, ObjectKey] = {}
    for item in plan.items_to_write:
        if item.action is RecoveryAction.RECONNECT or not runs_pods(item.value):
            continue
        needs |= {key: item.key for key in pod_needs(item.key, item.value) if key not in planned}
        if item.key.resource == "statefulsets" and holds_back:
            claims |= {key: item.key for key in ordinal_claims(item.key, item.value) if key not in created}
    responses = await live.get_core_objects([*needs, *claims])
    stored = await source.read(ObjectQuery(*key) for key, response in responses.items() if response.status == 404)
    owners = {uid for _, uid in await live.owner_uids(distinct_owners(stored))}
    owners.update(item.snapshot_uid for item in created.values())
    missing = {}
    for key, value in stored.items():
        has_controller = any(owner.get("controller") and owner["uid"] in owners for owner in owner_references(value))
        if key in claims:
            missing[key] = claims[key]
        elif has_controller or is_generated(key, value):
            continue
        elif key.resource == "secrets" and owner_references(value):
            # The Secrets Store CSI driver recreates its Secret when a pod starts, and marks no owner as the controller.
            warn(f"{kubectl_name(needs[key])} needs {kubectl_name(key)}, which is missing; its owner may recreate it")
        else:
            missing[key] = needs[key]
    items = []
    for item in plan.items:
        held_for = [key.name for key in missing if claims.get(key) == item.key]
        reason = (
            f"it would start on an empty volume: recover the PVC {join_names(held_for)} with it (or --empty-volumes)"
        )
        items.append(RecoveryItem(item.key, RecoveryAction.CONFLICT, reason) if held_for else item)
    return replace(plan, items=tuple(items), missing_dependencies={**plan.missing_dependencies, **missing})


async def with_remarks(live: LiveApi, source: RecoverySource, plan: RecoveryPlan) -> RecoveryPlan:
    created = [item for item in plan.items if item.action is RecoveryAction.CREATE]
    namespaces = {item.key.namespace for item in created if item.key.resource == "deployments"}
    replica_sets = await source.read(ObjectQuery("replicasets", namespace) for namespace in namespaces)
    pods = {}
    for namespace in {item.key.namespace for item in created if item.key.resource == "serviceaccounts"}:
        pods[namespace] = await live.list_all(f"/api/v1/namespaces/{quote(namespace, safe='')}/pods") or []
    without_volume = [item.key for item in created if item.has_lost_volume]
    contents = await live.list_all(_SNAPSHOT_CONTENTS) or [] if without_volume else []
    found: dict[ObjectKey, str | None] = {}
    for key in (item.key for item in created):
        if key.resource == "serviceaccounts":
            found[key] = remarks.old_tokens(key.name, pods[key.namespace])
        elif key.resource == "deployments":
            found[key] = remarks.stuck_rollout(plan.stored[key], replica_sets)
        elif key in without_volume:
            volume = ObjectKey(VOLUMES, "", plan.stored[key]["spec"]["volumeName"])
            found[key] = remarks.volume_snapshots(plan.stored.get(volume, {}), contents)
    items = (replace(item, reason="; ".join(filter(None, (found.get(item.key), item.reason)))) for item in plan.items)
    return replace(plan, items=tuple(items))
