"""The commands `plan`, `restore` and `apply`, each from its request to its result."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.restore.planning import PlanRequest, make_plan
from orchestrator.app.restore.saved_plan import refuse_stale_plan, write_plan, write_runbook
from orchestrator.app.runs.execute import Attempt, RunOptions, run_plan
from orchestrator.app.session.confirm import confirm_destroyed, confirm_plan
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import load_snapshot
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.report.result import CompletedRun
from orchestrator.errors import UsageError, suggest_external


@dataclass(frozen=True, slots=True)
class PreviewRequest:
    """A plan to show, and the files to save it in: ``out`` for `apply`, and ``runbook`` for a person."""

    plan: PlanRequest
    out: Path | None = None
    runbook: Path | None = None
    brief: bool = False

    def __post_init__(self) -> None:
        if self.runbook and self.plan.snapshot.replay:
            raise UsageError(
                "--runbook does not work with --at: write a snapshot with `snapshot replay`, and plan from that file"
            )


async def preview_restore(request: PreviewRequest, session: Session) -> PlanPreview:
    source = await load_snapshot(request.plan.snapshot, session)
    preview = await make_plan(request.plan, source, await session.cluster())
    if request.out:
        write_plan(preview.plan, request.out)
        step = suggest_external("orchestrator", "apply", str(request.out), *request.plan.snapshot.identity_options)
        preview = replace(preview, next_command=session.shell_line(step))
    if request.runbook:
        write_runbook(preview.plan, request.runbook)
    return replace(preview, verbose=session.verbose, brief=request.brief)


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    plan: PlanRequest
    options: RunOptions
    dry_run: bool = False


async def restore(request: RestoreRequest, session: Session) -> CompletedRun | PlanPreview:
    source = await load_snapshot(request.plan.snapshot, session)
    cluster = await session.cluster()
    preview = await make_plan(request.plan, source, cluster)
    rows = preview.rows if preview.lists_objects else ()
    if request.dry_run:
        return replace(preview, rows=rows, verbose=session.verbose)
    await confirm_plan(session, preview.plan, rows)
    await confirm_destroyed(session, preview.plan.inventory.left_out)
    return await run_plan(cluster, preview.plan, Attempt(request.options, source.path))


@dataclass(frozen=True, slots=True)
class ApplyRequest:
    plan: Plan
    options: RunOptions


async def apply(request: ApplyRequest, session: Session) -> CompletedRun:
    cluster = await session.cluster()
    await refuse_stale_plan(cluster, request.plan)
    await confirm_plan(session, request.plan)
    await confirm_destroyed(session, request.plan.inventory.left_out)
    return await run_plan(cluster, request.plan, Attempt(request.options))
