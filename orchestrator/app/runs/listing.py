"""Read what the masters know about the open run and past runs, for `status` and `runs`. This changes no host."""

import asyncio
from asyncio import CancelledError, gather
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from copy import replace

from orchestrator.adapters.runs.journal import read_journal
from orchestrator.app.diagnosis.gather import diagnose_control_plane
from orchestrator.app.runs.awaited import awaited_runs
from orchestrator.app.runs.history import (
    RunState,
    build_run_state,
    list_run_ids,
    lookup_run,
    query_run_facts,
    require_run,
)
from orchestrator.app.runs.hooks import find_running_hook, with_unseen_success
from orchestrator.app.runs.outage import down_in_cluster, down_in_run
from orchestrator.app.runs.run_journal import save_plan
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.core import timeouts
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.steps import query_script
from orchestrator.core.plans.trust import credible_records
from orchestrator.core.plans.volumes import with_current_hook
from orchestrator.core.report.runs.history import RunList
from orchestrator.core.report.runs.status import (
    RunStatus,
    StatusSummary,
    summarize_status,
    with_awaited_tasks,
    with_exits,
    with_running_hook,
    with_unknown_hooks,
)
from orchestrator.core.runs import past
from orchestrator.core.runs.hooks import local_hook_step, unrepeatable_hooks
from orchestrator.core.runs.late import late_masters, next_phase
from orchestrator.core.runs.markers import RecordsByHost, had_plan, has_phase_started
from orchestrator.core.runs.order import after_predecessors
from orchestrator.core.runs.parked_pods import PARKED_SCRIPT, describe_wait, planned_pods
from orchestrator.core.runs.past import ObservedRun, PastRun, RunHistory
from orchestrator.core.runs.result import StillParked
from orchestrator.core.runs.status import is_released
from orchestrator.core.runs.timeline import find_outage, merge_events
from orchestrator.core.runs.workers import may_have_restarted_workers
from orchestrator.core.verification.exits import explain_lasting_exit
from orchestrator.engine.parked_pods import ParkedApi
from orchestrator.errors import HaltedError

RECENT_RUN_COUNT = 5
"""The number of past runs that `status` lists if no run is open."""
WATCH_INTERVAL_S = 5.0


async def read_status(run: str | None, session: Session) -> RunStatus | RunList:
    """Return the state of the run, or of the open run. If none is open, return the recent runs and a diagnosis."""
    cluster = await session.cluster(needs=())
    run_and_plan = await find_run_and_plan(cluster, run)
    if run_and_plan is None:
        diagnosing = optional(diagnose_control_plane(cluster, read_history), timeouts.DIAGNOSIS_S)
        runs, diagnosis = await gather(list_runs(RECENT_RUN_COUNT, session), diagnosing)
        if restore := _restore_in_effect(runs.history.runs):  # it may have left pods parked for a skipped worker
            parked = await find_parked_pods(cluster, restore, is_open=False)
            runs = replace(runs, parked_pods=parked, kubectl=cluster.kubectl(restore.inventory))
        if isinstance(diagnosis, Unavailable):
            return replace(runs, no_diagnosis=f"The cluster's health is unknown: {diagnosis.reason}.")
        return replace(runs, diagnosis=diagnosis)
    state, plan = run_and_plan
    state = with_unseen_success(plan, state)
    events = tuple(read_journal(local_run_directory(plan.inventory.cluster, state.run)))
    outage = find_outage(plan, merge_events(events, state.events))
    down = await down_in_run(cluster, state, plan)
    summary = summarize_status(
        plan, state.records, state.run_locks, state.undone_by, outage, cluster.clock.time(), down
    )
    summary = with_hook_choices(summary, cluster, plan, state)
    if not (summary.is_open or state.undone_by) and state.run in awaited_runs(plan.inventory.cluster):
        summary = with_awaited_tasks(summary, state.run)
    return RunStatus(
        plan,
        state.records,
        state.run_locks,
        with_exits(summary, await find_lasting_exits(cluster, plan, state.records)),
        events,
        state.undone_by,
        unreachable=tuple(sorted(cluster.connections.failures)),
        shows_history=bool(session.verbose),
        parked_pods=await parked_in_run(cluster, state, plan),
        kubectl=cluster.kubectl(plan.inventory, late_masters(plan, state.records)),
    )


def with_hook_choices(summary: StatusSummary, cluster: Cluster, plan: Plan, state: RunState) -> StatusSummary:
    """Offer only the commands that the state of the run's hook allows."""
    if not summary.is_open or any(run_lock.is_held for run_lock in state.run_locks.values()):
        return summary
    if hook := find_running_hook(plan, state):
        return with_running_hook(summary, plan, hook)
    directory = local_run_directory(plan.inventory.cluster, plan.run)
    current = with_current_hook(plan, cluster.inventory)
    if local_hook_step(current) in unrepeatable_hooks(current, state.records):
        try:
            save_plan(plan, directory)  # another laptop may have started the run
        except OSError as error:
            cluster.reporter.note(f"warning: cannot write the plan for the hook in {directory}: {error.strerror}")
    return with_unknown_hooks(summary, current, state.records, str(directory))


async def parked_in_run(cluster: Cluster, state: RunState, plan: Plan) -> tuple[StillParked, ...]:
    if state.undone_by or not has_phase_started(state.records, PhaseName.START):
        return ()
    late = late_masters(plan, state.records)
    return await find_parked_pods(cluster, plan, late, is_open=not is_released(plan, state.records))


async def watch_status(run: str | None, session: Session, show: Callable[[RunStatus | RunList], None]) -> None:
    """Show the status repeatedly, until the run is complete."""
    show(status := await read_status(run, session))
    with suppress(CancelledError):  # Ctrl-C is the normal way to stop watching
        while isinstance(status, RunStatus) and status.summary.is_open:
            cluster = await session.cluster(needs=())
            await gather(cluster.clock.sleep(WATCH_INTERVAL_S), cluster.wait_for_silent())
            show(status := await read_status(run, session))


async def list_runs(limit: int | None, session: Session) -> RunList:
    cluster = await session.cluster(needs=())
    history = await read_history(cluster, limit)
    down = await down_in_cluster(cluster)
    unreachable = tuple(sorted(cluster.connections.failures))
    now_s = cluster.clock.time()
    return RunList(cluster.inventory.cluster, history, unreachable, down, now_s)


async def find_run_and_plan(cluster: Cluster, run: str | None) -> tuple[RunState, Plan] | None:
    """Return the state and the plan of ``run``. Without ``run``, use the open run, or return None if there is none.

    There may be hundreds of workers, so they are queried only if the phase that restarts them may have started.
    """
    state = await (require_run(cluster, run) if run else lookup_run(cluster, None))
    if state is None:
        return None
    plan = await state.read_likely_plan(cluster)
    if may_have_restarted_workers(plan, state.records):
        await cluster.connect_workers()
        state = await require_run(cluster, state.run)
    return replace(state, records=credible_records(plan, state.records)), plan


async def read_history(cluster: Cluster, limit: int | None = None) -> RunHistory:
    """Read the history of the runs that the masters know, limited to the newest ``limit`` runs if that is given."""
    readable = {}
    unreadable = {}
    by_time = (await list_run_ids(cluster))[:limit]
    for run in by_time:
        state = build_run_state(run, await query_run_facts(cluster, run, cluster.inventory.masters), cluster)
        try:
            readable[run] = ObservedRun(await state.read_likely_plan(cluster), state.records, state.undone_by)
        except HaltedError as error:
            if state.plan_hashes:
                unreadable[run] = error.message
            elif had_plan(state.records):
                unreadable[run] = f"the plan of run {run} is missing on every master"
    observed = [readable[plan.run] for plan in after_predecessors([run.plan for run in readable.values()])]
    return RunHistory(past.past_runs(observed, unreadable, by_time), unreadable, by_time)


async def find_lasting_exits(cluster: Cluster, plan: Plan, records: RecordsByHost) -> dict[str, str]:
    """Return the error message of each member that cannot start, by host, if the run is waiting for etcd."""
    if is_released(plan, records) or plan.phases[next_phase(plan, records)].name is not PhaseName.START:
        return {}
    scripts = {
        host.name: query_script("observe/last_words.sh", {"state": host.paths.state, "run": plan.run})
        for host in cluster.inventory.masters
        if host.name in cluster.remotes
    }
    outputs = await asyncio.gather(*(cluster.query(host, script) for host, script in scripts.items()))
    reasons = (explain_lasting_exit(output.text) for output in outputs)
    return {host: reason for host, reason in zip(scripts, reasons, strict=True) if reason}


async def find_parked_pods(
    cluster: Cluster, plan: Plan, late: Collection[str] = (), *, is_open: bool
) -> tuple[StillParked, ...]:
    """Return the parked pods of a run that has started etcd.

    If no API server responds, all pods that an open run planned to park are returned.
    """
    if not planned_pods(plan):
        return ()
    trusted = replace(plan, files={PARKED_SCRIPT: cluster.scripts[PARKED_SCRIPT]})  # not a host's script
    api = ParkedApi(trusted, cluster.remotes)
    api.avoid(late)
    pods = await optional(api.still_parked(), timeouts.ADVICE_S)
    if pods is not None and not isinstance(pods, Unavailable):
        return tuple(StillParked(pod, describe_wait(pod.rivals)) for pod in pods)
    if not is_open:
        return ()
    return tuple(StillParked(pod, "it may be parked: no API server responds") for pod in planned_pods(plan))


def _restore_in_effect(runs: Sequence[PastRun]) -> Plan | None:
    for run in runs:
        if run.plan.kind.replaces_data and not run.undone_by:
            return run.plan
    return None
