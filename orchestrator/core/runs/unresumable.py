"""Detection of runs that `resume` cannot complete, and the command to suggest instead.

That command is the run's fallback: an abort, a rollback, an unlock or a new restore.
"""

from collections.abc import Collection, Sequence

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Push, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.choices import absent_hosts, restore_choices, restore_overrides
from orchestrator.core.runs.late import may_continue_without
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.progress import PriorResult, evaluate_past, suggest_resume
from orchestrator.core.runs.result import StepResult
from orchestrator.core.text import with_advice
from orchestrator.errors import NextStep, OrchestratorError, Task, suggest_command

_MEANINGS = {
    "abort": "`abort` cancels the run, and starts the masters on their previous data",
    "rollback": "`rollback` reverts to the data from before the restore",
    "restore": "a new restore can take over from this run",
    "status": "`status` tells whether to abort or to roll back, once the skipped masters respond",
    "unlock": "`unlock` cancels the run, and releases the masters",
}
KEEP_RUNNING = "the workers' applications keep running as long as nobody restarts their pods, kubelets or machines"


def fallback_command(plan: Plan, phase: PhaseName, avoid: Collection[str] = ()) -> NextStep:
    """Return the command that ends a run which is stuck in ``phase``.

    ``avoid`` lists the masters that may lack the run's files, which are its copy of the snapshot and the old data.
    """
    names = [planned.name for planned in plan.phases]
    if plan.is_edited_rollback and not avoid:  # the set-aside data is untouched, and can still be renamed
        return suggest_command("rollback", plan.run, without=absent_hosts(plan))
    if plan.kind is PlanKind.RESTORE and not plan.undoes:
        if PhaseName.START not in names[: names.index(phase) + 1]:
            return suggest_command("abort", plan.run, without=absent_hosts(plan))
        if plan.had_quorum and not avoid:
            return suggest_command("rollback", plan.run, without=absent_hosts(plan))
    if plan.kind is PlanKind.RESTORE or (plan.kind.reverts_a_run and PhaseName.START in names):
        return take_over_command(plan, phase, avoid)
    return suggest_command("abort" if plan.kind.can_roll_back else "unlock", plan.run, without=absent_hosts(plan))


def _fallback_by_markers(plan: Plan, phase: PhaseName, *, has_started: bool | None) -> NextStep:
    """Choose between `abort` and `rollback` as they do themselves: by whether any master has begun the start phase.

    The failed phase does not show that. A late master catches up on earlier phases, or was the only one to start.
    ``has_started`` is None if only the markers of the masters that `--late` skips could tell.
    """
    command = fallback_command(plan, phase)
    if plan.undoes or plan.kind is not PlanKind.RESTORE or command.command == "restore":
        return command
    if has_started is None:
        return suggest_command("status", plan.run)
    return fallback_command(plan, PhaseName.START if has_started else plan.phases[0].name)


def explain_fallback(step: NextStep) -> str:
    return _MEANINGS[step.command]


def take_over_command(plan: Plan, phase: PhaseName, avoid: Collection[str] = ()) -> NextStep:
    """Return the restore command that takes over from a run.

    If the run has already copied the snapshot to the masters, the command uses the copy on a master that is not in
    ``avoid``. Unlike the original file, that copy is available from any operator's machine.
    """
    masters = plan.inventory.masters
    host = next((master for master in masters if master.name not in avoid), masters[0])
    restore_run = plan.run if plan.restores_snapshot else plan.undoes or plan.run
    snapshot = f"{host.name}:{host.paths.state}/{restore_run}/snapshot.db"
    is_staged = restore_run != plan.run or phase not in (
        PhaseName.CLAIM,
        PhaseName.SAFEGUARD,
        PhaseName.STAGE,
        PhaseName.RESOLVE,
    )
    choices = restore_choices(plan) | {"take_over": plan.run}
    # A rebuild finds its secrets archive only beside the original snapshot.
    needs_archive = choices["with_secrets"] and plan.snapshot_address
    if is_staged and not needs_archive:  # the copy is already rolled forward
        choices |= {"snapshot": snapshot, "at": None, "wal": None, "with_secrets": False}
    overrides = restore_overrides(plan) - {Check.REFUSED_VERSION}  # an undo's override was about other data
    if plan.is_edited_rollback and not is_staged:  # its address is that of a set-aside database
        overrides |= {Check.UNHASHED, Check.QUORUM_HEALTHY}
    if phase is PhaseName.START:  # the members that did start may be a quorum
        overrides.add(Check.QUORUM_HEALTHY)
    choices["override"] = sorted(overrides)
    # Restore with etcdutl. The distribution's agent (the aided strategy) may just have failed, and needs a majority of
    # masters.
    if plan.kind is PlanKind.RESTORE or plan.inventory.left_out:
        choices["strategy"] = "manual"
    return suggest_command("restore", **choices)


def with_fallback(
    error: OrchestratorError, plan: Plan, phase: PhaseName, *, has_started: bool | None = False
) -> OrchestratorError:
    """Return the error with the fallback as its suggested command, for a failure that `resume` cannot fix."""
    command = _fallback_by_markers(plan, phase, has_started=has_started)
    advice = f"if you cannot fix the cause and `resume`, {explain_fallback(command)}"
    if plan.kind.reverts_a_run and phase in (PhaseName.START, PhaseName.API):
        advice += f"; until then, {KEEP_RUNNING}"
    stuck = type(error)(with_advice(error.message, advice), command)
    stuck.tasks = (
        *error.tasks,
        Task("If you can fix the cause, continue:", suggest_resume(plan.run)),
        Task("Otherwise:"),
    )
    return stuck


def with_way_past_steps(
    error: OrchestratorError,
    plan: Plan,
    phase: Phase,
    failed: Sequence[StepResult],
    late: Collection[str],
    *,
    has_started: bool | None,
) -> OrchestratorError:
    """Return the error with its fallback. If only a minority of members cannot start, the others can serve first."""
    hosts = sorted({*late, *(result.step.host for result in failed)})
    have_exited = all(result.has_exited for result in failed)
    if phase.by_quorum and have_exited and may_continue_without(plan, hosts):
        advice = "with --late the other masters continue now; fix the cause later, and `resume` again"
        partial = type(error)(with_advice(error.message, advice), suggest_resume(plan.run, late=hosts))
        partial.tasks = error.tasks
        return partial
    return with_fallback(error, plan, phase.name, has_started=has_started)


def steps_are_stuck(plan: Plan, phase: Phase, failed: Sequence[StepResult]) -> bool:
    """Return whether another `resume` is pointless after these steps have failed.

    The result is False if a hook has failed, because only the operator can assess a hook.
    """
    if any(result.answer is ProbeAnswer.UNKNOWN or isinstance(result.step.act, Hook | LocalHook) for result in failed):
        return False
    is_wrong = any(result.answer is ProbeAnswer.WRONG for result in failed)
    hosts = {result.step.host for result in failed}
    if phase.name is PhaseName.START and all(result.outcome is None for result in failed):
        is_wrong = True  # a precondition of the start phase has become false since the commit phase
    return _is_dead_end(
        plan, phase.name, hosts, is_wrong=is_wrong, is_repeat=any(result.is_repeat for result in failed)
    )


def barrier_is_stuck(plan: Plan, phase: Phase, verdict: ProbeVerdict, earlier: RecordsByHost) -> bool:
    """Return whether another `resume` is pointless after a barrier did not open.

    ``earlier`` has the steps that the hosts had recorded before this attempt.
    """
    if verdict.answer is ProbeAnswer.UNKNOWN:
        return False
    is_repeat = any(earlier.values()) and all(_may_have_run(step, earlier) for step in phase.steps)
    is_wrong = verdict.answer is ProbeAnswer.WRONG
    return _is_dead_end(plan, phase.name, verdict.reasons, is_wrong=is_wrong, is_repeat=is_repeat)


def _may_have_run(step: Step, earlier: RecordsByHost) -> bool:
    if step.done_if or isinstance(step.act, Push):  # these can succeed without leaving a marker
        return True
    return evaluate_past(step, earlier.get(step.host, ())) is PriorResult.DONE


def _is_dead_end(plan: Plan, phase: PhaseName, failed: Collection[str], *, is_wrong: bool, is_repeat: bool) -> bool:
    """Return whether another `resume` is pointless after reachable hosts have failed in a phase.

    Args:
        failed: The hosts that have failed.
        is_wrong: Whether a check has found a state that waiting cannot change.
        is_repeat: Whether an earlier attempt has already tried what failed.
    """
    if not plan.kind.restarts_cluster:
        return is_wrong or is_repeat
    if phase in (PhaseName.CLAIM, PhaseName.WORKERS, PhaseName.RELEASE):
        return False  # the cluster is either unchanged or serving
    if is_wrong:
        return True
    # The start phase has already waited for ten minutes. An undo gets no second try: it has no snapshot to start from.
    if phase is PhaseName.START:
        return (is_repeat or plan.is_undo) and 2 * len(failed) >= len(plan.masters)
    if phase is PhaseName.API:  # as long as one API server is ready, the cluster is available
        api = plan.phase(phase)
        queries = api.barrier.looks if api and api.barrier else ()
        return is_repeat and all(query.host in failed for query in queries)
    return is_repeat
