"""The `resume` command, which continues a run from the state on its hosts."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.runs.execute import Attempt, RunOptions
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_destroyed, confirm_plan
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.stored_runs.extensions import extension_for
from orchestrator.app.stored_runs.loading import connect_for_run
from orchestrator.app.stored_runs.resumable import ended_before_replacement, prepare_resume
from orchestrator.app.stored_runs.undo import run_or_roll_back_plainly
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.workers import disrupts_more
from orchestrator.core.report.runs.health import unhealthy_error
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.result import RunResult
from orchestrator.errors import (
    OrchestratorError,
)


@dataclass(frozen=True, slots=True)
class ResumeRequest:
    run: str | None
    snapshot: SnapshotRequest | None
    options: RunOptions


async def resume(request: ResumeRequest, session: Session) -> CompletedRun:
    """Continue a run from the state on its hosts. Raises LockedError if another process is still executing it."""
    snapshot = await load_snapshot(request.snapshot, session) if request.snapshot else None
    cluster = await connect_for_run(session, request.run)
    await confirm_destroyed(session, cluster.inventory.left_out)
    return await continue_run(
        session, cluster, request.run, Attempt(request.options, snapshot.path if snapshot else None)
    )


async def continue_run(session: Session, cluster: Cluster, run: str | None, attempt: Attempt) -> CompletedRun:
    loaded, plan = await prepare_resume(cluster, run)
    state = loaded.state
    if ended_before_replacement(plan, state):
        cluster.reporter.note(f"run {plan.run} is complete: there is nothing to resume")
        total_s = cluster.clock.steady_time() - cluster.started_s
        error = unhealthy_error(None) if attempt.options.require_healthy else None
        return CompletedRun(loaded.plan, RunResult(), total_s, error=error)
    # A master could have forged a plan that this laptop has never executed. And the current inventory may have more
    # workers than the plan, or a harsher restart policy.
    if not loaded.is_ours or disrupts_more(loaded.plan.inventory, plan.inventory):
        await confirm_plan(session, plan)
    attempt = replace(attempt, number=state.newest_attempt + 1, past=state.events, stored=loaded.plan)
    attempt = replace(attempt, extension=extension_for(plan))
    try:
        return await run_or_roll_back_plainly(loaded.cluster, plan, attempt)
    except OrchestratorError as error:
        _add_identity(error, plan, attempt.options)
        raise


def _add_identity(error: OrchestratorError, plan: Plan, options: RunOptions) -> None:
    """Add the run's --identity to a suggested restore.

    `resume` does not need it once the files have reached the hosts.
    """
    step = error.next_step
    if step is None or step.command != "restore" or options.identity:
        return
    if Path(plan.identity_path).is_file():  # another laptop may not have it
        error.next_step = step.with_options(identity=plan.identity_path)
