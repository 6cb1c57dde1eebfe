"""Run a hook on the laptop, and keep other commands from acting beside it. `core.runs.hooks` has the rules."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

from orchestrator.adapters.runs.hook_process import (
    TIMEOUT_SIGNALS,
    find_hook_process,
    has_succeeded,
    recorded_hooks,
    supervised,
)
from orchestrator.adapters.runs.journal import read_journal
from orchestrator.adapters.runs.local_command import NOT_STARTED_EXIT_CODE, run_local_command
from orchestrator.app.runs.history import RunState
from orchestrator.app.runs.run_journal import save_plan
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.session.refusals import describe_blockers
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import block
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState
from orchestrator.core.model.plan import Plan, Step
from orchestrator.core.runs.hooks import RunningHook, local_hook_step, local_variables, unended_attempt
from orchestrator.engine.hooks import RunLocalHook
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.ports import Clock


def local_hook_runner(plan: Plan, directory: Path, attempt: str, clock: Clock) -> RunLocalHook:
    """``directory`` is the run's on the laptop. It gets each hook's output, under the names of step and attempt."""

    async def run(hook: LocalHook, step: str) -> ActionOutcome:
        try:
            save_plan(plan, directory)  # a hook that loops over a missing plan would succeed
        except OSError as error:
            detail = f"it was not started: cannot write its plan in {directory}: {error.strerror}"
            return ActionOutcome(ActionResult.FAILED, NOT_STARTED_EXIT_CODE, detail=detail)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ORCHESTRATOR_")}
        env = inherited | local_variables(plan, hook, str(directory))
        name = directory / f"{step}-{attempt}"
        argv = supervised(hook.argv, name)
        outcome = await run_local_command(argv, env, hook.timeout_s, Path(f"{name}.log"), clock, TIMEOUT_SIGNALS)
        if process := find_hook_process(name):
            return replace(outcome, exit_code=None, log="", detail=RunningHook(hook.argv, process).description)
        return outcome

    return run


def find_local_hook(plan: Plan) -> RunningHook | None:
    """Return the run's hook if it is still running on this laptop."""
    step = local_hook_step(plan)
    if step is None:
        return None
    assert isinstance(step.act, LocalHook)
    for name in recorded_hooks(local_run_directory(plan.inventory.cluster, plan.run)):
        if process := find_hook_process(name):
            return RunningHook(step.act.argv, process)
    return None


def find_running_hook(plan: Plan, state: RunState) -> RunningHook | None:
    """Return the run's hook if it is running on this laptop, or may be running on another."""
    if hook := find_local_hook(plan):
        return hook
    step = local_hook_step(plan)
    attempt = unended_attempt(step, state.records) if step else None
    if step is None or attempt is None or _find_record(plan, step, attempt):
        return None
    assert isinstance(step.act, LocalHook)
    events = _journal_events(plan, attempt)
    # Before format 19, only the journal knew of a hook that had timed out or was killed.
    if any(event["kind"] == "step-ended" and event.get("step") == step.id for event in events):
        return None
    if events:
        return RunningHook(step.act.argv, None, is_unrecorded=True)
    # A lock names the laptop that took it, which need not be the one that resumed the run.
    laptops = [lock.laptop for lock in state.run_locks.values() if lock.attempt.startswith(f"{attempt}-")]
    return RunningHook(step.act.argv, None, next(iter(laptops), ""))


def has_succeeded_unseen(plan: Plan, state: RunState) -> bool:
    """Return whether the hook has succeeded on this laptop, after the command that started it had exited."""
    step = local_hook_step(plan)
    attempt = unended_attempt(step, state.records) if step else None
    name = _find_record(plan, step, attempt) if step and attempt else None
    return name is not None and has_succeeded(name)


def with_unseen_success(plan: Plan, state: RunState) -> RunState:
    """Return the state with the marker that `resume` would write for such a hook."""
    step = local_hook_step(plan)
    if step is None or not has_succeeded_unseen(plan, state):
        return state
    success = ActionRecord(step.name, state.newest_attempt, ActionState.ENDED, 0)
    return replace(state, records=state.records | {step.host: (*state.records.get(step.host, ()), success)})


def _find_record(plan: Plan, step: Step, attempt: int) -> Path | None:
    names = recorded_hooks(local_run_directory(plan.inventory.cluster, plan.run))
    return next((name for name in names if name.name.startswith(f"{step.name}-{attempt}-")), None)


def _journal_events(plan: Plan, attempt: int) -> list[dict[str, Any]]:
    """Return what this laptop has recorded of the attempt with this number."""
    events = read_journal(local_run_directory(plan.inventory.cluster, plan.run))
    return [event for event in events if str(event.get("attempt")).startswith(f"{attempt}-")]


def refuse_running_hook(
    cluster: Cluster, plan: Plan, state: RunState, overrides: frozenset[str], *, is_confirmed: bool = False
) -> None:
    """Raise RefusedError if the run's hook may still write. ``is_confirmed``: the operator says that it is done."""
    hook = find_running_hook(plan, state)
    if hook is None:
        return
    if Check.HOOK_RUNNING in overrides or (is_confirmed and hook.process is None):
        cluster.reporter.note(f"warning: {hook.description}; going on at your word")
        return
    if hook.process:
        remedy = "wait until it ends, because killing it could leave half a volume; if it hangs for good"
    elif hook.is_unrecorded:
        remedy = "look for it with `ps`; once it has ended"
    else:
        remedy = "run this command there; if that laptop is off, or the hook has ended"
    remedy += f": --override {Check.HOOK_RUNNING}"
    finding = block(Check.HOOK_RUNNING, "", hook.description, remedy, can_override=True)
    raise RefusedError(describe_blockers([finding]), suggest_command("status", plan.run))
