"""The plan of an unlock, which releases the hosts of a run (an execution of a plan) that has not stopped anything."""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core.model.plan import Phase, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.undo.abort import unstage_steps
from orchestrator.core.plans.undo.phases import (
    removal_step,
    undo_claim_phase,
    undo_phase,
    undo_release_step,
)
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.errors import RefusedError, suggest_command


def plan_unlock(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of an unlock.

    A `join` run can be unlocked even after it has stopped the failed member, which then stays down. Raises RefusedError
    if the run is of any other kind and has started to stop services.
    """
    target.refuse_if_it_took_over()
    if target.plan.kind is not PlanKind.JOIN and (
        target.has_phase_started(PhaseName.STOP) or target.holds or target.down
    ):
        raise target.refused("has begun to stop services: resume it, or see `status` for the other ways", "resume")
    claimed = tuple(master for master in target.masters if master.name in target.claims)
    if not claimed:
        raise RefusedError(f"run {target.plan.run} holds no master", suggest_command("status", target.plan.run))
    steps = tuple(step for master in claimed for step in (*_cleanup_steps(target, master), undo_release_step(master)))
    return (undo_claim_phase(target, claimed), undo_phase(PhaseName.RELEASE, "release the hosts", steps))


def _cleanup_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the steps that delete the files which the run has copied to the host. A snapshot contains every Secret."""
    match target.plan.kind:
        case PlanKind.RESTORE:
            yield from unstage_steps(target, master)
        case PlanKind.JOIN:
            yield from _join_cleanup_steps(target, master)


def _join_cleanup_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the step that deletes what a `join` has created outside the data directory.

    The old data stays where it was set aside. Incomplete member data also stays, and the next run sets it aside.
    """
    if master.name in target.hosts_with_step(StepName.COMMIT_JOIN):
        paths = target.in_target_run(master).join_leftovers
        yield removal_step(
            target.plan.run, master, StepName.RELEASE_UNJOIN, f"delete, if present: {', '.join(paths)}", *paths
        )
