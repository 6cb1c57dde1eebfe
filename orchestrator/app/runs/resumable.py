"""Prepares `resume`, and refuses it if the run was undone, a master has lost its markers, or too few are left."""

from __future__ import annotations

from collections.abc import Collection

from orchestrator import __version__
from orchestrator.adapters.build import this_release
from orchestrator.app.runs.history import LoadedRun, RunState, load_run
from orchestrator.app.runs.takeover import await_silence
from orchestrator.app.runs.workers import with_current_workers
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.agreed import foreign_parts
from orchestrator.core.plans.leave_out import refuse_minority
from orchestrator.core.runs.late import late_masters, why_not_late
from orchestrator.core.runs.phases import open_phase
from orchestrator.core.runs.status import blank_masters, forgotten, is_released
from orchestrator.core.runs.way_out import meaning_of, way_out
from orchestrator.core.text import join_names, printable
from orchestrator.errors import HaltedError, LockedError, RefusedError, suggest_command
from orchestrator.formats import NEWER, is_newer


async def prepare_resume(cluster: Cluster, run: str | None) -> tuple[LoadedRun, Plan]:
    """Return the run once nobody holds it, and the plan for this attempt. Raises OrchestratorError."""
    known = await load_run(cluster, run, resumes=True)
    refuse_unrunnable(known)
    known = await await_silence(cluster, known)
    state, late = known.state, known.cluster.late
    refuse_unrunnable(known)  # the wait may have read the plan again
    if ended_before_replacement(known.plan, state):
        return known, known.plan
    refuse_forgetful(known.plan, state, late)
    refuse_too_few(known.plan, state)
    refuse_too_early(known.plan, state, late)
    return known, await with_current_workers(known.cluster, known.plan)


def ended_before_replacement(plan: Plan, state: RunState) -> bool:
    """Return whether the run is complete, and masters that have never seen it have since replaced some of its own."""
    blank = blank_masters(plan, state.records)
    is_new = bool(blank) and state.attempts.keys().isdisjoint(blank)
    return is_new and is_released(plan, state.records) and not late_masters(plan, state.records)


def refuse_unrunnable(known: LoadedRun) -> None:
    """Raise OrchestratorError if the run is undone, or if this release cannot or must not run its plan."""
    plan, cluster = known.plan, known.cluster
    refuse_undone(known.state)
    following = way_out(plan, _phase(plan, known.state))
    if not plan.can_run:
        if is_released(plan, known.state.records):
            raise RefusedError(f"run {plan.run} is complete: there is nothing to resume", suggest_command("runs"))
        raise HaltedError(
            f"run {plan.run} was planned by release e244001, whose steps this release cannot continue; "
            f"{meaning_of(following)}",
            following,
        )
    foreign = () if known.is_ours else foreign_parts(plan, cluster.inventory, cluster.scripts)
    if foreign and is_newer(plan.tool_version, __version__):
        raise HaltedError(f"the plan of run {plan.run} is by {printable(plan.made_by)}: {NEWER}", following)
    if foreign:
        raise HaltedError(
            f"the masters' plan of run {plan.run} has parts that are not from this program or from your inventory: "
            f"{join_names(foreign)}; it names {printable(plan.made_by)}, and this is {this_release()}; resume from the "
            f"laptop that began the run, or with its build and inventory; otherwise {meaning_of(following)}",
            following,
        )


def refuse_undone(state: RunState) -> None:
    """Raises LockedError if another run has undone this one, or has begun to."""
    if state.undone_by:
        raise LockedError(
            f"run {state.run} was undone by run {state.undone_by}",
            suggest_command("status", state.undone_by),
        )


def refuse_forgetful(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raises HaltedError if a master has lost its markers of earlier phases: its data may be of any origin."""
    if found := forgotten(plan, state.records, late):
        state_folder = plan.inventory.host(next(iter(found))).paths.state
        raise HaltedError(
            "; ".join(f"{host}: {what}" for host, what in found.items())
            + f"; put its {state_folder} back and resume, or give the run up",
            way_out(plan, _phase(plan, state), avoid=found),
        )


def refuse_too_few(plan: Plan, state: RunState) -> None:
    """Raises RefusedError if the masters that are left cannot finish this restore."""
    if plan.kind == "restore":
        refuse_minority(plan, way_out(plan, _phase(plan, state), avoid=_lost(plan)))


def refuse_too_early(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raises RefusedError if the run cannot go on without these masters for now."""
    if late and (why := why_not_late(plan, state.records, late)):
        raise RefusedError(
            f"run {state.run} cannot go on without {join_names(sorted(late))} for now: {why}; "
            "resume when all masters answer; for a master that is lost for good, use --without",
            suggest_command("resume", state.run),
        )


def _phase(plan: Plan, state: RunState) -> PhaseName:
    return plan.phases[open_phase(plan, [record for records in state.records.values() for record in records])].name


def _lost(plan: Plan) -> tuple[str, ...]:
    return tuple(host.name for host in plan.inventory.left_out)
