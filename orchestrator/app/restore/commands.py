"""The commands `plan`, `restore` and `apply`, each from its request to its result."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.restore.advice import advising_meanwhile, with_advice
from orchestrator.app.restore.checks import PlanRequest
from orchestrator.app.restore.planning import PlannedRestore, make_plan
from orchestrator.app.restore.rebuild import planned_files
from orchestrator.app.restore.saved_plan import refuse_stale_plan, stale_plan_error, write_plan
from orchestrator.app.restore.settings import planned_manifests
from orchestrator.app.restore.source import load_source
from orchestrator.app.runs.execute import Attempt, RunOptions, run_plan
from orchestrator.app.runs.remake import MissingSnapshotError, remake_snapshot
from orchestrator.app.runs.snapshot_copy import StaleCopyError
from orchestrator.app.session.confirm import confirm_plan, is_confirmed, preview_plan
from orchestrator.app.session.session import Session
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.report.result import CompletedRun
from orchestrator.core.runs.choices import restore_choices
from orchestrator.errors import Change, NextStep, UsageError, suggest_command, suggest_variant


@dataclass(frozen=True, slots=True)
class PreviewRequest:
    """A plan to show, and the files to save it in: ``out`` for `apply`, and ``runbook`` for a person."""

    plan: PlanRequest
    out: Path | None = None
    runbook: Path | None = None

    def __post_init__(self) -> None:
        # The page's files are not encrypted, and the cluster's keys must not lie among them.
        if self.runbook and self.plan.with_secrets:
            raise UsageError("--runbook does not work with --with-secrets: run `put-back` first, and plan without it")
        if self.runbook and self.plan.with_settings:
            raise UsageError(
                "--runbook does not work with --with-settings: manifests may contain secrets, so no page has them"
            )


async def preview_restore(request: PreviewRequest, session: Session) -> PlanPreview:
    source = await load_source(request.plan.snapshot, session)
    planned = await make_plan(replace(request.plan, is_for_runbook=bool(request.runbook)), source, session)
    preview = await _with_advice(planned, session)
    if request.out:
        write_plan(preview.plan, request.out)
    if request.runbook:
        from orchestrator.app.restore.runbook import write_runbook

        await write_runbook(preview.plan, planned.file, request.runbook, request.plan.snapshot.identity, session)
    return _with_commands(preview, session, request.out)


async def _with_advice(planned: PlannedRestore, session: Session) -> PlanPreview:
    plan = await with_advice(planned.preview.plan, planned.checked, await session.cluster())
    return replace(planned.preview, plan=plan)


def _with_commands(preview: PlanPreview, session: Session, saved: Path | None = None) -> PlanPreview:
    """Add the command that runs the plan and, if there is one, the command that loses less."""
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
    """Return the same restore with `--at end` and `--protect`, as far as they would help."""
    better: dict[str, Change] = {}
    if plan.loses_savable_writes:
        better["at"] = "end"
    if plan.applications and plan.applications.needs_protection:
        better["protect"] = True
    if not better:
        return None
    return suggest_variant(command, **restore_choices(plan)).with_options(**better, out=out)


async def _confirm_restore(session: Session, plan: Plan, rows: Sequence[ResourceCost] | None = None) -> None:
    await confirm_plan(session, plan, rows, _suggest_saving("plan", plan), left_out=plan.inventory.left_out)


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    plan: PlanRequest
    options: RunOptions
    dry_run: bool = False


async def restore(request: RestoreRequest, session: Session) -> CompletedRun | PlanPreview:
    source = await load_source(request.plan.snapshot, session)
    cluster = await session.cluster()
    planned = await make_plan(request.plan, source, session)
    rows = planned.preview.rows if planned.preview.lists_objects else None
    attempt = Attempt(request.options, planned.file)
    if is_confirmed(session, cluster.inventory.left_out) and not request.dry_run:  # nobody reads advice before the run
        await _confirm_restore(session, planned.preview.plan, rows)
        with advising_meanwhile(planned.checked, cluster, session) as give_up:
            return await run_plan(cluster, planned.preview.plan, replace(attempt, before_outage=give_up))
    preview = await _with_advice(planned, session)
    if request.dry_run:
        return replace(_with_commands(preview, session), rows=rows or ())
    await _confirm_restore(session, preview.plan, rows)
    return await run_plan(cluster, preview.plan, attempt)


@dataclass(frozen=True, slots=True)
class ApplyRequest:
    plan: Plan
    options: RunOptions


async def apply(request: ApplyRequest, session: Session) -> CompletedRun:
    cluster = await session.cluster()
    manifests = await planned_manifests(request.plan, session, request.options.identity)
    files = await planned_files(cluster, request.plan, request.options.identity)
    with cluster.assuming_files(files):
        await refuse_stale_plan(cluster, request.plan, manifests)
    file = None
    if request.plan.has_copy:
        try:
            file = await remake_snapshot(session, request.plan, None, request.options.identity)
        except MissingSnapshotError as error:
            raise UsageError(error.without_resume) from error
        except StaleCopyError as error:
            raise stale_plan_error(request.plan, error.message) from error
    await _confirm_restore(session, request.plan)
    return await run_plan(cluster, request.plan, Attempt(request.options, file))
