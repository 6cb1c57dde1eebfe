"""Find the components that runs have stopped and not restarted, so that every command can report them on exit."""

import asyncio
from contextlib import suppress

from orchestrator.app.runs.history import RunState, build_run_state, query_run_facts
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.component import Component
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.down import DownComponents, still_down
from orchestrator.core.runs.markers import parse_hold, parse_run
from orchestrator.core.runs.status import is_released
from orchestrator.core.timeouts import DOWN_QUERY_S
from orchestrator.errors import InterruptedRunError, NotConfirmedError, OrchestratorError

_MAX_CHAIN_LENGTH = 10
"""How many runs to follow back when each has undone or replaced an earlier one. Forged plans could form a cycle."""


async def record_down_components(cluster: Cluster, error: OrchestratorError) -> None:
    """Record in an error which components are down, unless the error already has that information.

    After Ctrl-C this is skipped, so that the operator does not wait for the hosts.
    """
    # The hosts had no lock or hold when they were last queried, and nothing ran afterwards without a confirmation.
    if cluster.was_unlocked and isinstance(error, NotConfirmedError):
        error.down = {}
    if error.down is None and not isinstance(error, InterruptedRunError):
        with suppress(OrchestratorError, TimeoutError):
            async with asyncio.timeout(DOWN_QUERY_S):
                error.down = await down_in_cluster(cluster)


async def down_in_cluster(cluster: Cluster) -> DownComponents:
    """Return the components that are down because of any run with a lock or a hold. Raises OrchestratorError."""
    facts = await query_run_facts(cluster, "", cluster.inventory.hosts_to_stop)
    holds = {host: parse_hold(fact["hold"]) for host, fact in facts.items() if "hold" in fact}
    runs = {parse_run(fact.get("run", "")) for fact in facts.values()} | set(holds.values())
    down: dict[str, tuple[Component, ...]] = {}
    for run in sorted(filter(None, runs)):  # oldest first, so that the newest run takes precedence
        down |= await _down_after(cluster, run, _MAX_CHAIN_LENGTH)
    return dict.fromkeys(holds, (Component.UNKNOWN,)) | down


async def down_in_run(cluster: Cluster, state: RunState, plan: Plan, depth: int = _MAX_CHAIN_LENGTH) -> DownComponents:
    """Return the components that are down because of a run, or because of the runs that it undid or replaced."""
    if plan.kind is not PlanKind.UNLOCK and is_released(plan, state.records):
        return {}
    return still_down(plan, state.records, await down_before_run(cluster, plan, depth))


async def down_before_run(cluster: Cluster, plan: Plan, depth: int = _MAX_CHAIN_LENGTH) -> DownComponents:
    """Return the components that were already down when a run started.

    Those components were stopped by the earlier run that this run undoes or replaces.
    """
    if not plan.undoes or plan.kind is PlanKind.FINISH or not depth:
        return {}
    return await _down_after(cluster, plan.undoes, depth - 1)


async def _down_after(cluster: Cluster, run: str, depth: int) -> DownComponents:
    """Load the run with the id ``run``, and return the components that it has left down."""
    state = build_run_state(run, await query_run_facts(cluster, run, cluster.inventory.hosts_to_stop), cluster)
    try:
        plan = await state.read_likely_plan(cluster)
    except OrchestratorError:  # without the plan, only the holds show which hosts the run has stopped
        return {host: (Component.UNKNOWN,) for host, holder in state.holds.items() if holder == run}
    return await down_in_run(cluster, state, plan, depth)
