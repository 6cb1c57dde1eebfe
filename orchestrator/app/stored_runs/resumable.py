"""Prepare a run, which is the execution of one plan, for `resume`.

A run cannot be resumed if it was undone, or if too few masters are left. It also cannot be resumed if a master has lost
its markers, which are the files that record the start and the result of each step.
"""

from collections.abc import Collection

from orchestrator import __version__
from orchestrator.adapters.build import release_label
from orchestrator.app.runs.awaited import awaited_runs
from orchestrator.app.runs.history import RunState, newest_run
from orchestrator.app.runs.hooks import refuse_running_hook
from orchestrator.app.runs.workers import with_current_workers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.stored_runs.loading import LoadedRun, load_run, wait_for_stale_heartbeat
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.leave_out import refuse_minority
from orchestrator.core.plans.trust import foreign_parts
from orchestrator.core.plans.volumes import describe_changed_hook, with_current_hook
from orchestrator.core.runs.late import late_masters, late_refusal_reason
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.status import is_released, masters_without_markers, missing_markers
from orchestrator.core.runs.unresumable import explain_fallback, fallback_command
from orchestrator.core.text import join_names, printable
from orchestrator.errors import HaltedError, LockedError, RefusedError, UsageError, suggest_command
from orchestrator.etcd.versions import is_newer
from orchestrator.formats import NEWER_RELEASE_MESSAGE


async def find_awaited_run(cluster: Cluster) -> str | None:
    """Return the newest run, if it has ended with exit code 21 on this laptop, and no other run is open."""
    awaited = awaited_runs(cluster.inventory.cluster)
    if not awaited:  # this spares every other `resume` the queries
        return None
    try:
        state = await newest_run(cluster)
    except UsageError:  # the masters know no run
        return None
    if state.run not in awaited:
        return None
    cluster.reporter.note(f"run {state.run} has ended with exit code 21: checking it again")
    return state.run


async def prepare_resume(
    cluster: Cluster, run: str | None, overrides: frozenset[str] = frozenset(), *, volumes_done: bool = False
) -> tuple[LoadedRun, Plan]:
    """Wait until no other process is executing the run, and return the run and the plan with which to continue it.

    Raises OrchestratorError if the run cannot be resumed.
    """
    loaded = await load_run(cluster, run, resumes=True)
    refuse_unrunnable(loaded)
    loaded = await wait_for_stale_heartbeat(cluster, loaded)
    state = loaded.state
    late = loaded.cluster.late
    refuse_unrunnable(loaded)  # the plan may have been reloaded during the wait
    if ended_before_replacement(loaded.plan, state):
        return loaded, loaded.plan
    require_markers(loaded.plan, state, late)
    require_enough_masters(loaded.plan, state)
    require_late_allowed(loaded.plan, state, late)
    refuse_running_hook(cluster, loaded.plan, state, overrides, is_confirmed=volumes_done)
    if changed := describe_changed_hook(loaded.plan, cluster.inventory):
        cluster.reporter.note(changed)
    return loaded, await with_current_workers(loaded.cluster, with_current_hook(loaded.plan, cluster.inventory))


def ended_before_replacement(plan: Plan, state: RunState) -> bool:
    """Return whether the run is complete and some of its masters have since been replaced by new machines."""
    blank = masters_without_markers(plan, state.records)
    were_replaced = bool(blank) and state.attempts.keys().isdisjoint(blank)
    return were_replaced and is_released(plan, state.records) and not late_masters(plan, state.records)


def refuse_unrunnable(loaded: LoadedRun) -> None:
    """Raise OrchestratorError if the run is undone, or if its plan cannot be executed here.

    This release may not support the plan. A plan from the hosts is also refused if it has parts that come neither from
    this program nor from the operator's inventory.
    """
    plan = loaded.plan
    cluster = loaded.cluster
    refuse_undone(loaded.state)
    next_step = fallback_command(plan, _current_phase(plan, loaded.state))
    if not plan.can_run:
        if is_released(plan, loaded.state.records):
            raise RefusedError(f"run {plan.run} is complete: there is nothing to resume", suggest_command("runs"))
        raise HaltedError(
            f"run {plan.run} was planned by the first release of 0.1.0, whose steps this release cannot continue; "
            f"{explain_fallback(next_step)}",
            next_step,
        )
    foreign = () if loaded.is_ours else foreign_parts(plan, cluster.inventory, cluster.scripts)
    if foreign and is_newer(plan.tool_version, __version__):
        raise HaltedError(
            f"the plan of run {plan.run} was created by {printable(plan.made_by)}: {NEWER_RELEASE_MESSAGE}", next_step
        )
    if foreign:
        raise HaltedError(
            f"the masters' plan of run {plan.run} has parts that are not from this program or from your inventory: "
            f"{join_names(foreign)}; it was created by {printable(plan.made_by)}, and this is {release_label()}; "
            "resume from the "
            f"laptop that started the run, or with its build and inventory; otherwise {explain_fallback(next_step)}",
            next_step,
        )


def refuse_undone(state: RunState) -> None:
    """Raise LockedError if another run has undone this run or has begun to undo it."""
    if state.is_withdrawn:
        raise LockedError(f"run {state.run} was withdrawn, because its plan was stale", suggest_command("check"))
    if state.undone_by:
        raise LockedError(
            f"run {state.run} was undone by run {state.undone_by}",
            suggest_command("status", state.undone_by),
        )


def require_markers(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raise HaltedError if a master has lost the markers of earlier phases, because its data is then of unknown origin.

    ``late`` names the masters that `--late` skips temporarily.
    """
    if losses := missing_markers(plan, state.records, late):
        state_directory = plan.inventory.host(next(iter(losses))).paths.state
        raise HaltedError(
            "; ".join(f"{host}: {loss}" for host, loss in losses.items())
            + f"; restore its {state_directory} and resume, or abandon the run",
            fallback_command(plan, _current_phase(plan, state), avoid=losses),
        )


def require_enough_masters(plan: Plan, state: RunState) -> None:
    """Raise RefusedError if too few masters are left to finish this restore."""
    if plan.restores_snapshot:
        refuse_minority(plan, fallback_command(plan, _current_phase(plan, state), avoid=_left_out_names(plan)))


def require_late_allowed(plan: Plan, state: RunState, late: Collection[str]) -> None:
    """Raise RefusedError if the run cannot skip the ``late`` masters and let them catch up afterwards."""
    if late and (reason := late_refusal_reason(plan, state.records, late)):
        raise RefusedError(
            f"run {state.run} cannot continue without {join_names(sorted(late))} for now: {reason}; "
            "resume when all masters respond; for a master that is lost for good, use --without",
            suggest_command("resume", state.run),
        )


def _current_phase(plan: Plan, state: RunState) -> PhaseName:
    return plan.phases[last_started_phase(plan, [*records for records in state.records.values()])].name


def _left_out_names(plan: Plan) -> tuple[str, ...]:
    return tuple(host.name for host in plan.inventory.left_out)
