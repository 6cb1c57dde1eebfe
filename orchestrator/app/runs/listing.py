"""Read what the masters know about the open run and past runs, for `status` and `runs`. This changes nothing.

A run is the execution of one plan. It is open for as long as it keeps the masters reserved.
"""

from __future__ import annotations

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.runs.history import (
    RunState,
    build_run_state,
    list_run_ids,
    lookup_run,
    query_run_facts,
    require_run,
)
from orchestrator.app.runs.outage import down_in_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.run_status import StatusSummary, summarize_status
from orchestrator.core.runs import past
from orchestrator.core.runs.late import next_phase
from orchestrator.core.runs.past import ObservedRun, RunHistory
from orchestrator.core.runs.timeline import Event, find_outage, merge_events
from orchestrator.errors import HaltedError


async def find_run_and_plan(cluster: Cluster, run: str | None) -> tuple[RunState, Plan] | None:
    """Return the state and the plan of ``run``. Without ``run``, use the open run, or return None if there is none.

    There may be hundreds of workers, so they are queried only if the phase that restarts them may have started. The
    masters have no record of that phase, so the workers are queried once the preceding phase has started.
    """
    state = await (require_run(cluster, run) if run else lookup_run(cluster, None))
    if state is None:
        return None
    plan = await state.read_likely_plan(cluster)
    names = [phase.name for phase in plan.phases]
    if PhaseName.WORKERS in names[: next_phase(plan, state.records) + 2]:
        await cluster.connect_workers()
        state = await require_run(cluster, state.run)
    return state, plan


async def assess_run(cluster: Cluster, state: RunState, plan: Plan) -> tuple[StatusSummary, tuple[Event, ...]]:
    """Return a summary of a run's progress, and the events that this laptop has logged for the run."""
    events = tuple(read_journal(local_run_directory(plan.inventory.cluster, state.run)))
    downtime = find_outage(plan, merge_events(events, state.events))
    down = await down_in_run(cluster, state, plan)
    return summarize_status(
        plan, state.records, state.claims, state.undone_by, downtime, cluster.clock.time(), down
    ), events


async def read_history(cluster: Cluster, limit: int | None = None) -> RunHistory:
    """Read the history of the runs that the masters know, limited to the newest ``limit`` runs if that is given."""
    readable, unreadable = [], {}
    for run in (await list_run_ids(cluster))[:limit]:
        state = build_run_state(run, await query_run_facts(cluster, run, cluster.inventory.masters), cluster)
        try:
            readable.append(ObservedRun(await state.read_likely_plan(cluster), state.records, state.undone_by))
        except HaltedError as error:
            if state.plan_hashes:
                unreadable[run] = error.message
            elif past.had_plan(state.records):
                unreadable[run] = f"the plan of run {run} is missing on every master"
    return RunHistory(past.past_runs(readable, unreadable), unreadable)
