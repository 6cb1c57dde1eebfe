"""Refusals before a run goes on: it was undone, a master has lost its markers, or too few masters are left."""

from __future__ import annotations

from collections.abc import Collection

from orchestrator.app.history import RunState
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, phase_of
from orchestrator.core.plans.leave_out import refuse_minority
from orchestrator.core.runs.late import allows_late_now, may_go_on_without
from orchestrator.core.runs.status import forgotten
from orchestrator.core.text import listed
from orchestrator.errors import HaltedError, LockedError, RefusedError, ours


def refuse_undone(state: RunState) -> None:
    """Raises LockedError if another run has undone this one, or has begun to."""
    if state.undone_by:
        raise LockedError(
            f"run {state.run} was undone by run {state.undone_by}",
            ours("status", state.undone_by),
        )


def refuse_forgetful(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raises HaltedError if a master has lost its markers of earlier phases: its data may be of any origin."""
    if found := forgotten(plan, state.records, late):
        following = "resume" if plan.undoes else _way_back(state)
        state_folder = plan.inventory.host(next(iter(found))).paths.state
        raise HaltedError(
            "; ".join(f"{host}: {what}" for host, what in found.items())
            + f"; put its {state_folder} back and resume, or undo the run",
            ours(following, plan.run),
        )


def refuse_too_few(plan: Plan, state: RunState) -> None:
    """Raises RefusedError if the masters that are left cannot finish this restore."""
    if plan.kind == "restore":
        refuse_minority(plan, _way_back(state))


def refuse_too_early(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raises RefusedError if the run cannot go on without these masters for now."""
    if late and not (may_go_on_without(plan, late) and allows_late_now(plan, state.records)):
        raise RefusedError(
            f"run {state.run} cannot go on without {listed(sorted(late))} for now: that needs a manual restore and a "
            "quorum of other masters, and may be possible only from phase start on; "
            "for a master that is lost for good, use --without",
            ours("status", state.run),
        )


def _way_back(state: RunState) -> str:
    """The command that undoes a restore in that state."""
    started = any(phase_of(record.step) is PhaseName.START for it in state.records.values() for record in it)
    return "rollback" if started else "abort"
