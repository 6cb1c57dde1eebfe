"""The commands `plan` and `restore`, each from its request to its result."""

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.build import build_id
from orchestrator.app.restore.checks import check_restore
from orchestrator.app.restore.request import PlanRequest
from orchestrator.app.restore.source import load_source
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.core.applications.scope import Purpose
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan
from orchestrator.errors import NextStep, suggest_command, suggest_variant
lazy from orchestrator.app.restore.advice import AdviceMeanwhile, with_advice
lazy from orchestrator.app.restore.planning import PlannedRestore, plan_checked
lazy from orchestrator.app.restore.runbook import write_runbook
lazy from orchestrator.app.restore.saved_plan import write_plan
lazy from orchestrator.app.runs.execute import Attempt, run_plan
lazy from orchestrator.app.session.confirm import confirm_plan, is_confirmed, preview_plan
lazy from orchestrator.core.report.plan.overview import PlanPreview
lazy from orchestrator.core.report.runs.result import CompletedRun
lazy from orchestrator.core.runs.choices import restore_choices

_SENDING_S = 0.02
"""Long enough to send the hosts their first query. An import blocks the event loop."""


def _load_planner(will_run: bool) -> None:
    _: object = plan_checked, with_advice, confirm_plan  # naming a lazy import loads it
    build_id()
    if will_run:
        _ = run_plan


async def make_plan(
    request: PlanRequest, source: ReadableSnapshot, session: Session, *, will_run: bool = False
) -> PlannedRestore:
    """Check the cluster and build the plan of a restore. Raises OrchestratorError if no plan can be made.

    The planner and the engine load while the hosts gather their facts, when the laptop would otherwise only wait.
    """
    cluster = await session.cluster()
    prepared = await request.prepare(source, cluster)
    with prepared.assuming(cluster):
        loading = asyncio.get_running_loop().call_later(_SENDING_S, _load_planner, will_run)
        try:
            checked = await check_restore(prepared, cluster)
        finally:
            loading.cancel()
        return await plan_checked(checked, session)


@dataclass(frozen=True, slots=True)
class PreviewRequest:
    """A plan to show, and the files to save it in: ``out`` for `apply`, and ``runbook`` for a person."""

    plan: PlanRequest
    out: Path | None = None
    runbook: Path | None = None

    @property
    def purpose(self) -> Purpose:
        return self.plan.purpose | Purpose.SAVED if self.out else self.plan.purpose


async def preview_restore(request: PreviewRequest, session: Session) -> PlanPreview:
    source = await load_source(request.plan.snapshot, session)
    planned = await make_plan(replace(request.plan, purpose=request.purpose), source, session)
    preview = await _with_advice(planned, session)
    if request.out:
        write_plan(preview.plan, request.out)
    if request.runbook:
        await write_runbook(preview.plan, planned.file, request.runbook, request.plan.snapshot.identity, session)
    runbook = str(request.runbook) if request.runbook else None
    return replace(_with_commands(preview, session, request.out), runbook=runbook)


async def _with_advice(planned: PlannedRestore, session: Session) -> PlanPreview:
    plan = await with_advice(planned.preview.plan, planned.checked, await session.cluster())
    return replace(planned.preview, plan=plan)


def _with_commands(preview: PlanPreview, session: Session, saved: Path | None = None) -> PlanPreview:
    """Add the command that runs the plan and, if there is one, the command that loses less data."""
    plan = preview.plan
    if saved:
        run = suggest_command("apply", str(saved), inventory=None)  # a plan has its own inventory
        saving = _suggest_saving("plan", plan, out=str(saved))
    else:
        run = suggest_variant("restore", **restore_choices(plan))
        saving = _suggest_saving("restore", plan)
    shown = preview_plan(session, plan, run)
    return replace(shown, rows=preview.rows, lists_objects=preview.lists_objects, saving_step=saving)


def _suggest_saving(command: str, plan: Plan, out: str = "") -> NextStep | None:
    """Return the same restore with `--at end`, if that would help."""
    if not plan.loses_savable_writes:
        return None
    return suggest_variant(command, **restore_choices(plan)).with_options(at="end", out=out)


async def confirm_restore(session: Session, plan: Plan, rows: Sequence[ResourceCost] | None = None) -> None:
    await confirm_plan(session, plan, rows, _suggest_saving("plan", plan), left_out=plan.inventory.left_out)


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    plan: PlanRequest
    options: RunOptions
    dry_run: bool = False


async def restore(request: RestoreRequest, session: Session) -> CompletedRun | PlanPreview:
    source = await load_source(request.plan.snapshot, session)
    cluster = await session.cluster()
    will_prompt = sys.stdin.isatty() and not (session.confirm or request.dry_run)
    planned = await make_plan(replace(request.plan, will_prompt=will_prompt), source, session, will_run=True)
    rows = planned.preview.rows if planned.preview.lists_objects else None
    attempt = Attempt(
        request.options, planned.file, extension=planned.checked.prepared.extension, carried=planned.carried
    )
    if is_confirmed(session, cluster.inventory.left_out) and not request.dry_run:  # nobody reads advice before the run
        await confirm_restore(session, planned.preview.plan, rows)
        with AdviceMeanwhile(planned.checked, cluster, session) as advice:
            attempt = replace(attempt, before_outage=advice.give_up, after_outage=advice.start_postponed)
            return await run_plan(cluster, planned.preview.plan, attempt)
    preview = await _with_advice(planned, session)
    if request.dry_run:
        return replace(_with_commands(preview, session), rows=rows or ())
    await confirm_restore(session, preview.plan, rows)
    return await run_plan(cluster, preview.plan, attempt)
