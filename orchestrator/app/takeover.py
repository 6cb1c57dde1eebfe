"""Waits until the holder of a run has ended or is silent, so that this laptop may take the run over."""

from __future__ import annotations

import math

from orchestrator.adapters.journal import is_abandoned
from orchestrator.app.cluster import Cluster
from orchestrator.app.history import Known, find_run, know_run, refuse_held
from orchestrator.app.identity import run_folder
from orchestrator.core.hosts.view import SILENT_S
from orchestrator.core.plans.agreed import heard
from orchestrator.errors import LockedError, ours

LOOK_EVERY_S = 10.0
"""Shorter than the interval of heartbeats: a holder that is alive is heard within two or three looks."""


async def await_silence(cluster: Cluster, known: Known) -> Known:
    """Return the run as it is once nobody holds it. Raises LockedError if the holder is heard, or ends the run."""
    state, silent_s = known.state, -1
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
            raise LockedError(f"run {state.run} has ended meanwhile", ours("status", state.run))
    return known if state is known.state else await know_run(cluster, state.run)
