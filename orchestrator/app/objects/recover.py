"""The `recover` command: plan a recovery, confirm it, and write the objects through an API server.

Unlike a restore, a recovery does not stop anything.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.config.yaml_writer import write_yaml
from orchestrator.adapters.objects.kubectl import Kubectl
from orchestrator.adapters.screen.layout import print_summary
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.user_file import refuse_oversized
from orchestrator.app.objects.api_servers import HostApiClient, find_ready_api_server
from orchestrator.app.objects.browse import show_replay
from orchestrator.app.objects.contents import objects_at, objects_in, objects_of
from orchestrator.app.objects.kept_cleanup import clean_up, note_unrecovered
from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.loading import LoadedObjects, load_objects
from orchestrator.app.objects.reading import open_intact_store
from orchestrator.app.objects.recovery_apply import apply_recovery, recovery_error
from orchestrator.app.objects.recovery_blocks import find_deletions, find_unblock_steps, list_steps, review_assigned
from orchestrator.app.objects.recovery_needs import with_needs, with_remarks
from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_pvcs import find_pvc_steps, wait_for_pvcs
from orchestrator.app.objects.recovery_source import RecoveryRequest, RecoverySource
from orchestrator.app.objects.undo_source import ActionRequest, check_unverified
from orchestrator.app.replay.without_backup import HistoryRequest
from orchestrator.app.session.confirm import confirm_name
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session, refuse_wrong_name
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.core.changes.undo import narrow_by_labels
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.inventory.kubectl import KubectlCommand, from_this_laptop, kubectl_on, local_kubectl
from orchestrator.core.objects.blockers import DeletedAgainError, refuse_deleted_again
from orchestrator.core.objects.controllers import RBAC_RESOURCES, Object, covers, may_revive_controller, revived_rules
from orchestrator.core.objects.created import CreatedObject, reason_to_keep, reason_to_keep_container
from orchestrator.core.objects.deletions import (
    FINISH_DELETION_OVERRIDE,
    Deletions,
    awaits_controller,
    danger_error,
    describe_danger,
    explain_deletions,
    unlisted_error,
)
from orchestrator.core.objects.owners import live_uid
from orchestrator.core.objects.recovery import (
    CRDS,
    NAMESPACES,
    VOLUMES,
    WRITE_ACTIONS,
    ObjectsByKey,
    RecoveryAction,
    RecoveryOutcome,
    RecoveryPlan,
)
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.resource_names import parse_selector
from orchestrator.core.report.objects.recovery import NAME_A_SOURCE, RecoveryResult, describe_kept
from orchestrator.core.report.objects.undo import UndoReport
from orchestrator.core.report.output import Export
from orchestrator.core.text import join_names
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import Change, NextStep, OrchestratorError, RefusedError, UsageError, suggest_retry
from orchestrator.kubernetes.registry import ObjectKey


@dataclass(frozen=True, slots=True)
class RecoverRequest:
    """Objects to recover.

    Attributes:
        kubeconfig: Without it, a master sends the requests.
        confirm: The cluster's name, if the operator has confirmed in advance.
        show_secrets: Whether exported manifests include Secrets.
    """

    source: SnapshotRequest | HistoryRequest | ActionRequest
    selection: RecoveryRequest
    kubeconfig: Path | None = None
    encryption_config: str | None = None
    confirm: str | None = None
    dry_run: bool = False
    show_secrets: bool = False


async def recover_objects(request: RecoverRequest, session: Session) -> RecoveryResult:
    source = result = None
    try:
        source = await load_objects(request.source, request.selection, request.encryption_config, session)
        result, live = await _plan(request, source, session)
        result = await _recover(request, source, result, live, session)
        return clean_up(source, result, session, dry_run=request.dry_run)
    except (OrchestratorError, asyncio.CancelledError) as cause:
        # `resume` does not apply: `recover` stores no progress on the hosts.
        message = "interrupted; the objects created so far remain, so run the same command again to continue"
        error = cause if isinstance(cause, OrchestratorError) else interruption_error(message)
        has_deleted = (
            result.plan.has_deleted_objects if result else not isinstance(cause, UsageError | DeletedAgainError)
        )
        if source and source.perishable and has_deleted and source.perishable.keep(session):
            session.warn(describe_kept(str(source.perishable.target)))
            source.perishable.advise(error)
            note_unrecovered(source, result, session)
        if error is cause:
            raise
        raise error from cause


async def _recover(
    request: RecoverRequest, source: LoadedObjects, result: RecoveryResult, live: LiveApi, session: Session
) -> RecoveryResult:
    selection = source.selection
    is_refused = _is_refused(result, selection)
    if result.plan.items_to_write and not (request.dry_run or is_refused):
        with session.reporter.suspended():
            print_summary(stderr_console(), replace(result, is_preview=True))
            await confirm_name(result.cluster, request.confirm)
        outcome = await apply_recovery(live, result.plan)
        result = replace(result, outcome=await wait_for_pvcs(live, result.plan, outcome))
    is_done = result.outcome is not None and recovery_error(result.plan, result.outcome, None) is None
    kept = None if is_done or not result.plan.has_deleted_objects else source.perishable
    if kept and kept.keep(session):
        result = replace(result, options={**result.options, **kept.options}, kept=str(kept.target))
    options = {**result.options, "confirm": request.confirm}
    # This comes after the writes, because the recovery may have created the workloads that use the PVCs.
    pvc_steps = await find_pvc_steps(live, result.plan, options)
    way = await find_unblock_steps(live, result.plan, result.outcome, result.deletions)
    result = replace(result, pvc_steps=pvc_steps, steps=list_steps(way, result.plan, selection, options))
    error = None if request.dry_run else _failure(result, options, is_refused=is_refused)
    if error and kept and result.kept:
        kept.advise(error)
    return replace(result, error=error)


def _is_refused(result: RecoveryResult, selection: RecoveryRequest) -> bool:
    """Return whether nothing may be written, because a recovered controller could finish a deletion."""
    return bool(result.endangered or result.unlisted) and FINISH_DELETION_OVERRIDE not in selection.overrides


def _failure(result: RecoveryResult, options: Mapping[str, Change], *, is_refused: bool) -> OrchestratorError | None:
    if is_refused and not result.endangered:
        return unlisted_error(result.unlisted)
    if is_refused:
        refusal = danger_error(result.endangered, result.deletions, options)
        if refusal.next_step and not result.has_source:
            refusal.message += f"; to recover that object, {NAME_A_SOURCE}"
            refusal.next_step = None
        return refusal
    next_step = next(iter(result.follow_ups().values()), None) if result.plan.missing_dependencies else None
    if not next_step and any(item.obstacle == "immutable" for item in result.plan.items):
        next_step = suggest_retry(keep_immutable=True)
    if not next_step and result.undo:
        next_step = result.undo.next_step(result.plan)
    has_steps = bool(result.steps or result.pvc_steps)
    failure = recovery_error(result.plan, result.outcome or RecoveryOutcome({}), next_step, has_steps=has_steps)
    if failure is None and result.undo:
        return result.undo.unfinished_error()
    return failure


async def export_manifests(request: RecoverRequest, session: Session) -> Export:
    """Return the objects that the cluster lacks, for `kubectl apply` or Git. Warn about what a manifest cannot do.

    A pipe into `kubectl` ignores the exit code, so the export lacks whatever the recovery would not write.
    """
    source = await load_objects(request.source, request.selection, request.encryption_config, session)
    result, _ = await _plan(request, source, session)
    with session.reporter.suspended():
        print_summary(stderr_console(), replace(result, is_preview=True))
    if _is_refused(result, source.selection):
        return Export("", _export_refusal(result))
    manifests = []
    for item in result.plan.items_to_write:
        key = item.key
        if item.action is RecoveryAction.RECONNECT and key.resource == VOLUMES:
            session.warn(f"PV {key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif key.resource == "secrets" and item.action is RecoveryAction.CREATE and not request.show_secrets:
            session.warn(f"Secret {key.full_name} omitted: add --show-secrets")
        elif item.action is RecoveryAction.CREATE:
            manifests.append(dict(item.value))
        if item.pending_owners or (item.action is RecoveryAction.RECONNECT and key.resource != VOLUMES):
            session.warn(f"{key.resource} {key.full_name} lacks its owner reference: run this without -o to set it")
    # The exit code must not suggest that objects were written.
    unwritten = tuple(item for item in result.plan.items if item.action not in WRITE_ACTIONS)
    error = recovery_error(replace(result.plan, items=unwritten, missing_dependencies={}), RecoveryOutcome({}), None)
    if error and result.plan.missing_dependencies:
        error.next_step = _suggest_fuller_export(result, show_secrets=request.show_secrets)
    return Export("---\n".join(map(write_yaml, manifests)), error)


def _export_refusal(result: RecoveryResult) -> RefusedError:
    if result.endangered:
        danger = describe_danger(result.endangered)
    else:
        danger = f"{join_names(result.unlisted)} cannot be listed, and a recovered controller may finish a deletion"
    return RefusedError(
        f"nothing was printed: {danger}. To accept that, add --override {FINISH_DELETION_OVERRIDE}",
        suggest_retry(output=None, show_secrets=None, dry_run=True),
    )


def _suggest_fuller_export(result: RecoveryResult, *, show_secrets: bool) -> NextStep | None:
    """Suggest the export of what was held back, together with what it needs."""
    step = next(iter(result.follow_ups().values()), None)
    return step.with_options(output="yaml", show_secrets=show_secrets) if step else None


async def _plan(request: RecoverRequest, source: LoadedObjects, session: Session) -> tuple[RecoveryResult, LiveApi]:
    selection = source.selection
    snapshot = source.snapshot
    undo = source.undo
    api, name = await _connect_api(request, session)
    show_replay(snapshot, session)
    store = open_intact_store(snapshot.path, session.reporter, allow_unhashed="unhashed" in request.selection.overrides)
    live = LiveApi(api, SystemClock(), session.reporter)
    stored = RecoverySource(store, source.keys.fetch)
    plan = await plan_recovery(live, stored, selection)
    refuse_deleted_again(plan, source.recreated)
    plan = await review_assigned(live, plan, selection)
    deletions = await find_deletions(live, plan)
    plan = replace(plan, items=explain_deletions(plan.items, deletions))
    plan = await with_needs(live, stored, plan, session.warn, holds_back=not selection.empty_volumes)
    plan = await with_remarks(live, stored, plan)
    check_unverified(source.unverified, plan, selection.overrides, session, dry_run=request.dry_run)
    options = _follow_up_options(request, snapshot)
    kubectl = _kubectl_command(api, request)
    report = None
    if undo:
        undo = narrow_by_labels(undo, [item.key for item in plan.items], parse_selector(selection.labels))
        report = UndoReport(undo, await review_created(live, undo.created), kubectl)
    result = RecoveryResult(snapshot.address, name, plan, None, snapshot.replay, options, report, kubectl, deletions)
    result = replace(result, has_source=bool(session.has_inventory or options["snapshot"]))
    endangered, unlisted = await find_endangered(live, plan, deletions, session.warn)
    return replace(result, endangered=endangered, unlisted=unlisted, render=session.render), live


async def _connect_api(request: RecoverRequest, session: Session) -> tuple[HostApiClient | Kubectl, str]:
    """Return a client and the name of its cluster."""
    if request.kubeconfig is None:
        return await find_ready_api_server(session), session.inventory.cluster
    refuse_oversized(request.kubeconfig)
    kubectl = session.cleanup.enter_context(Kubectl(request.kubeconfig))
    refuse_wrong_name(kubectl.cluster, request.confirm)
    return kubectl, kubectl.cluster


def _kubectl_command(api: HostApiClient | Kubectl, request: RecoverRequest) -> KubectlCommand:
    if isinstance(api, Kubectl):
        return local_kubectl(str(request.kubeconfig), api.context)
    cluster = api.cluster
    host = cluster.inventory.host(api.host)
    own = kubectl_on(host, api.access.kubeconfig, cluster.inventory, cluster.connections.failures)
    if own.has_placeholder:
        return cluster.kubectl(cluster.inventory)
    return from_this_laptop(own, cluster.inventory, cluster.with_sudo_password)


def _follow_up_options(request: RecoverRequest, snapshot: ReadableSnapshot) -> dict[str, Change]:
    source = request.source
    if isinstance(source, SnapshotRequest):
        address = snapshot.address  # by then, `latest` may be newer
    else:
        address = source.backup.typed if isinstance(source, ActionRequest) and source.backup else ""
    return {"snapshot": address, "override": request.selection.overrides, "at": snapshot.point}


async def review_created(live: LiveApi, created: Sequence[CreatedObject]) -> dict[ObjectKey, str]:
    """Return the objects that still exist, each with the reason to keep it, if there is one."""
    values = await live.to_served_versions({one.key: one.value for one in created if one.value})
    requests = [get_object_request(key, value["apiVersion"]) for key, value in values.items()]
    responses = dict(zip(values, await live.send_batched(requests, "compared"), strict=True))
    reasons = {}
    for one in created:
        response = responses.get(one.key, ApiResponse(0))
        if response.status != 404:
            reasons[one.key] = reason_to_keep(one, response)
    deletable = [key for key, reason in reasons.items() if not reason]
    uids = {live_uid(responses[key]) for key in deletable}
    for key in deletable:
        if key.resource == NAMESPACES:
            reasons[key] = reason_to_keep_container(await objects_in(live, key.name), uids)
        elif key.resource == CRDS:
            reasons[key] = reason_to_keep_container(await objects_of(live, responses[key].body), uids)
    return reasons


async def find_endangered(
    live: LiveApi, plan: RecoveryPlan, deletions: Deletions, warn: Callable[[str], None]
) -> tuple[tuple[ObjectKey, ...], tuple[str, ...]]:
    """Return the objects that may be waiting for a recovered controller, whether they are selected or not.

    Also return the custom resources that the controller may edit, but that cannot be listed to find such objects.
    """
    written = {item.key: item.value for item in plan.items_to_write if item.action is not RecoveryAction.RECONNECT}
    if not may_revive_controller(written):
        return (), ()
    editable, unlisted = await _editable_custom_objects(live, written)
    if unlisted:
        warn(f"cannot check whether a recovered controller would finish a deletion: cannot list {join_names(unlisted)}")
    waiting = {key for key, value in editable.items() if awaits_controller(value)}
    custom = tuple(resource for resource in unlisted if resource not in (*RBAC_RESOURCES, CRDS))
    return tuple(sorted(waiting | deletions.awaiting_controllers())), custom


async def _editable_custom_objects(live: LiveApi, written: ObjectsByKey) -> tuple[ObjectsByKey, list[str]]:
    """Return what the recovered controllers may edit, and the resources that could not be listed."""
    unlisted = []

    def noting_failure(resource: str, objects: ObjectsByKey | None) -> ObjectsByKey:
        if objects is None:
            unlisted.append(resource)
        return objects or {}

    rbac: dict[ObjectKey, Object] = {}
    for resource in RBAC_RESOURCES:
        path = f"/apis/rbac.authorization.k8s.io/v1/{resource}"
        rbac |= noting_failure(resource, await objects_at(live, resource, path))
    rules = list(revived_rules(written, rbac))
    if not rules:
        return {}, unlisted
    definitions = await objects_at(live, CRDS, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
    editable: dict[ObjectKey, Object] = {}
    for crd, definition in noting_failure(CRDS, definitions).items():
        namespaces = {namespace for namespace, rule in rules if covers(rule, definition)}
        if namespaces:
            objects = noting_failure(crd.name, await objects_of(live, definition))
            editable |= {key: value for key, value in objects.items() if namespaces & {"", key.namespace}}
    return editable, unlisted
