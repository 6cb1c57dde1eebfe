"""The `resume` command, which continues a run from the state on its hosts."""

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.push_source import FileSource
from orchestrator.app.runs.execute import Attempt
from orchestrator.app.runs.history import lookup_run
from orchestrator.app.runs.hooks import has_succeeded_unseen
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_destroyed, confirm_plan
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.stored_runs.extensions import extension_for
from orchestrator.app.stored_runs.loading import connect_for_run
from orchestrator.app.stored_runs.resumable import ended_before_replacement, find_awaited_run, prepare_resume
from orchestrator.app.stored_runs.undo import run_or_roll_back_plainly
from orchestrator.core.backups.locations import LatestScheduled, NewestInDirectory
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.workers import disrupts_more
from orchestrator.core.report.runs.health import unhealthy_error
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.open_restore import advise_other_snapshot, describe_run_snapshot, restores_other_data
from orchestrator.core.runs.result import RunResult
from orchestrator.errors import OrchestratorError, UsageError, suggest_variant


@dataclass(frozen=True, slots=True)
class ResumeRequest:
    run: str | None
    snapshot: SnapshotRequest | None
    options: RunOptions
    overrides: frozenset[str] = frozenset()

    @property
    def names_file(self) -> bool:
        """False for `latest` or a directory, whose newest backup changes while a script repeats its command."""
        return self.snapshot is not None and not isinstance(self.snapshot.location, LatestScheduled | NewestInDirectory)


async def resume(request: ResumeRequest, session: Session) -> CompletedRun:
    """Continue a run from the state on its hosts. Raises LockedError if another process is still executing it."""
    snapshot = await load_snapshot(request.snapshot, session) if request.snapshot else None
    cluster = await connect_for_run(session, request.run)
    if snapshot and request.names_file:
        await _refuse_other_snapshot(snapshot.path, cluster, request.run)
    await confirm_destroyed(session, cluster.inventory.left_out)
    run = request.run or await find_awaited_run(cluster)
    attempt = Attempt(request.options, snapshot.path if snapshot else None, overrides=request.overrides)
    return await continue_run(session, cluster, run, attempt)


async def continue_run(session: Session, cluster: Cluster, run: str | None, attempt: Attempt) -> CompletedRun:
    loaded, plan = await prepare_resume(cluster, run, attempt.overrides, volumes_done=attempt.options.volumes_done)
    state = loaded.state
    if ended_before_replacement(plan, state):
        cluster.reporter.note(f"run {plan.run} is complete: there is nothing to resume")
        total_s = cluster.clock.steady_time() - cluster.started_s
        kubectl = cluster.kubectl(plan.inventory)
        error = unhealthy_error(None, kubectl) if attempt.options.require_healthy else None
        return CompletedRun(loaded.plan, RunResult(), total_s, error=error, kubectl=kubectl)
    if snapshot := describe_run_snapshot(plan):
        cluster.reporter.note(f"run {plan.run} restores {snapshot}")
    # A master could have forged a plan that this laptop has never executed. And the current inventory may have more
    # workers than the plan, or a harsher restart policy.
    if not loaded.is_ours or disrupts_more(loaded.plan.inventory, plan.inventory):
        await confirm_plan(session, plan, shows_phases=True)
    attempt = replace(attempt, number=state.newest_attempt + 1, past=state.events, stored=loaded.plan)
    attempt = replace(attempt, extension=extension_for(plan))
    if has_succeeded_unseen(plan, state):
        cluster.reporter.note("the hook has succeeded since the run was interrupted")
        attempt = replace(attempt, options=replace(attempt.options, volumes_done=True))
    try:
        return await run_or_roll_back_plainly(loaded.cluster, plan, attempt)
    except OrchestratorError as error:
        _add_identity(error, plan, attempt.options)
        raise


async def _refuse_other_snapshot(path: Path, cluster: Cluster, run: str | None) -> None:
    """Raise UsageError for a `--snapshot` that the run would ignore, because the masters already have its own."""
    state = await lookup_run(cluster, run)
    if state is None or not state.run_locks:  # there is nothing to resume, which is reported later
        return
    plan = await state.read_likely_plan(cluster)
    file = FileSource(path)
    sha256 = await file.sha256(file.size_bytes)
    is_base = plan.replay is not None and sha256 == plan.replay.base_sha256
    if restores_other_data(plan, sha256) and not is_base:
        advice, step = advise_other_snapshot(plan, state.records, suggest_variant("restore", take_over=plan.run))
        raise UsageError(
            f"run {plan.run} restores another snapshot: {describe_run_snapshot(plan)}\n"
            f"  to continue with that one, omit --snapshot\n  {advice}",
            step,
        )


def _add_identity(error: OrchestratorError, plan: Plan, options: RunOptions) -> None:
    """Add the run's --identity to a suggested restore.

    `resume` does not need it once the files have reached the hosts.
    """
    step = error.next_step
    if step is None or step.command != "restore" or options.identity:
        return
    if Path(plan.identity_path).is_file():  # another laptop may not have it
        error.next_step = step.with_options(identity=plan.identity_path)
