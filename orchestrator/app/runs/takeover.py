"""Takes over a run once its holder has ended or is silent: to continue it, undo it, or replace it by a new restore."""

from __future__ import annotations

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.adapters.runs.journal import is_abandoned
from orchestrator.app.runs.history import LoadedRun, RunState, find_run, load_run, refuse_held
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import run_folder
from orchestrator.app.session.refusals import refuse_claimed
from orchestrator.core.hosts.host_facts import SILENT_S, HostFacts
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.agreed import heard
from orchestrator.core.plans.master import masters_of
from orchestrator.core.plans.take_over import taking_over
from orchestrator.core.runs.past import UNDOS
from orchestrator.core.scripts import used_by
from orchestrator.core.text import with_advice
from orchestrator.engine.observe import Seen
from orchestrator.errors import (
    HaltedError,
    LockedError,
    OrchestratorError,
    RefusedError,
    suggest_command,
    suggest_retry,
)

LOOK_EVERY_S = 10.0
"""Shorter than the interval of heartbeats: a holder that is alive is heard within two or three looks."""


@dataclass(frozen=True, slots=True)
class Predecessor:
    """The run that a new restore takes over from, and its plan if that can be read."""

    run: str
    plan: Plan | None


async def find_predecessor(cluster: Cluster, run: str) -> Predecessor:
    """Find the run to take over from, once its holder is silent. Raises OrchestratorError if it holds no master."""
    state = await _silent_state(cluster, await find_run(cluster, run))
    if not state.claims:
        raise RefusedError(f"run {run} holds no master: there is nothing to take over", suggest_command("status"))
    try:
        return Predecessor(run, await state.plan(cluster))
    except HaltedError:
        return Predecessor(run, None)


async def refuse_open_run(cluster: Cluster, seen: Seen, taken_over: str) -> None:
    """Raises LockedError if a run other than ``taken_over`` holds a host, with the way to take over from it."""
    try:
        refuse_claimed(seen, taken_over)
    except LockedError as error:
        claims = [view.markers.claim for view in seen.views.values() if view.markers.claim]
        if taken_over or any(claim.is_held for claim in claims) or len({claim.run for claim in claims}) > 1:
            raise
        run, following = claims[0].run, error.next_step
        with suppress(OrchestratorError):
            if (await (await find_run(cluster, run)).plan(cluster)).kind in UNDOS:  # resuming it would restore nothing
                following = suggest_retry("--take-over", run)
        advice = f"if that run cannot finish, add --take-over {run}"
        raise LockedError(with_advice(error.message, advice), following) from None


def take_over_from(predecessor: Predecessor, plan: Plan, cluster: Cluster, views: Mapping[str, HostFacts]) -> Plan:
    """Return the restore as one that takes over from that run."""
    masters = masters_of(plan.inventory, views, plan.run)
    phases = taking_over(plan.phases, masters, predecessor.run, predecessor.plan)
    lost = (*plan.lost, f"run {predecessor.run}: it can no longer be resumed or undone; its kept data stays")
    changes = {"undoes": predecessor.run, "phases": phases, "files": used_by(phases, cluster.scripts), "lost": lost}
    return plan.model_copy(update=changes)


async def await_silence(cluster: Cluster, known: LoadedRun) -> LoadedRun:
    """Return the run as it is once nobody holds it. Raises LockedError if the holder is heard, or ends the run."""
    state = await _silent_state(cluster, known.state)
    return known if state is known.state else await load_run(cluster, state.run)


async def _silent_state(cluster: Cluster, state: RunState) -> RunState:
    silent_s = -1
    while claim := heard(state.claims.values()):
        assert claim.silent_s is not None
        if is_abandoned(run_folder(cluster.inventory.cluster, state.run), state.newest_name):
            cluster.reporter.note(f"run {state.run}: its process on this laptop is gone; taking over")
            break
        if claim.silent_s <= silent_s:  # also if it is equal: else this loop might never end
            refuse_held(state)
        silent_s = claim.silent_s
        left_s = math.ceil(SILENT_S) - silent_s
        cluster.reporter.note(
            f"run {state.run}: {claim.laptop} was last heard {silent_s} s ago; taking over in {left_s} s if it stays "
            "silent"
        )
        await cluster.clock.sleep(min(LOOK_EVERY_S, left_s))
        state = await find_run(cluster, state.run)
        if not state.claims:
            raise LockedError(f"run {state.run} has ended meanwhile", suggest_command("status", state.run))
    return state
