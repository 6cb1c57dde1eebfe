"""The commands that undo or close a run: `abort`, `rollback`, `finish` and `unlock`.

Each of the four is called an undo here. An undo is itself a run, and its plan is shown before it is executed. It first
fences its target run, which means that the hosts start no further step of that run.
"""

import asyncio
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from orchestrator.app.old_settings.preparation import require_kept_manifests, returning_manifests, staged_replacements
from orchestrator.app.put_back.undo import check_undo_put_back, plan_undo_put_back
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.history import lookup_run, require_run
from orchestrator.app.runs.hooks import refuse_running_hook
from orchestrator.app.runs.leaders import FailoverError
from orchestrator.app.runs.listing import read_history
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.runs.outage import down_in_run
from orchestrator.app.runs.stored_data import read_old_data
from orchestrator.app.salvage.kept_files import FinishRun, describe_salvaged
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_plan, preview_plan
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.app.session.ids import laptop_name, new_attempt_name, new_run_id
from orchestrator.app.session.last_command import read_last_command
from orchestrator.app.session.old_workers import check_rollback_nodes, note_strangers, skip_strangers
from orchestrator.app.session.plan_header import assemble_plan
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.stored_runs.applications import forecast_rollback, with_services
from orchestrator.app.stored_runs.edited_rollback import ChosenRollback, RollbackRequest, choose_rollback
from orchestrator.app.stored_runs.leftovers import find_leftovers
from orchestrator.app.stored_runs.loading import LoadedRun, connect_after_run, load_run, wait_for_stale_heartbeat
from orchestrator.core.applications.rollback import has_new_primary
from orchestrator.core.checks import blockers
from orchestrator.core.checks.returning_files import (
    check_abort,
    check_all_can_start,
    check_returning_manifests,
    with_put_back_advice,
)
from orchestrator.core.hosts.completion import complete_from_plan
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing, host_volume_words
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.losses import LossReason, losses_of
from orchestrator.core.model.plan import Phase, Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.join.unlock import is_replacement, plan_unlock_replacement
from orchestrator.core.plans.leave_out import drop_waits_without_quorum
from orchestrator.core.plans.rebuild.undo import with_files_undone, with_planned_facts
from orchestrator.core.plans.trust import credible_records
from orchestrator.core.plans.undo import abort, finish, rollback
from orchestrator.core.plans.undo.edited import replacing
from orchestrator.core.plans.undo.finish import NothingLeftError
from orchestrator.core.plans.undo.paths import with_planned_paths
from orchestrator.core.plans.undo.pods import rollback_pod_listing, undo_parking
from orchestrator.core.plans.undo.target import (
    RollbackLoss,
    UndoTarget,
    describe_rollback_loss,
    describe_undo_loss,
    estimate_undo,
)
from orchestrator.core.plans.volumes import describe_changed_hook
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.choices import lacking_masters, with_choices_of, with_overrides_of
from orchestrator.core.runs.last_command import describe_doubt
from orchestrator.core.runs.markers import has_phase_started
from orchestrator.core.runs.past import PastRun, RunHistory, describe_kept_runs, runs_finished_with
from orchestrator.core.runs.pod_steps import due_steps
from orchestrator.core.runs.status import is_released
from orchestrator.core.runs.workers import may_have_restarted_workers
from orchestrator.core.text import format_age, join_names, pluralize
from orchestrator.core.timeouts import SETTLE_WAIT_S
from orchestrator.core.times import to_unix_time
from orchestrator.engine.deadline import while_reachable
from orchestrator.engine.pod_steps import read_replaced_pods
from orchestrator.errors import (
    InterruptedRunError,
    LockedError,
    NextStep,
    NotConfirmedError,
    OrchestratorError,
    RefusedError,
    Task,
    UnreachableError,
    UsageError,
    suggest_command,
)

UndoKind = Literal["abort", "rollback", "finish", "unlock"]

_PLANNERS: dict[PlanKind, Callable[[UndoTarget], tuple[Phase, ...]]] = {
    PlanKind.ABORT: abort.plan_abort,
    PlanKind.ROLLBACK: rollback.plan_rollback,
    PlanKind.FINISH: finish.plan_finish,
    PlanKind.UNLOCK: abort.plan_unlock,
}


@dataclass(frozen=True, slots=True)
class PlannedUndo:
    """A planned undo that the operator has yet to confirm.

    Attributes:
        plan: The plan of the undo itself.
        kind: The command that the operator typed.
        target: The run to undo, as it was when the undo was planned.
        other_runs: For `finish`, the ids of the other runs whose files are deleted too.
        overrides: The blockers that the operator has overridden.
        failed: The unfinished rollback of the same run that this rollback replaces.
        rollback_loss: What a rollback loses, if its target has restored a snapshot. None for any other undo.
        reminder: The run that a `rollback` without an id has chosen, and its age.
    """

    plan: Plan
    kind: PlanKind
    target: LoadedRun
    facts_by_host: Mapping[str, HostFacts]
    pods: PodListing
    other_runs: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    failed: LoadedRun | None = None
    runs: Sequence[PastRun] = ()
    rollback_loss: RollbackLoss | None = None
    reminder: str | None = None

    @property
    def latest(self) -> LoadedRun:
        """The run from which the undo takes over."""
        return self.failed or self.target


@dataclass(frozen=True, slots=True)
class UndoRequest:
    kind: UndoKind
    run: str | None
    overrides: frozenset[str]
    options: RunOptions
    dry_run: bool
    protects: bool = True


async def undo_run(request: UndoRequest, session: Session) -> CompletedRun | PlanPreview:
    cluster = await connect_after_run(session)
    is_confirmed = bool(session.confirm) and not request.dry_run
    planned = await plan_undo(cluster, request.kind, request.run, request.overrides, is_confirmed=is_confirmed)
    chosen = ChosenRollback(planned.plan)
    if planned.rollback_loss and planned.target.plan.kind is PlanKind.RESTORE:
        # Without a prompt, Ctrl-C must fail the command: a script may continue with `rollback --confirm`.
        will_prompt = sys.stdin.isatty() and not (session.confirm or request.dry_run)
        wanted = RollbackRequest(
            plain=planned.plan,
            loss=planned.rollback_loss,
            target=planned.target,
            failed=planned.failed,
            facts_by_host=planned.facts_by_host,
            overrides=request.overrides,
            protects=request.protects,
            will_prompt=will_prompt,
        )
        chosen = await choose_rollback(wanted, session)
    if request.dry_run:
        if planned.reminder:
            session.warn(planned.reminder)
        # Without a run id, `finish` also deletes the files of earlier aborts and rollbacks. Adding the id to the
        # suggested command would make it do less than this plan.
        named = () if planned.other_runs and not request.run else (planned.latest.plan.run,)
        next_step = suggest_command(planned.kind, *named, override=(*planned.overrides, *chosen.overrides))
        return preview_plan(session, chosen.plan, next_step)
    await confirm_plan(session, chosen.plan, left_out=cluster.inventory.left_out, reminder=planned.reminder)
    if not session.confirm and await chosen.have_disks_moved(planned.target.cluster):  # a prompt can wait for hours
        problem = "a disk has moved since the plan was shown; nothing was changed"
        raise NotConfirmedError(problem, _suggest_again(planned), is_lasting=False)
    plan = await fence_and_replan(planned)
    # The target is fenced now, and its plain undo is unchanged. A copy, or a plan with more risks, takes its place.
    if chosen.plan is not planned.plan:
        if chosen.file is None and has_new_primary(planned.plan, plan):  # `run_plan` rechecks only for a copy
            problem = "a database's primary has changed since the plan was shown; nothing was changed"
            raise NotConfirmedError(problem, _suggest_again(planned), is_lasting=False)
        plan = chosen.plan
    attempt = Attempt(request.options, chosen.file, carried=chosen.carried)
    if plan.kind is PlanKind.FINISH:
        attempt = replace(attempt, extension=FinishRun)
    return await run_or_roll_back_plainly(planned.target.cluster, plan, attempt)


async def run_or_roll_back_plainly(cluster: Cluster, plan: Plan, attempt: Attempt) -> CompletedRun:
    """Run a plan. If it is a rollback whose optional copy fails, as on a full disk, the rename takes over."""
    try:
        return await run_plan(cluster, plan, attempt)
    except OrchestratorError as error:
        plain = await _plan_fallback(cluster, plan, error) if plan.is_optional_copy else None
        if plain is None:
            raise
        cluster.reporter.note(f"{error.message}; rolling back without a copy instead")
    return await run_plan(plain.target.cluster, await fence_and_replan(plain), Attempt(attempt.options))


async def _plan_fallback(cluster: Cluster, plan: Plan, error: OrchestratorError) -> PlannedUndo | None:
    """Plan the plain rollback that replaces a failed copy. Return None if the operator must decide.

    the run has stopped                                        result
    because of the operator, a lock, the link or a failover    None: the copy is not at fault
    from `commit` on, if volumes are to be reverted            None: the volumes phase halts a run on purpose
    from `api` on                                              None: the copy has done its part
    earlier                                                    the plain rollback
    """
    if isinstance(error, InterruptedRunError | NotConfirmedError | LockedError | UnreachableError | FailoverError):
        return None
    volumes = plan.phase(PhaseName.VOLUMES)
    too_late = PhaseName.COMMIT if volumes and volumes.steps else PhaseName.API
    with suppress(OrchestratorError):  # The first error says how to go on.
        state = await require_run(cluster, plan.run)
        if not has_phase_started(state.records, too_late):
            return await plan_undo(cluster, "rollback", plan.run, frozenset(plan.overrides))
    return None


async def plan_undo(
    cluster: Cluster,
    command: UndoKind,
    run: str | None,
    overrides: frozenset[str] = frozenset(),
    *,
    is_confirmed: bool = False,
) -> PlannedUndo:
    """Plan an undo, without changing anything. Raises OrchestratorError if the undo is not possible.

    Without ``run``, the target is the run that has locked the masters. If there is no such run, `rollback` and
    `finish` choose the newest run to which they apply. ``is_confirmed``: nobody will review that choice.
    """
    kind = PlanKind(command)
    needs_history = kind in (PlanKind.ROLLBACK, PlanKind.FINISH)
    history = await read_history(cluster) if needs_history else RunHistory()
    runs = history.runs
    if not needs_history or run or await lookup_run(cluster, None):
        target = _last_undo(run, runs) if kind is PlanKind.FINISH else run
        return await _plan_undo(cluster, kind, target, runs, overrides)
    return await _plan_undo_of_newest(cluster, kind, history, overrides, is_confirmed=is_confirmed)


async def _plan_undo_of_newest(
    cluster: Cluster, kind: PlanKind, history: RunHistory, overrides: frozenset[str], *, is_confirmed: bool
) -> PlannedUndo:
    """Plan a `rollback` of the newest run in effect, or a `finish` of the newest one that has files left."""
    runs = history.runs
    in_effect = [past for past in runs if not past.undone_by or past.is_cancelled]
    # A run that has lost the race for the locks has changed nothing.
    candidates = [past for past in in_effect if _applies_to(kind, past.plan) and past.stopped_in != PhaseName.CLAIM]
    if not candidates:
        _refuse_ambiguous_choice(kind, history, None)
        cluster.require_masters_connected()  # an unreachable master may have the run
        raise UsageError(f"no run on any host to {kind}", suggest_command("runs"))
    newest = candidates[0]
    _refuse_ambiguous_choice(kind, history, newest)
    if kind is PlanKind.ROLLBACK:
        reminder = _review_choice(cluster, newest, runs, is_confirmed=is_confirmed)
        return replace(await _plan_undo(cluster, kind, newest.plan.run, runs, overrides), reminder=reminder)
    for past in candidates:
        if past.finished_by or is_replacement(past.plan):  # an empty machine had no data to keep
            continue
        _refuse_ambiguous_choice(kind, history, past)
        with suppress(NothingLeftError):  # only the hosts know whether the files are still there
            return await _plan_undo(cluster, kind, past.plan.run, runs, overrides, sweeps=True)
    raise NothingLeftError(f"run {newest.plan.run} has nothing left to delete", suggest_command("runs"))


def _review_choice(cluster: Cluster, newest: PastRun, runs: Sequence[PastRun], *, is_confirmed: bool) -> str | None:
    """Return what a prompt says about the run. Without a prompt, raise RefusedError if another may be meant."""
    plan = newest.plan
    age = format_age(cluster.clock.time() - to_unix_time(plan.made_at_utc))
    chosen = f"run {plan.run}, a {plan.kind} from {age} ago"
    doubt = describe_doubt(read_last_command(cluster.inventory.cluster), newest, runs, cluster.clock.time())
    if doubt is None:
        return None if is_confirmed else f"this undoes {chosen}"
    if not is_confirmed:
        return f"{doubt}; this undoes {chosen}"
    error = RefusedError(f"{doubt}, so `rollback --confirm` needs a run's id", suggest_command("check"))
    if not newest.finished_by:
        error.tasks = (
            Task(f"Only if you mean to undo {chosen}:", suggest_command("rollback", plan.run)),
            Task("Otherwise there is nothing to roll back. See how the cluster is now:"),
        )
    raise error


def _applies_to(kind: PlanKind, target: Plan) -> bool:
    if kind.reverts_a_run:
        return target.kind.can_roll_back
    return kind is PlanKind.UNLOCK or target.kind.keeps_data


def _refuse_ambiguous_choice(kind: PlanKind, history: RunHistory, candidate: PastRun | None) -> None:
    """Raise RefusedError if a run with an unreadable plan is newer than ``candidate``, the run to be chosen."""
    for run in history.unreadable_after(candidate.plan.run) if candidate else history.unreadable:
        raise RefusedError(
            f"cannot tell which run to {kind}: {history.unreadable[run]}; to {kind} another run, pass its id",
            suggest_command("runs"),
        )


def _last_undo(run: str | None, runs: Sequence[PastRun]) -> str | None:
    """Return the last run in the chain that starts with ``run``. Each run in it undid or replaced the previous one.

    `finish` on that last run deletes the files of the whole chain.
    """
    for past in reversed(runs):  # oldest first, so each run comes before the run that undid it
        if past.plan.run == run and past.undone_by and not past.is_cancelled:
            run = past.undone_by
    return run


async def _plan_undo(
    cluster: Cluster,
    kind: PlanKind,
    run: str | None,
    runs: Sequence[PastRun],
    overrides: frozenset[str],
    *,
    sweeps: bool = False,
) -> PlannedUndo:
    """Plan the undo of one run. With ``sweeps``, `finish` also deletes the files of earlier aborts and rollbacks."""
    loaded = await wait_for_stale_heartbeat(cluster, await load_run(cluster, run))
    failed = None
    if run and kind is PlanKind.ROLLBACK and _can_be_replaced(loaded):
        # The operator has named an unfinished rollback through a copy. The target is still the restore behind it.
        failed = loaded
        loaded = await load_run(failed.cluster, failed.plan.undoes)
    else:
        _require_applicable(kind, loaded)
    undone = loaded.plan
    if kind.reverts_a_run:
        latest = failed or loaded
        refuse_running_hook(cluster, latest.plan, latest.state, overrides)
        if changed := describe_changed_hook(undone, cluster.inventory):
            cluster.reporter.note(changed)
    rolls_back_restore = kind is PlanKind.ROLLBACK and undone.kind is PlanKind.RESTORE

    # Examine the hosts as they will be once the undo has moved their earlier manifests back.
    if has_phase_started(loaded.state.records, PhaseName.STOP):
        manifests = await returning_manifests(loaded.cluster, undone, kind)
    else:
        manifests = await staged_replacements(loaded.cluster, undone)
    with loaded.cluster.assuming(manifests):
        facts_by_host = await _observe_hosts(loaded)
    loaded.cluster.inventory = complete_from_plan(loaded.cluster.inventory, undone.inventory, facts_by_host)
    # Two competing runs may each have locked some masters, and either run may be unlocked.
    if kind is not PlanKind.UNLOCK:
        _refuse_other_run_locks(failed or loaded, facts_by_host)

    past = next((past for past in runs if past.plan.run == undone.run), None)
    other_runs: tuple[str, ...] = ()
    if past and kind is PlanKind.FINISH:
        other_runs = runs_finished_with(past, runs, include_earlier_undos=sweeps)
    pods = PodListing()
    if rolls_back_restore:
        pods = await _pods_since_restore(loaded, facts_by_host)
    undo_id = new_run_id(cluster.clock)
    plan, loss = await _build_plan(kind, loaded, facts_by_host, pods, undo_id, other_runs, failed, runs)

    # Some checks need the plan: whether it starts etcd, and whether it leaves a quorum.
    findings = list(plan.findings) if kind is PlanKind.FINISH else []
    if rolls_back_restore:
        require_kept_manifests(loaded.cluster.inventory, undone, manifests)
        findings += rollback.check_rollback(undone, past.superseded_by if past else ())
        if not plan.leaves_no_quorum:
            findings += check_rollback_nodes(loaded.cluster, undone, facts_by_host)
    if kind.reverts_a_run:
        findings += await _check_start(plan, loaded, facts_by_host)
    # The advice is to run another command first. That cannot start while the restore still has the masters locked.
    if undone.kind is PlanKind.RESTORE and is_released(undone, loaded.state.records):
        findings = [with_put_back_advice(finding, runs) for finding in findings]
    overridden = tuple(dict.fromkeys(finding.name for finding in blockers(findings)))
    plan = _with_findings(plan, tuple(apply_overrides(finding, overrides) for finding in findings), overridden)

    if kind is PlanKind.FINISH:
        salvaged = describe_salvaged(cluster.inventory.cluster, undone.run, runs)
        kept = describe_kept_runs(runs, (undone.run, *other_runs))
        plan = replace(plan, losses=(*plan.losses, *losses_of(LossReason.UNDO, (*salvaged, *kept))))
    overridden += tuple(overrides & {Check.HOOK_RUNNING})
    return PlannedUndo(plan, kind, loaded, facts_by_host, pods, other_runs, overridden, failed, runs, loss)


def _can_be_replaced(loaded: LoadedRun) -> bool:
    has_ended = is_released(loaded.plan, loaded.state.records) or loaded.state.undone_by
    return loaded.plan.is_edited_rollback and not has_ended


async def _pods_since_restore(loaded: LoadedRun, facts_by_host: Mapping[str, HostFacts]) -> PodListing:
    cluster = loaded.cluster
    restore = loaded.plan
    pods = (await read_host_pods(cluster, restore.volumes)).pods
    replaced = await read_replaced_pods(restore, cluster.remotes, cluster.deadline)
    pod_listing = rollback_pod_listing(
        restore, cluster.inventory, facts_by_host, pods, has_replaced_pods=bool(replaced)
    )
    return await with_services(cluster, restore, facts_by_host, pod_listing)


async def _check_start(undo: Plan, loaded: LoadedRun, facts_by_host: Mapping[str, HostFacts]) -> tuple[Finding, ...]:
    """Check that the masters can start on the data that they have after an abort or a rollback."""
    cluster = loaded.cluster
    undone = loaded.plan
    if undone.kind is PlanKind.PUT_BACK:
        if not is_released(undone, loaded.state.records):  # nothing has started or changed the data since
            return ()
        return await check_undo_put_back(cluster, undone, facts_by_host)
    if undo.phase(PhaseName.START) is None:
        return ()
    facts_by_host = with_planned_paths(facts_by_host, undone)
    names = (host.name for host in cluster.inventory.hosts_to_stop)
    starting = {name: facts_by_host[name] for name in names if name not in undone.rebuilt_hosts}
    data_by_host = await read_old_data(cluster, starting, undone)
    if undo.kind is PlanKind.ABORT:
        return tuple(check_abort(undone, starting, data_by_host))
    return (*check_all_can_start(starting, data_by_host), *check_returning_manifests(undone, starting))


def _require_applicable(kind: PlanKind, loaded: LoadedRun) -> None:
    """Raise RefusedError if this undo does not apply to the run's kind, or if the run is already undone."""
    state = loaded.state
    undone = loaded.plan
    if not _applies_to(kind, undone):
        raise RefusedError(
            f"run {undone.run} is a run of {undone.kind}, not a restore; `status` shows how to continue",
            suggest_command("status", undone.run),
        )
    lacking = lacking_masters(undone, loaded.cluster.inventory)
    # A new machine that never became a member may have left the inventory again.
    if lacking and kind is not PlanKind.FINISH and not (kind is PlanKind.UNLOCK and is_replacement(undone)):
        raise RefusedError(
            f"run {undone.run} names {join_names(lacking)}, which the inventory lacks: add it again, unless a "
            "successor has joined. That one has no data from before the run, so only a restore can go back"
        )
    if state.undone_by and kind is not PlanKind.UNLOCK and undone.kind is not PlanKind.JOIN:
        raise RefusedError(
            f"run {undone.run} is already undone, by run {state.undone_by}",
            suggest_command("status", state.undone_by),
        )


def _with_findings(plan: Plan, findings: tuple[Finding, ...], overridden: Sequence[str]) -> Plan:
    """Return the plan with these findings. Raises RefusedError if a finding is a blocker."""
    refuse_blocked(findings)
    overrides = tuple(dict.fromkeys((*plan.overrides, *overridden)))
    return replace(plan, findings=findings, overrides=overrides)


async def fence_and_replan(undo: PlannedUndo) -> Plan:
    """Fence the target run, so that none of its steps can start any more, and return the plan of the undo.

    Raises NotConfirmedError if the target run has progressed since the operator confirmed the undo, and the undo would
    therefore need other steps. Raises OrchestratorError for other failures.
    """
    await _fence(undo)
    loaded = undo.target
    run = undo.target.plan.run
    state = await require_run(loaded.cluster, run)
    refreshed = replace(loaded, state=replace(state, records=credible_records(loaded.plan, state.records)))
    if undo.kind.reverts_a_run:  # a colleague may have resumed the run meanwhile
        latest = await require_run(loaded.cluster, undo.failed.plan.run) if undo.failed else state
        refuse_running_hook(loaded.cluster, undo.latest.plan, latest, frozenset(undo.overrides))
    try:
        new_plan, _ = await _build_plan(
            undo.kind, refreshed, undo.facts_by_host, undo.pods, undo.plan.run, undo.other_runs, undo.failed, undo.runs
        )
    except RefusedError as refusal:
        if undo.kind is PlanKind.ABORT:
            raise
        problem = f"run {run} has changed since its plan was shown, and nothing was changed: {refusal.message}"
        raise NotConfirmedError(problem, suggest_command("check"), is_lasting=False) from refusal
    if new_plan.phases != undo.plan.phases:
        raise NotConfirmedError(
            f"run {run} has changed since its plan was shown", _suggest_again(undo), is_lasting=False
        )
    losses = undo.plan.losses if undo.kind is PlanKind.FINISH else new_plan.losses
    return replace(new_plan, losses=losses, findings=undo.plan.findings, overrides=undo.plan.overrides)


async def _observe_hosts(loaded: LoadedRun) -> dict[str, HostFacts]:
    cluster = loaded.cluster
    undone = loaded.plan
    cluster.reporter.note(f"checking {pluralize(len(cluster.connections.hosts), 'host')}")
    observation, strangers = await skip_strangers(cluster, await cluster.observe(afresh=True))
    note_strangers(cluster, strangers)
    # These runs write etcd's configuration, so a master may not have one.
    if undone.kind is PlanKind.PUT_BACK or is_replacement(undone):
        return observation.facts_by_host
    facts_by_host = observation.facts_by_host
    if not has_phase_started(loaded.state.records, PhaseName.START):
        facts_by_host = with_planned_facts(facts_by_host, undone)
    refuse_blocked(fault for host in cluster.inventory.masters for fault in facts_by_host[host.name].faults)
    return facts_by_host


def _suggest_again(undo: PlannedUndo) -> NextStep:
    return suggest_command(undo.kind, undo.latest.plan.run, override=undo.overrides)


def _refuse_other_run_locks(loaded: LoadedRun, facts_by_host: Mapping[str, HostFacts]) -> None:
    """Raise LockedError if another run has locked a master."""
    for name in (host.name for host in loaded.cluster.inventory.masters):
        facts = facts_by_host[name]
        if facts.markers.run_lock and facts.markers.run_lock.run != loaded.plan.run:
            raise LockedError(
                f"{name} is locked by run {facts.markers.run_lock.run} of {facts.markers.run_lock.laptop}",
                suggest_command("status", facts.markers.run_lock.run),
            )


async def _build_plan(
    kind: PlanKind,
    loaded: LoadedRun,
    facts_by_host: Mapping[str, HostFacts],
    pods: PodListing,
    run: str,
    other_runs: Sequence[str],
    failed: LoadedRun | None,
    runs: Sequence[PastRun],
) -> tuple[Plan, RollbackLoss | None]:
    """Return the plan of the undo and, for the rollback of a restore, what it loses."""
    cluster = loaded.cluster
    state = loaded.state
    plan = loaded.plan
    if plan.kind is PlanKind.PUT_BACK:
        if kind is PlanKind.FINISH and not is_released(plan, state.records):
            raise RefusedError(f"run {plan.run} is unfinished", suggest_command("resume", plan.run))
        return await plan_undo_put_back(cluster, kind, plan, facts_by_host, run), None
    if kind is PlanKind.UNLOCK and is_replacement(plan):  # one master may have no data volume yet
        planner: Callable[[UndoTarget], tuple[Phase, ...]] = plan_unlock_replacement
        leftovers = {}
    else:
        planner = _PLANNERS[kind]
        facts_by_host = with_planned_paths(facts_by_host, plan, lacking_masters(plan, cluster.inventory))
        leftovers = await find_leftovers(cluster, plan.run, facts_by_host)
    undone = UndoTarget(
        plan=plan,
        inventory=cluster.inventory,
        facts_by_host=facts_by_host,
        distro=cluster.distro,
        run=run,
        laptop=laptop_name(),
        records=state.records,
        leftovers=leftovers,
        run_locks=state.run_locks,
        holds=state.holds,
        other_leftovers={other: await find_leftovers(cluster, other, facts_by_host) for other in other_runs},
        down=await down_in_run(cluster, state, plan) if plan.undoes else {},
        pods=pods,
        is_cancelled=plan.kind is PlanKind.JOIN and bool(state.undone_by),
    )
    phases = drop_waits_without_quorum(kind, cluster.inventory, with_files_undone(kind, undone, planner(undone)))
    if failed:
        phases = replacing(phases, failed.plan, failed.state.records, undone)
    undo = assemble_plan(
        cluster,
        kind,
        run,
        facts_by_host,
        phases,
        estimate_undo(kind, undone),
        undoes=plan.run,
        losses=describe_undo_loss(kind, undone),
        volumes=plan.volumes,
        host_volumes=host_volume_words(plan.volumes),
        parking=pods.parking if undone.may_stop_pods else None,
    )
    if kind is PlanKind.FINISH:
        findings = (*finish.check_same_cluster(undone, runs), *finish.check_copies(undone, runs))
        return replace(undo, findings=findings), None
    if not kind.reverts_a_run:
        return undo, None
    loss = describe_rollback_loss(undone) if kind is PlanKind.ROLLBACK else None
    undo = replace(undo, parking=undo_parking(plan, phases, undo.parking))
    if Path(plan.identity_path).is_file():  # noqa: ASYNC240 - another laptop may not have the file
        undo = replace(undo, identity_path=plan.identity_path)
    if undone.needs_restore_after(kind):
        return with_choices_of(plan, undo), loss
    if kind is PlanKind.ROLLBACK and plan.applications and not undo.leaves_no_quorum:
        undo = replace(undo, applications=await forecast_rollback(cluster, plan, facts_by_host, pods))
    return with_overrides_of(plan, undo), loss


async def _fence(undo: PlannedUndo) -> None:
    """Wait until no step of the target run is executing on any reachable host, and keep further steps from starting.

    Unreachable workers are ignored. The masters lock out the laptop that executes the run, so that laptop stops and
    sends nothing more to the workers either.
    """
    if undo.kind is PlanKind.FINISH:
        return
    cluster = undo.target.cluster
    run = undo.latest.plan.run
    cluster.reporter.note(f"waiting until no step of run {run} is running")
    attempt = new_attempt_name(undo.latest.state.newest_attempt + 1)
    masters = [host.name for host in cluster.inventory.hosts_to_stop if host.name in cluster.remotes]
    settles = asyncio.gather(*(cluster.remotes[name].settle(run, attempt, SETTLE_WAIT_S) for name in masters))
    results, _ = await asyncio.gather(settles, _fence_workers(undo.latest, attempt))
    for name, result in zip(masters, results, strict=True):
        if result.ok:
            continue
        if result.fenced_by.endswith("-undone"):
            problem = f"another run has undone run {run} since the plan was shown; nothing was changed"
            raise NotConfirmedError(problem, suggest_command("check"), is_lasting=False)
        if result.fenced_by:
            raise LockedError(
                f"{name}: attempt {result.fenced_by} has taken over run {run}",
                suggest_command("status", run),
            )
        reason = f"{result.busy_with} is still running" if result.busy_with else f"{result.failure}: {result.detail}"
        raise UnreachableError(f"{name}: {reason}", _suggest_again(undo))


async def _fence_workers(target: LoadedRun, attempt: str) -> None:
    """Fence the workers on which the target run may have started a step."""
    cluster = target.cluster
    plan = target.plan
    hosts = {host.name for host in cluster.inventory.workers}
    if not may_have_restarted_workers(plan, target.state.records):
        has_stopped = has_phase_started(target.state.records, PhaseName.DOWN)
        replaced = await read_replaced_pods(plan, cluster.remotes, cluster.deadline) if has_stopped else {}
        hosts &= {step.host for step in due_steps(plan, StepName.API_KUBELET, replaced)}
    await cluster.connect(sorted(hosts))
    remotes = [remote for name, remote in cluster.remotes.items() if name in hosts]
    await asyncio.gather(
        *(while_reachable(remote, remote.settle(plan.run, attempt, SETTLE_WAIT_S)) for remote in remotes)
    )
