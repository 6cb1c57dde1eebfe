"""Decide what may happen after a hook has begun, and say how to go on.

Once a hook has begun or a pause was reached, the volumes are in doubt. No command starts a pod until the hook or its
undo has succeeded, or the operator has said that the volumes are ready. A host's lock keeps every step away from a hook
on that master. A hook on a laptop has no such lock:

    the hook                          resume --volumes-done    resume, abort, rollback, --take-over
    runs on this laptop               refused                  refused
    has no end on another laptop      goes on                  refused
    has ended                         goes on                  goes on

`--override hook-running` passes every refusal.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.model.hooks import (
    BEGUN_SUFFIX,
    PLAN_PATH_ENV,
    WHOLE_PLAN_FILE,
    Hook,
    LocalHook,
    command_line,
)
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, ActionState, ProbeAnswer
from orchestrator.core.model.plan import Pause, Plan, Step
from orchestrator.core.model.step_name import PhaseName, step_phase
from orchestrator.core.runs.markers import RecordsByHost, all_records, begun, has_phase_started, was_killed
from orchestrator.core.runs.progress import PriorResult, evaluate_past, records_for_step, suggest_resume
from orchestrator.core.runs.result import StepResult
from orchestrator.core.text import one_per_line, printable, shell_line, truncate_list, with_advice
from orchestrator.errors import HaltedError, NextStep, suggest_external


@dataclass(frozen=True, slots=True)
class HookProcess:
    """A hook's process group. ``pid`` is None if the hook itself was killed, and only its children are left."""

    group: int
    pid: int | None


@dataclass(frozen=True, slots=True)
class RunningHook:
    """A hook that may still run on a laptop.

    Attributes:
        process: None if this laptop cannot see it.
        is_unrecorded: Whether this laptop has started it without noting its process, as before format 19.
    """

    argv: tuple[str, ...]
    process: HookProcess | None
    laptop: str = ""
    is_unrecorded: bool = False

    @property
    def description(self) -> str:
        hook = f"the hook `{printable(shell_line(self.argv))}`"
        if self.is_unrecorded:
            return f"{hook} may still run on this laptop, but its process was not recorded"
        if self.process is None:
            where = self.laptop or "the laptop that started it"
            return f"{hook} may still run on {where}: this laptop cannot see its process"
        if self.process.pid is None:
            return (
                f"{hook} was killed, but its children still run on this laptop, in process group {self.process.group}"
            )
        return f"{hook} still runs on this laptop, as process {self.process.pid} in group {self.process.group}"


def local_hook_step(plan: Plan) -> Step | None:
    return next((step for step in plan.steps_in(PhaseName.VOLUMES) if isinstance(step.act, LocalHook)), None)


def unended_attempt(step: Step, records: RecordsByHost) -> int | None:
    """Return the number of the last attempt that has begun a laptop's hook, if no master has recorded its end."""
    markers = begun(all_records(records))
    starts = [marker.attempt for marker in markers if marker.step == step.name + BEGUN_SUFFIX]
    ends = [marker.attempt for marker in markers if marker.step == step.name and marker.state is ActionState.ENDED]
    if starts and max(starts) > max(ends, default=0):
        return max(starts)
    return None


def may_have_changed_volumes(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether a run has begun a hook, or may have told the operator to restore the volumes."""
    if any(step_phase(marker.step) is PhaseName.VOLUMES for marker in begun(all_records(records))):
        return True
    pauses = [step.act for step in plan.steps_in(PhaseName.VOLUMES) if isinstance(step.act, Pause)]
    return any(not pause.is_recorded for pause in pauses) and has_phase_started(records, PhaseName.COMMIT)


def are_volumes_in_doubt(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether the run's work on the volumes may have begun, and is not known to be complete."""
    results = {_past(step, records) for step in plan.steps_in(PhaseName.VOLUMES)}
    return may_have_changed_volumes(plan, records) and bool(results - {PriorResult.DONE})


def leaves_volumes_in_doubt(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether a run that takes over from this one must settle the volumes.

    An undo or a take-over has inherited their state from its own predecessor, even before it has reached them.
    """
    if plan.undoes:
        return any(_past(step, records) is not PriorResult.DONE for step in plan.steps_in(PhaseName.VOLUMES))
    return are_volumes_in_doubt(plan, records)


def unfinished_hooks(plan: Plan, records: RecordsByHost) -> list[Step]:
    """Return the hooks that `--volumes-done` would take as done."""
    hooks = [step for step in plan.steps_in(PhaseName.VOLUMES) if isinstance(step.act, Hook | LocalHook)]
    return [step for step in hooks if _past(step, records) in (PriorResult.DIED, PriorResult.FAILED)]


def unrepeatable_hooks(plan: Plan, records: RecordsByHost) -> list[Step]:
    """Return the hooks at which a plain `resume` stops, because their result is unknown."""
    unknown = [step for step in unfinished_hooks(plan, records) if _past(step, records) is PriorResult.DIED]
    return [step for step in unknown if not step.rerunnable]


def _past(step: Step, records: RecordsByHost) -> PriorResult:
    return evaluate_past(step, records_for_step(step, records))


def local_variables(plan: Plan, hook: LocalHook, directory: str) -> dict[str, str]:
    """Return a laptop's hook's variables. ``directory`` is the run's on this laptop."""
    return hook.env | {PLAN_PATH_ENV: f"{directory}/{WHOLE_PLAN_FILE if plan.may_be_packed else 'plan.json'}"}


def suggest_hooks_then_resume(plan: Plan, steps: Sequence[Step], directory: str) -> NextStep:
    """Return the line that runs the hooks by hand, and resumes the run only if they all succeed."""
    calls = []
    for step in steps:
        if isinstance(step.act, LocalHook):
            variables = local_variables(plan, step.act, directory)
            # A hook that loops over a missing or empty plan would succeed. Unlike `test`, grep names a missing file.
            calls.append(suggest_external("grep", "-q", ".", variables[PLAN_PATH_ENV]))
            program, *words = command_line(step.act.argv, variables)
            calls.append(replace(suggest_external(program), commands=(shell_line(words),)))
        elif isinstance(step.act, Hook):
            call = suggest_on_host(step.host, [shell_line(plan.command(step.act).argv)], plan.inventory)
            assert call is not None
            calls.append(call)
    first, *others = calls
    return replace(first, then=(*others, suggest_resume(plan.run, volumes_done=True)))


def hook_error(plan: Plan, failures: Sequence[StepResult], directory: str) -> HaltedError | None:
    """Return the error for failed hooks, or None if none has failed, or if one may still run on an unreachable host."""
    hooks = [result for result in failures if isinstance(result.step.act, Hook | LocalHook)]
    if not hooks or any(result.answer is ProbeAnswer.UNKNOWN for result in failures):
        return None
    text = one_per_line(f"phase {PhaseName.VOLUMES}", truncate_list([str(result) for result in failures]))
    if all(result.step.rerunnable or _has_reported_failure(result.outcome) for result in hooks):
        advice = "`resume` runs it again, and with --volumes-done skips it as done"
        return HaltedError(with_advice(text, advice), suggest_resume(plan.run))
    advice = (
        "the volumes may be half restored, and the hook is not `rerunnable`: check what it did, then run it again as "
        "below, or resume with --volumes-done once its work is done"
    )
    # `--volumes-done` confirms every hook that has begun, so those that have only failed must run again too.
    unfinished = [result.step for result in hooks]
    return HaltedError(with_advice(text, advice), suggest_hooks_then_resume(plan, unfinished, directory))


def _has_reported_failure(outcome: ActionOutcome | None) -> bool:
    if outcome is None or outcome.result is not ActionResult.FAILED:
        return False
    return not was_killed(outcome.exit_code or 0)
