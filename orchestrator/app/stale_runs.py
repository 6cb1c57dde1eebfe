"""Abort a run whose plan has become stale, so that the API servers do not stay down."""

from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from orchestrator.app.session.session import Session
from orchestrator.core.model.plan import Plan
from orchestrator.errors import HaltedError, OrchestratorError, RefusedError
lazy from orchestrator.app.runs.execute import run_plan
lazy from orchestrator.app.runs.leaders import StaleRunError
lazy from orchestrator.app.stored_runs.undo import fence_and_replan, plan_undo


def aborting_if_stale[Request, Result](
    use_case: Callable[[Request, Session], Awaitable[Result]],
) -> Callable[[Request, Session], Coroutine[Any, Any, Result]]:
    async def run(request: Request, session: Session) -> Result:
        session.preloads.append(_preload_abort)
        try:
            return await use_case(request, session)
        except StaleRunError as stale:
            raise await _abort(stale, session) from stale

    return run


def _preload_abort(plan: Plan) -> None:
    if plan.leaders:  # only a failover aborts a run
        _ = plan_undo


async def _abort(stale: StaleRunError, session: Session) -> OrchestratorError:
    """Return the error with which the command ends."""
    session.reporter.note(f"{stale.message}: aborting the run, which starts the API servers again")
    try:
        undo = await plan_undo(await session.cluster(), "abort", stale.run)
    except RefusedError as refusal:
        stale.message += f"; the run cannot be aborted: {refusal.message}"
        stale.next_step = stale.new_plan.with_options(take_over=stale.run) if stale.new_plan else None
        if stale.next_step is None:
            stale.message += f"; a restore with --take-over {stale.run} --override leader-changed accepts the risk"
        return stale
    aborted = await run_plan(undo.target.cluster, await fence_and_replan(undo))
    error = HaltedError(f"{stale.message}; the run was aborted, and etcd's data is unchanged")
    if stale.new_plan:
        error.next_step = stale.new_plan.with_options(take_over=None)
    else:
        error.message += "; switch back first, or accept the risk with --override leader-changed"
    error.down = aborted.result.down
    return aborted.error or error
