"""Examine what blocks a planned recovery, and find the manual steps that unblock it."""

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.app.objects.contents import objects_in, objects_of, pvcs_in
from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.recovery_pvcs import list_pvc_users
from orchestrator.app.objects.recovery_source import RecoveryRequest
from orchestrator.app.objects.recovery_webhooks import find_deadlocked, find_unresponsive
from orchestrator.core.objects.blockers import OTHER_CLUSTER_OVERRIDE
from orchestrator.core.objects.deletions import Deletions, find_dependents, is_terminating, volumes_of
from orchestrator.core.objects.moved_services import is_side_effect, lost_addresses, plan_moved_service
from orchestrator.core.objects.pvc_users import stop_users
from orchestrator.core.objects.recovery import (
    CRDS,
    NAMESPACES,
    PVCS,
    VOLUMES,
    ObjectsByKey,
    RecoveryAction,
    RecoveryOutcome,
    RecoveryPlan,
)
from orchestrator.core.objects.service_addresses import services_by_address
from orchestrator.core.objects.shortfalls import mark_shortfall
from orchestrator.core.objects.unblock import Instruction, UnblockSteps, make_room, recover_only, repeat_step
from orchestrator.core.objects.volumes import reserved_pvc
from orchestrator.core.objects.webhooks import bypass
from orchestrator.errors import Change
from orchestrator.kubernetes.registry import ObjectKey


async def find_deletions(live: LiveApi, plan: RecoveryPlan) -> Deletions:
    """Return the unfinished deletions of the plan's objects, and of their PVs and PVCs."""
    planned = {item.key for item in plan.items}
    held = _being_deleted({key: got.body for key, got in plan.responses.items() if key in planned})
    wanted = {item.key for item in plan.items if item.action in (RecoveryAction.CREATE, RecoveryAction.CONFLICT)}
    volumes = await _read(live, volumes_of({key: plan.stored[key] for key in wanted & plan.stored.keys()} | held))
    held |= _being_deleted(volumes)
    pvcs = [reserved_pvc(value) for key, value in held.items() if key.resource == VOLUMES]
    held |= _being_deleted(await _read(live, list(filter(None, pvcs))))
    contents = await _find_contents(live, held)
    # A namespace's deletion may have removed a PVC whose PV still exists.
    doomed = {key: value for key, value in plan.stored.items() if ObjectKey(NAMESPACES, "", key.namespace) in held}
    doomed |= held
    for values in contents.values():
        doomed |= values
    partners = tuple(sorted(held.keys() - planned))
    return Deletions(held, contents, await _read(live, volumes_of(doomed)), partners, await _served_apis(live, held))


async def _served_apis(live: LiveApi, held: ObjectsByKey) -> tuple[ObjectKey, ...]:
    namespaces = {key.name for key in held if key.resource == NAMESPACES}
    found = await live.list_all("/apis/apiregistration.k8s.io/v1/apiservices") or [] if namespaces else []
    served = (one for one in found if (one["spec"].get("service") or {}).get("namespace") in namespaces)
    return tuple(ObjectKey("apiservices.apiregistration.k8s.io", "", one["metadata"]["name"]) for one in served)


def _being_deleted(values: ObjectsByKey) -> dict[ObjectKey, Mapping[str, object]]:
    return {key: value for key, value in values.items() if is_terminating(value)}


async def _read(live: LiveApi, keys: list[ObjectKey]) -> ObjectsByKey:
    """Return the objects that may exist. An unreadable object is empty."""
    values = {}
    for key, response in (await live.get_core_objects(keys)).items():
        if response.status != 404:
            values[key] = response.body if response.is_success else {}
    return values


async def _find_contents(live: LiveApi, held: ObjectsByKey) -> dict[ObjectKey, ObjectsByKey]:
    contents: dict[ObjectKey, ObjectsByKey | None] = {}
    owners: dict[str, dict[ObjectKey, Mapping[str, object]]] = {}
    for key, value in held.items():
        if key.resource == NAMESPACES:
            contents[key] = await objects_in(live, key.name) or await pvcs_in(live, key.name)
        elif key.resource == CRDS:
            contents[key] = await objects_of(live, value)
        elif key.resource in (VOLUMES, PVCS):
            contents[key] = {}
        elif key.namespace:  # a cluster-wide owner may have dependents anywhere, which is too much to list
            owners.setdefault(key.namespace, {})[key] = value
    for namespace, values in owners.items():
        neighbours = await objects_in(live, namespace)
        if neighbours is not None:
            contents |= find_dependents(values, neighbours)
    return {key: values for key, values in contents.items() if values is not None}


async def review_assigned(live: LiveApi, plan: RecoveryPlan, request: RecoveryRequest) -> RecoveryPlan:
    """Mark the objects that will lack their old address, volume or token. A comparison of manifests misses those."""
    if OTHER_CLUSTER_OVERRIDE in request.overrides:
        return plan
    targets = request.undo or {}
    lost = lost_addresses(plan, targets)
    services = await live.list_all("/api/v1/services") if lost else None
    taken = services_by_address(services or ())
    insists = plan.is_undo or request.replaces or bool(request.resources)
    items = []
    for item in plan.items:
        if item.key in lost:
            accepts = request.keeps_immutable or is_side_effect(plan.stored[item.key], targets.get(item.key))
            items.append(plan_moved_service(item, plan, lost[item.key], taken, insists=insists, accepts=accepts))
        else:
            items.append(
                mark_shortfall(item, plan, keeps_immutable=request.keeps_immutable, empty_volumes=request.empty_volumes)
            )
    return replace(plan, items=tuple(items))


async def find_unblock_steps(
    live: LiveApi, plan: RecoveryPlan, outcome: RecoveryOutcome | None, deletions: Deletions
) -> UnblockSteps:
    # The webhooks come first, because they may reject the other steps too.
    if outcome is None:
        way = bypass(await find_deadlocked(live, plan, plan.rejections))
    else:
        way = bypass(find_unresponsive(live, outcome.failed))
    if deletions.held:
        way.extend(deletions.unblock_steps(await _stop_pods(live, deletions)))
    way.extend(make_room(plan.items))
    return way


async def _stop_pods(live: LiveApi, deletions: Deletions) -> UnblockSteps:
    way = UnblockSteps()
    pvcs = [key for key in deletions.held if key.resource == PVCS]
    for namespace in sorted({key.namespace for key in pvcs}):
        if ObjectKey(NAMESPACES, "", namespace) in deletions.held:  # its pods are being deleted anyway
            continue
        names = [key.name for key in pvcs if key.namespace == namespace]
        way.extend(stop_users(namespace, names, await list_pvc_users(live, namespace)))
    return way


def list_steps(
    way: UnblockSteps, plan: RecoveryPlan, request: RecoveryRequest, options: Mapping[str, Change]
) -> tuple[Instruction, ...]:
    """Return the manual steps with their `recover` commands. ``options`` select the same snapshot and moment."""
    if not way.before:
        return ()
    targets = request.undo or {}
    edited = {key for key, target in targets.items() if not target.was_deleted}
    first = [key for key in way.removed if key in edited]
    if any(key.resource == PVCS for key in plan.stored):
        # Recover a PV before its PVC. Otherwise the PVC's recovery would assume that the storage was deleted.
        first = [key for key in way.removed if key.resource == VOLUMES] + first
    recoveries = recover_only(dict.fromkeys(first), options, is_undo=plan.is_undo)
    return (*way.before, "then recover:", *recoveries, repeat_step(plan, options), *way.after)
