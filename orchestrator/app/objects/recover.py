"""The `recover` command: plan a recovery, confirm it, and write the objects through an API server.

Unlike a restore, a recovery stops nothing.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.config.yaml import write_yaml
from orchestrator.adapters.objects.kubectl import Kubectl
from orchestrator.adapters.screen.layout import print_summary
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.user_file import refuse_oversized
from orchestrator.app.objects.api_servers import HostApiClient, find_ready_api_server
from orchestrator.app.objects.browse import show_replay
from orchestrator.app.objects.live_api import LiveApi
from orchestrator.app.objects.reading import open_intact_store
from orchestrator.app.objects.recovery_apply import apply_recovery, recovery_error
from orchestrator.app.objects.recovery_blocks import find_deletions, find_way_out, list_steps, review_assigned
from orchestrator.app.objects.recovery_claims import find_claim_steps, wait_for_claims
from orchestrator.app.objects.recovery_controllers import find_endangered
from orchestrator.app.objects.recovery_created import review_created
from orchestrator.app.objects.recovery_plan import plan_recovery
from orchestrator.app.objects.recovery_source import RecoveryRequest, RecoverySource
from orchestrator.app.objects.undo_source import ActionRequest, check_unproven, load_undo
from orchestrator.app.replay.without_backup import HistoryRequest, reconstruct_objects
from orchestrator.app.session.confirm import confirm_name
from orchestrator.app.session.encryption_keys import KeySource
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session, refuse_wrong_name
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.changes.undo import Undo, narrow_by_labels
from orchestrator.core.inventory.ssh_command import SshRoute
from orchestrator.core.objects.deletions import (
    FINISH_DELETION_OVERRIDE,
    danger_error,
    explain_deletions,
    unlisted_error,
)
from orchestrator.core.objects.recovery import VOLUMES, WRITE_ACTIONS, RecoveryAction, RecoveryOutcome
from orchestrator.core.objects.resource_names import parse_selector
from orchestrator.core.report.objects.recovery import NAME_A_SOURCE, RecoveryResult
from orchestrator.core.report.objects.undo import KubectlCommand, UndoReport, refuse_half_command
from orchestrator.core.report.output import Export
from orchestrator.engine.stop import interruption_error
from orchestrator.errors import Change, suggest_retry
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
    try:
        result, live, selection = await _plan(request, session)
        is_refused = bool(result.endangered or result.unlisted) and FINISH_DELETION_OVERRIDE not in selection.overrides
        if result.plan.items_to_write and not (request.dry_run or is_refused):
            with session.reporter.suspended():
                print_summary(stderr_console(), replace(result, is_preview=True))
                await confirm_name(result.cluster, request.confirm)
            outcome = await apply_recovery(live, result.plan)
            result = replace(result, outcome=await wait_for_claims(live, result.plan, outcome))
        options = {**result.options, "confirm": request.confirm}
        # Only now, because the recovery may have created the workloads that use the claims.
        claim_steps = await find_claim_steps(live, result.plan, options)
        way = await find_way_out(live, result.plan, result.outcome, result.deletions)
        result = replace(result, claim_steps=claim_steps, steps=list_steps(way, result.plan, selection, options))
    except asyncio.CancelledError as error:  # `resume` does not apply: `recover` stores no progress on the hosts
        message = "interrupted; the objects created so far remain, and the same command continues the recovery"
        raise interruption_error(message) from error
    if request.dry_run:
        return result
    if is_refused and not result.endangered:
        return replace(result, error=unlisted_error(result.unlisted))
    if is_refused:
        refusal = danger_error(result.endangered, result.deletions, options)
        if refusal.next_step and not result.has_source:
            refusal.message += f"; to recover that object, {NAME_A_SOURCE}"
            refusal.next_step = None
        return replace(result, error=refusal)
    next_step = next(iter(result.follow_ups().values()), None) if result.plan.missing_dependencies else None
    if not next_step and any(item.obstacle == "immutable" for item in result.plan.items):
        next_step = suggest_retry(keep_immutable=True)
    if not next_step and result.undo:
        next_step = result.undo.next_step(result.plan)
    has_steps = bool(result.steps or claim_steps)
    failure = recovery_error(result.plan, result.outcome or RecoveryOutcome({}), next_step, has_steps=has_steps)
    if failure is None and result.undo:
        failure = result.undo.unfinished_error()
    return replace(result, error=failure)


async def export_manifests(request: RecoverRequest, session: Session) -> Export:
    """Return the objects that the cluster lacks, for `kubectl apply` or Git. Warn about what a manifest cannot do."""
    result, _, _ = await _plan(request, session)
    with session.reporter.suspended():
        print_summary(stderr_console(), result)
    manifests = []
    for item in result.plan.items_to_write:
        key = item.key
        if item.action is RecoveryAction.RECONNECT and key.resource == VOLUMES:
            session.warn(f"volume {key.name} is Released: delete `uid` in its `claimRef`, or run this without -o")
        elif key.resource == "secrets" and item.action is RecoveryAction.CREATE and not request.show_secrets:
            session.warn(f"Secret {key.full_name} left out: add --show-secrets")
        elif item.action is RecoveryAction.CREATE:
            manifests.append(dict(item.value))
        if item.pending_owners or (item.action is RecoveryAction.RECONNECT and key.resource != VOLUMES):
            session.warn(f"{key.resource} {key.full_name} lacks its owner reference: run this without -o to set it")
    # The exit code must not suggest that objects were written.
    unwritten = tuple(item for item in result.plan.items if item.action not in WRITE_ACTIONS)
    error = recovery_error(replace(result.plan, items=unwritten, missing_dependencies={}), RecoveryOutcome({}), None)
    return Export("---\n".join(map(write_yaml, manifests)), error)


async def _plan(request: RecoverRequest, session: Session) -> tuple[RecoveryResult, LiveApi, RecoveryRequest]:
    keys = await KeySource.open(request.encryption_config, session)
    selection = request.selection
    undo: Undo | None = None
    unproven: dict[ObjectKey, str] = {}
    match request.source:
        case SnapshotRequest():
            snapshot = await load_snapshot(request.source, session, keys)
        case HistoryRequest():
            snapshot = await reconstruct_objects(request.source, keys, session)
        case ActionRequest():
            snapshot, undo, unproven = await load_undo(
                request.source, selection.resources, selection.namespaces, keys, session
            )
            refuse_half_command(undo)
            selection = replace(selection, undo=undo.targets)
    api, name = await _connect_api(request, session)
    show_replay(snapshot, session)
    store = open_intact_store(snapshot.path, session.reporter, allow_unhashed="unhashed" in request.selection.overrides)
    live = LiveApi(api, SystemClock(), session.reporter)
    plan = await plan_recovery(live, RecoverySource(store, keys.fetch), selection)
    plan = await review_assigned(live, plan, selection)
    deletions = await find_deletions(live, plan)
    plan = replace(plan, items=explain_deletions(plan.items, deletions))
    check_unproven(unproven, plan, selection.overrides, session, dry_run=request.dry_run)
    options = _follow_up_options(request, snapshot)
    kubectl = _kubectl_command(api, request)
    report = None
    if undo:
        undo = narrow_by_labels(undo, [item.key for item in plan.items], parse_selector(selection.labels))
        report = UndoReport(undo, await review_created(live, undo.created), kubectl)
    result = RecoveryResult(snapshot.address, name, plan, None, snapshot.replay, options, report, kubectl, deletions)
    result = replace(result, has_source=bool(session.has_inventory or options["snapshot"]))
    endangered, unlisted = await find_endangered(live, plan, deletions, session.warn)
    return replace(result, endangered=endangered, unlisted=unlisted, render=session.render), live, selection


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
        return KubectlCommand(("--kubeconfig", str(request.kubeconfig), "--context", api.context))
    inventory = api.cluster.inventory
    return KubectlCommand(("--kubeconfig", api.access.kubeconfig), SshRoute.to(inventory.host(api.host), inventory))


def _follow_up_options(request: RecoverRequest, snapshot: ReadableSnapshot) -> dict[str, Change]:
    source = request.source
    if isinstance(source, SnapshotRequest):
        address = snapshot.address  # by then, `latest` may be newer
    else:
        address = source.backup.typed if isinstance(source, ActionRequest) and source.backup else ""
    return {"snapshot": address, "override": request.selection.overrides, "at": snapshot.point}
