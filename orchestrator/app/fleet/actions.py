"""Run one action of the `fleet` command, such as `verify` or `backup`, on one cluster, and summarize the outcome.

The task and the result are JSON, so that any process or machine can run the task.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.stores.codec import make_codec_options
from orchestrator.app.backups.status import observe_backups
from orchestrator.app.backups.take import BackupRequest, take_backup
from orchestrator.app.check.command import CheckRequest, check_cluster
from orchestrator.app.fleet.namesakes import find_conflict
from orchestrator.app.fleet.task import ClusterOutcome, ClusterTask, find_newest_backup
from orchestrator.app.objects.inspection import verify_file
from orchestrator.app.rebuild.archive_trial import try_archive
from orchestrator.app.rehearsal.backup_checks import check_file_alone
from orchestrator.app.rehearsal.local import rehearse
from orchestrator.app.runs import history
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import foresee_refusal, list_backups_at
from orchestrator.core.backups.catalog import StoredBackup, cluster_uid, snapshot_mismatch_error
from orchestrator.core.backups.inspection import describe_verdict
from orchestrator.core.backups.locations import Location, parse_destination, parse_location
from orchestrator.core.backups.plaintext import FLEET_ADVICE
from orchestrator.core.checks import blockers
from orchestrator.core.diagnosis.verdict import Question, is_healthy
from orchestrator.core.diagnosis.wording import instruction
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.monitor.latest import check_latest
from orchestrator.core.monitor.problem import Level
from orchestrator.core.report.backups.rehearsal import rehearsal_lines
from orchestrator.core.report.backups.status import describe_problem
from orchestrator.core.report.check.result import CheckResult
from orchestrator.core.report.findings import restore_warnings
from orchestrator.core.report.fleet import ClusterResult, ClusterVerdict, verdict_for_exit_code, with_conflict
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.core.runs.timeline import find_outage
from orchestrator.core.text import format_duration, format_size, with_advice
from orchestrator.core.timeouts import reading_s
from orchestrator.errors import (
    HaltedError,
    OrchestratorError,
    RefusedError,
    Render,
    UsageError,
    render_nothing,
    suggest_command,
)


def execute_task(task_json: str, render: Render = render_nothing) -> str:
    """Run a task that is given as JSON, and return its result as JSON. A failure is also returned as a result."""
    task = ClusterTask.model_validate_json(task_json)
    clock = SystemClock()
    started_s = clock.steady_time()
    name = Path(task.inventory).name
    conflict = None
    try:
        inventory = load_inventory(Path(task.inventory))
        name = inventory.cluster
        conflict = asyncio.run(find_conflict(task, inventory)) if task.namesakes else None
        outcome = asyncio.run(_run(task, inventory, trusts_store=not conflict))
    except OrchestratorError as error:
        outcome = ClusterOutcome(error.message, error=error)
    exit_code = outcome.error.exit_code if outcome.error else 0
    result = ClusterResult(
        cluster=name,
        inventory=task.inventory,
        verdict=verdict_for_exit_code(exit_code) if exit_code else outcome.verdict,
        what=outcome.summary,
        age_s=None if outcome.taken_at_s is None else max(0, int(clock.time() - outcome.taken_at_s)),
        took_s=round(clock.steady_time() - started_s, 3),
        exit_code=exit_code,
        next=_next_command(outcome, task, render),
    )
    return with_conflict(result, conflict).model_dump_json()


def _next_command(outcome: ClusterOutcome, task: ClusterTask, render: Render) -> str:
    step = outcome.error.next_step if outcome.error else None
    if step is None or step.kind == "again":
        return ""
    return render(step.with_options(inventory=task.inventory))


async def _run(task: ClusterTask, inventory: Inventory, *, trusts_store: bool) -> ClusterOutcome:
    check = partial(_check, store=task.policy.backups if trusts_store else None)
    actions: dict[str, Callable[[ClusterTask, Session], Awaitable[ClusterOutcome]]]
    actions = {"check": check, "backup": _back_up, "status": _status, "verify": _verify, "rehearse": _rehearse}
    async with task.session(inventory) as session:
        outcome = await actions[task.action](task, session)
        if outcome.backup and (warning := await foresee_refusal(outcome.backup, session.connected)):
            return replace(outcome, summary=f"{outcome.summary}; {warning}")
        return outcome


async def _verify(task: ClusterTask, session: Session) -> ClusterOutcome:
    """Verify the cluster's newest backup, and compare its sha256 with the one in the backup's metadata."""
    location, backup = await find_newest_backup(task.policy, session)
    source = await _load(location, task, session)
    with interruptible():
        verification = verify_file(source, session.reporter)
    if verification.is_sound and not cluster_uid(backup.metadata):  # that UID is from a Kubernetes object
        refuse_blocked(check_file_alone(source, session.reporter))
    lines = (f"{source.address}: {describe_verdict(verification)}", *verification.damages[:1])
    summary = "; ".join(lines)
    error = (
        snapshot_mismatch_error(backup, source.address, verification.sha256)
        if verification.is_sound
        else RefusedError(summary)
    )
    return ClusterOutcome(error.message if error else summary, backup.taken_at_s, error, backup=location)


async def _rehearse(task: ClusterTask, session: Session) -> ClusterOutcome:
    """Restore the cluster's newest backup into a temporary etcd, and compare its sha256 with the recorded one."""
    location, backup = await find_newest_backup(task.policy, session)
    source = await _load(location, task, session)
    with interruptible():
        rehearsal = rehearse(source, Path(task.etcd) if task.etcd else None, session.reporter)
    rehearsal = replace(rehearsal, findings=check_file_alone(source, session.reporter))
    if rehearsal.is_served:
        identity = Path(task.identity) if task.identity else None
        rehearsal = replace(rehearsal, rebuild=await try_archive(source, identity, session))
    shown = [text for label, text in rehearsal_lines(rehearsal) if label in ("result", "blocker")]
    summary = f"{source.address}: {'; '.join(shown[:2])}"
    if rehearsal.is_good and not rehearsal.fails_rebuild:
        error = snapshot_mismatch_error(backup, source.address, rehearsal.snapshot.sha256)
    else:
        error = RefusedError(summary)
    return ClusterOutcome(error.message if error else summary, backup.taken_at_s, error, backup=location)


async def _load(location: Location, task: ClusterTask, session: Session) -> ReadableSnapshot:
    request = SnapshotRequest(location, Path(task.identity) if task.identity else None)
    return await load_snapshot(request, session)


async def _check(task: ClusterTask, session: Session, store: str | None) -> ClusterOutcome:
    unread = []

    async def list_store() -> dict[str, StoredBackup]:
        location = parse_location(store or "")
        listing = await optional(list_backups_at(location, None, session.inventory.cluster), reading_s(0))
        if isinstance(listing, Unavailable):
            unread.append(f"The backups in {location} were not read: {listing.reason}")
            return {}
        return {str(location.child(backup.file)): backup for backup in listing}

    request = CheckRequest(require_healthy=task.require_healthy, list_store=list_store if store else None)
    outcome = check_outcome(await check_cluster(request, session))
    return replace(outcome, summary=" ".join((outcome.summary, *unread)))


def check_outcome(result: CheckResult) -> ClusterOutcome:
    diagnosis = result.diagnosis
    is_well = is_healthy(diagnosis.state)
    summary = diagnosis.summary
    if not (is_well or diagnosis.verdict.cause):  # then only the instruction says what is wrong
        summary += f" {instruction(diagnosis.state, diagnosis.verdict)}"
    if error := result.error:
        if isinstance(error, RefusedError):  # its message has only the blockers' names, and `fleet` omits findings
            error.message = "; ".join(restore_warnings(blockers(result.findings))) or error.message
            error.next_step = suggest_command("check")
        return ClusterOutcome(with_advice(error.message, summary) if result.has_state else error.message, error=error)
    if is_well:
        return ClusterOutcome(f"{result.footer} {summary}")
    if diagnosis.verdict.step is Question.DOES_THE_REST_WORK:
        return ClusterOutcome(summary, verdict=ClusterVerdict.UNCONFIRMED)
    return ClusterOutcome(summary, verdict=ClusterVerdict.UNHEALTHY)


async def _back_up(task: ClusterTask, session: Session) -> ClusterOutcome:
    policy = task.policy
    if not policy.backups:
        raise UsageError(f"the fleet file does not specify where to store backups of {session.inventory.cluster}")
    packing = make_codec_options(policy.compress or "", policy.encrypt_to)
    request = BackupRequest(
        parse_destination(policy.backups),
        packing,
        keep_count=policy.keep,
        turn=task.turn,
        plaintext=task.plaintext,
        encryption_advice=FLEET_ADVICE,
    )
    backup = await take_backup(request, session)
    warning = f"; {backup.replacement_warning}" if backup.replaced else ""
    if error := backup.retention_error:
        error.message = f"{backup.path} is stored, but old backups were not deleted: {error.message}"
        raise error
    warning += "; upload not verified, because the credentials are write-only" if backup.is_write_only else ""
    if backup.is_in_sudo_log:
        warning += "; sudo's log on the master keeps a copy, with every Secret [sudo-log]"
    if backup.writer_warning:
        warning += f"; {backup.writer_warning}"
    if names := sorted({finding.name for finding in backup.restore_blockers}):
        warning += f"; a restore would be blocked by {', '.join(names)}"
    summary = f"{backup.path}, {format_size(backup.metadata.file.size_bytes)}{warning}"
    if exposure := backup.exposure_error:
        return ClusterOutcome(f"{exposure.message}{warning}", SystemClock().time(), exposure)
    return ClusterOutcome(summary, SystemClock().time())


async def _status(task: ClusterTask, session: Session) -> ClusterOutcome:
    """Report an unfinished run, such as an interrupted restore, or else the age of the newest backup."""
    cluster, policy = await session.cluster(), task.policy
    cluster.require_masters_connected()
    if state := await history.lookup_run(cluster, None):
        plan, now_s = await state.read_likely_plan(cluster), cluster.clock.time()
        assessment = summarize_status(
            plan, state.records, state.run_locks, state.undone_by, find_outage(plan, state.events), now_s
        )
        raise HaltedError(f"run {state.run}: {assessment.sentence}", suggest_command("status"))
    if not policy.backups and (stored := await observe_backups(cluster)).good():
        for problem in check_latest(stored):
            if problem.level is Level.CRITICAL:
                error = RefusedError(describe_problem(problem), suggest_command("backup status"))
                return ClusterOutcome(error.message, stored.good()[-1].taken_at_s, error)
    location, backup = await find_newest_backup(policy, session)
    if cluster.clock.time() - backup.taken_at_s > policy.max_age:
        error = RefusedError(f"the newest good backup is older than {format_duration(policy.max_age)}: {backup.file}")
        return ClusterOutcome(error.message, backup.taken_at_s, error)
    return ClusterOutcome(f"no open run; newest backup: {backup.file}", backup.taken_at_s, backup=location)
