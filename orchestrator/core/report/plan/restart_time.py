"""What a plan says if its rolling restart is long."""

from __future__ import annotations

from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.restart_time import LONG_RESTART_S, better_batch, rolling_restart_s
from orchestrator.core.report.output import Lines
from orchestrator.core.text import format_duration, pluralize


def long_restart_lines(plan: Plan, *, stops_pods: bool) -> Lines:
    """Return how long the restarts take, and the setting that shortens them. Return nothing if they are short."""
    phase = plan.phase(PhaseName.WORKERS)
    if phase is None:
        return ()
    workers = len(plan.steps_named(StepName.WORKERS_RESTART))
    restart_s = plan.estimate.restart_s
    total_s = rolling_restart_s(workers, phase.batch, restart_s)
    if total_s <= LONG_RESTART_S:
        return ()
    duration = (
        f"restarting {pluralize(workers, 'worker')}, {phase.batch} at a time, takes about {format_duration(total_s)}"
    )
    batch = better_batch(workers, phase.batch, restart_s)
    if batch is None:
        return (("slow", duration), ("", "a higher `policies.workers.batch` is faster, but stops more pods at once"))
    shorter = format_duration(rolling_restart_s(workers, batch, restart_s))
    advice = f"with `policies.workers.batch: {batch}` it takes about {shorter}"
    if stops_pods:
        advice += f", but the pods of {batch} workers stop at once"
    return (("slow", duration), ("", advice))
