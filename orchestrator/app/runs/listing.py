"""Reads what the masters know of the open run and of past ones, for `status` and `runs`. Changes nothing."""

from __future__ import annotations

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.runs.history import RunState, ask_hosts, find_run, open_run, past_runs, state_of
from orchestrator.app.runs.outage import down_in_run
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import run_folder
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.outlook import Outlook, outlook
from orchestrator.core.runs import past
from orchestrator.core.runs.late import next_phase
from orchestrator.core.runs.past import RunHistory, Seen
from orchestrator.core.runs.timeline import Event, all_attempts, outage
from orchestrator.errors import HaltedError


async def find_with_plan(cluster: Cluster, run: str | None) -> tuple[RunState, Plan] | None:
    """A run and its plan; without ``run``, the one that holds the masters, or None.

    Hundreds of workers are asked only if their phase may have begun. The masters know only that the one before it has.
    """
    state = await (find_run(cluster, run) if run else open_run(cluster, None))
    if state is None:
        return None
    plan = await state.plan(cluster)
    names = [phase.name for phase in plan.phases]
    if PhaseName.WORKERS in names[: next_phase(plan, state.records) + 2]:
        await cluster.open_workers()
        state = await find_run(cluster, state.run)
    return state, plan


async def assess_run(cluster: Cluster, state: RunState, plan: Plan) -> tuple[Outlook, tuple[Event, ...]]:
    """Return where a run stands, and the events that this laptop's journal has for the run."""
    events = tuple(read_journal(run_folder(plan.inventory.cluster, state.run)))
    downtime = outage(plan, all_attempts(events, state.events))
    down = await down_in_run(cluster, state, plan)
    return outlook(plan, state.records, state.claims, state.undone_by, downtime, cluster.clock.time(), down), events


async def look_back(cluster: Cluster, most: int | None = None) -> RunHistory:
    """Read the runs that the masters know, or the ``most`` newest."""
    seen, unreadable = [], {}
    for run in (await past_runs(cluster))[:most]:
        state = state_of(run, await ask_hosts(cluster, run, cluster.inventory.masters), cluster)
        try:
            seen.append(Seen(await state.plan(cluster), state.records, state.undone_by))
        except HaltedError as error:
            if state.plan_hosts:
                unreadable[run] = error.message
            elif past.had_plan(state.records):
                unreadable[run] = f"the plan of run {run} is missing on every master"
    return RunHistory(past.past_runs(seen, unreadable), unreadable)
