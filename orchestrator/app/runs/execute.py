"""Execute a plan, for commands such as `restore`, `apply`, `resume` and `restart-workers`.

A run needs several attempts if it is interrupted and resumed. Each attempt logs its events in the journal, a file on
the laptop. It also sends heartbeats to the masters, so that other laptops do not take the run over.
"""

import asyncio
import contextlib
import logging
import os
import sys
from collections.abc import Callable, Sequence
from copy import replace
from dataclasses import dataclass, field
from pathlib import Path

from orchestrator.adapters.build import build_id
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.runs.journal import read_journal
from orchestrator.adapters.runs.notification import preload_apprise
from orchestrator.app.runs.awaited import remember_ending
from orchestrator.app.runs.disks import RunDisks
from orchestrator.app.runs.evidence import collect_evidence
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.history import lookup_run
from orchestrator.app.runs.hooks import find_local_hook, local_hook_runner
from orchestrator.app.runs.leaders import halt_on_changed_leaders, refuse_changed_leaders
from orchestrator.app.runs.next_backup import look_for_missing_schedule, suggest_backup
from orchestrator.app.runs.notify import NOTIFY_ENV_VAR, notify
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.runs.outage import down_before_run
from orchestrator.app.runs.push_sources import PushSources
from orchestrator.app.runs.recheck import RunRecheck, StalePlanError, end_stale_run
from orchestrator.app.runs.run_journal import RunJournal, start_journal
from orchestrator.app.runs.served import (
    ControlPlaneCheck,
    api_error,
    evaluate_with_recounts,
    old_pods_error,
    query_api_servers,
    query_old_pods,
)
from orchestrator.app.runs.takeover import refuse_resumed_predecessor
from orchestrator.app.runs.workers import RunWorkers
from orchestrator.app.session.checking import verify_presumed_lost
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import local_run_directory, new_attempt_name
from orchestrator.app.session.member_hashes import MemberHasher
from orchestrator.app.session.terminal import ask, time_at_prompts_s
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.component import Component
from orchestrator.core.model.plan import Pause, Plan, PlanKind, read_back_fault
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.recheck import is_rechecked
from orchestrator.core.report.runs.health import unhealthy_error
from orchestrator.core.report.runs.result import CompletedRun, next_command
from orchestrator.core.report.runs.waiting import required_health_error, waiting_error
from orchestrator.core.runs.down import still_down
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.timeline import Event, find_outage, merge_events, seconds_before
from orchestrator.core.text import join_names, parse_rate, printable
from orchestrator.core.timeouts import END_HEARTBEAT_S, LEADERS_POLL_S, LEADERS_WAIT_S, SERVED_WAIT_S
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.api_queries import leader_queries
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.hooks import HookRunner
from orchestrator.engine.stop import IMMEDIATE_EXIT
from orchestrator.engine.transfer import TransferManager
from orchestrator.errors import (
    HaltedError,
    InterruptedRunError,
    LockedError,
    OrchestratorError,
    RefusedError,
    UnverifiedError,
    suggest_command,
)
lazy from orchestrator.adapters import certificates
lazy from orchestrator.app.runs import remake
lazy from orchestrator.app.runs.applications import check_applications
lazy from orchestrator.app.runs.reports import can_operator_open_files, write_command_files, write_report
lazy from orchestrator.app.session import encryption_keys
lazy from orchestrator.core.report.runs.stored_report import make_report


@dataclass(frozen=True, slots=True)
class Attempt:
    """Where an attempt starts from.

    Attributes:
        snapshot: A local copy of the snapshot.
        past: The events of earlier attempts, as the hosts report them.
        stored: The plan as it is stored on the hosts, if this attempt executes an amended plan.
        needs_verified_api: Whether the workers restart only if the API servers pass their check.
        overrides: The checks that the operator has overridden for this attempt, beyond those of the plan.
        extension: What the plan's feature adds to the attempt.
        carried: The live objects that the copy of the snapshot has, for the masters to keep.
    """

    options: RunOptions = field(default_factory=RunOptions)
    snapshot: Path | None = None
    number: int = 1
    past: Sequence[Event] = ()
    stored: Plan | None = None
    before_outage: Callable[[], None] | None = None
    after_outage: Callable[[], None] | None = None
    needs_verified_api: bool = True
    overrides: frozenset[str] = frozenset()
    extension: type[RunExtension] = RunExtension
    carried: bytes = b""


class _ImmediateExitError(InterruptedRunError):
    """A second signal or a closed terminal ended the attempt without waiting for its running steps."""


async def run_plan(cluster: Cluster, plan: Plan, attempt: Attempt | None = None) -> CompletedRun:
    """Execute one attempt of a plan, write its report, and send notifications.

    Raises OrchestratorError, whose suggested command continues the run.
    """
    attempt = attempt or Attempt()
    if attempt.stored is None:  # a stored plan has just been read back
        _refuse_unreadable(plan)
        await refuse_changed_leaders(cluster, plan)
        if plan.kind is PlanKind.RESTORE and plan.undoes:
            await refuse_resumed_predecessor(cluster, plan)
    preload(cluster, plan)
    await verify_presumed_lost(cluster, plan)
    extension = attempt.extension(cluster, plan, attempt.snapshot, attempt.options.identity)
    disks = RunDisks(cluster, plan, new_attempt_name(attempt.number))
    began_s = cluster.started_s + time_at_prompts_s()
    try:
        completed = await extension.verify(await _run_attempt(cluster, plan, attempt, extension, disks, began_s))
        if completed.error:
            disks.add_suspects(completed.error)
        completed = await _with_applications(cluster, completed, attempt.options, disks)
        completed = replace(completed, total_s=cluster.clock.steady_time() - began_s)
        completed = replace(completed, next_backup=await suggest_backup(cluster, plan, completed.result.up_at_s))
        completed = replace(completed, missing_schedule=await look_for_missing_schedule(cluster, plan))
    except _ImmediateExitError:  # exit without waiting for notifications
        write_attempt_report(plan, cluster.clock)
        raise
    except (OrchestratorError, asyncio.CancelledError) as error:
        if isinstance(error, HaltedError | UnverifiedError):
            disks.add_suspects(error)
        path = write_attempt_report(plan, cluster.clock)
        if isinstance(error, OrchestratorError):
            error.details = str(path or "")
            await notify(cluster, path)
        raise
    remember_ending(plan.inventory.cluster, plan.run, awaits_operator=completed.awaits_operator)
    path = write_attempt_report(plan, cluster.clock, completed)
    await notify(cluster, path)
    if path is None:
        return completed
    command_files = write_command_files(path.parent, completed.long_commands()) if can_operator_open_files() else {}
    return replace(completed, report=str(path), command_files=command_files)


def preload(cluster: Cluster, plan: Plan) -> None:
    """Load what the run needs at its end. An upgrade may replace the package, or file descriptors may run out.

    A script would take a failed import for a failed restore, and roll it back.
    """
    _: object = check_applications, write_report, remake  # naming a lazy import loads it
    if plan.key_fingerprints:  # late writes are encrypted
        _ = encryption_keys
    if plan.authorities:  # a worker may respond only later
        _ = certificates
    if os.environ.get(NOTIFY_ENV_VAR):
        preload_apprise()
    build_id()
    for preload_caller in cluster.preloads:
        preload_caller(plan)


def _refuse_unreadable(plan: Plan) -> None:
    """Raise RefusedError if `resume`, `abort` and `rollback` could not read the plan back from the masters."""
    if fault := read_back_fault(plan):
        raise RefusedError(
            f"nothing was changed, because `resume` could not read this plan back: it would be {printable(fault)}"
        )


async def _with_applications(
    cluster: Cluster, completed: CompletedRun, options: RunOptions, disks: RunDisks
) -> CompletedRun:
    if not completed.plan.kind.replaces_data or completed.result.are_restarts_withheld:
        return completed
    if completed.plan.leaves_no_quorum:
        unconfirmed = unhealthy_error(None, completed.kubectl) if options.require_healthy else None
        if unconfirmed:
            unconfirmed.next_step = next_command(completed.plan, completed.result, completed.kubectl)
        return replace(completed, error=completed.error or unconfirmed)
    health = await check_applications(cluster, completed, disks)
    error = completed.error
    if error is None and options.require_healthy:
        error = required_health_error(completed.plan, health, completed.kubectl)
    error = error or waiting_error(completed.plan, health, completed.kubectl)
    return replace(completed, health=health, error=error)


async def _run_attempt(
    cluster: Cluster, plan: Plan, attempt: Attempt, extension: RunExtension, disks: RunDisks, began_s: float
) -> CompletedRun:
    bytes_per_s = parse_rate(attempt.options.limit_rate)
    answers = attempt.options.answers
    attempt_name = disks.attempt
    stored = attempt.stored or plan
    journal = start_journal(cluster, stored, attempt_name, attempt.past)
    sources = PushSources(cluster, plan, attempt.snapshot, attempt.number == 1, attempt.options.identity, extension)
    transfers = _create_transfers(cluster, plan, attempt_name, bytes_per_s)
    workers = RunWorkers(cluster, stored, set() if attempt.stored else set(cluster.remotes), disks.absent_nodes)
    check = ControlPlaneCheck(cluster, plan)
    recheck = RunRecheck(cluster, plan, attempt_name, attempt.overrides.union(plan.overrides))
    coordinator = Coordinator(
        plan=plan,
        attempt=attempt_name,
        remotes=cluster.remotes,
        clock=cluster.clock,
        journal=journal,
        reporter=cluster.reporter,
        render=cluster.render,
        plan_source=BytesSource(stored.text),
        carried_source=BytesSource(attempt.carried) if attempt.carried else None,
        open_source=sources.open,
        confirm_pause=lambda pause: _confirm_pause(cluster, pause, answers),
        hooks=HookRunner(
            plan,
            attempt_name,
            cluster.remotes,
            cluster.clock,
            local_hook_runner(plan, journal.directory, attempt_name, cluster.clock),
            answers,
        ),
        workers=workers,
        deadline=cluster.deadline,
        transfers=transfers,
        hasher=MemberHasher(cluster, plan.restored),
        wait_for_leaders=lambda verified_hash: wait_for_leaders(cluster, plan, verified_hash),
        verify_api=check.run if attempt.needs_verified_api else None,
        recheck=recheck if is_rechecked(plan) else None,
        before_outage=attempt.before_outage,
        after_outage=attempt.after_outage,
        after_api_stop=lambda: halt_on_changed_leaders(cluster, plan),
        after_etcd_start=disks.add_later_moves,
        late=cluster.late,
        overrides=attempt.overrides,
        stop=cluster.stop,
    )
    events = merge_events(read_journal(journal.directory), attempt.past)
    _count_earlier_outage(coordinator, events)
    coordinator.result.earlier_s = seconds_before(attempt_name, began_s, events)
    was_up = coordinator.result.up_at_s is not None
    detaching = asyncio.ensure_future(disks.detach_meanwhile(coordinator.result))
    try:
        error = await _execute(cluster, coordinator, journal, extension)
        await disks.add_later_moves(cluster.late)  # a resumed run may begin after the start phase
        if coordinator.may_have_restarted_workers and not was_up:
            await _recount_outage(cluster, coordinator, journal)
        if workers.replanned:  # it has the Node names that the workers have reported
            plan = replace(plan, inventory=workers.replanned.inventory).with_stored_bytes(plan.text)
        completed = CompletedRun(plan, coordinator.result, 0.0, served=check.result, error=error)
        down = (*completed.late_masters, *coordinator.result.down)
        completed = replace(completed, kubectl=cluster.kubectl(plan.inventory, down))
        if not coordinator.result.are_restarts_withheld:
            departed = {host.node for host in plan.inventory.hosts_with_role(Role.DEPARTED)} & disks.absent_nodes
            completed = await _with_evidence(cluster, completed, sorted(departed.union(disks.departed_nodes)))
        _record_api_failures(journal, completed.served)
        return completed
    finally:
        detaching.cancel()
        recheck.cancel()
        if transfers:
            await transfers.close()
        journal.close()
        await sources.close()


def _count_earlier_outage(coordinator: Coordinator, events: Sequence[Event]) -> None:
    """Count the outage from the first stopped service, even if an earlier attempt stopped that service."""
    if earlier := find_outage(coordinator.plan, events):
        result = coordinator.result
        result.stopped_at_s = earlier.began_s
        result.paused_s = earlier.paused_s
        result.up_at_s = earlier.ended_s


async def _recount_outage(cluster: Cluster, coordinator: Coordinator, journal: RunJournal) -> None:
    """Move the outage's end to before this attempt, if a worker's markers show that another laptop had ended it."""
    with contextlib.suppress(OrchestratorError):
        state = await lookup_run(cluster, coordinator.plan.run)
        events = merge_events(read_journal(journal.directory), state.events if state else ())
        outage = find_outage(coordinator.plan, events)
        if outage and outage.ended_s and outage.ended_s < cluster.started_s:
            _count_earlier_outage(coordinator, events)
            coordinator.result.leading_at_s = None


def _create_transfers(cluster: Cluster, plan: Plan, attempt: str, bytes_per_s: float) -> TransferManager | None:
    """Create the master-to-master transfers, or return None if the plan has no links between masters."""
    if plan.relay is None or cluster.create_distributor is None:
        return None
    distributor = cluster.create_distributor(plan.relay, bytes_per_s)
    is_urgent = plan.kind is PlanKind.RESTORE and not plan.had_quorum
    return TransferManager(plan.relay, distributor, attempt, cluster.reporter.note, is_urgent)


async def _execute(
    cluster: Cluster, coordinator: Coordinator, journal: RunJournal, extension: RunExtension
) -> OrchestratorError | None:
    """Execute the plan, and record the end of the attempt.

    If etcd has passed its verification and only workers or parked pods are left, the error is returned, not raised.
    """
    try:
        result = await run_coordinator(cluster, coordinator)
    except _ImmediateExitError:
        raise
    except OrchestratorError as error:
        if isinstance(error, StalePlanError):
            await _withdraw(cluster, coordinator, error)
        await _stop_heartbeats(cluster, coordinator.plan, coordinator.attempt)
        _end_journal(journal, error=error.message, exit_code=error.exit_code)
        if coordinator.result.has_only_leftovers:
            return error
        if coordinator.result.etcd_up_at_s and isinstance(error, HaltedError | UnverifiedError):
            error.message = "\n  ".join((error.message, *await extension.explain_halt()))
        raise
    _end_journal(
        journal,
        exit_code=0,
        proof=result.verified_hash.as_texts() if result.verified_hash else {},
        outage_s=result.outage_s,
    )
    return None


async def _withdraw(cluster: Cluster, coordinator: Coordinator, error: StalePlanError) -> None:
    if coordinator.transfers:  # their clean-up needs the run's files on the masters
        await coordinator.transfers.close()
    await end_stale_run(cluster, coordinator.plan, coordinator.attempt, error, has_locked=coordinator.has_locked)


async def run_coordinator(cluster: Cluster, coordinator: Coordinator) -> RunResult:
    """Execute the plan with the coordinator, and record in the result or the error which components are still down."""
    plan = coordinator.plan
    already_down = await down_before_run(cluster, coordinator.plan)
    already_down = {**already_down, **dict.fromkeys(cluster.late, (Component.UNKNOWN,))}
    try:
        try:
            await coordinator.run()
        except asyncio.CancelledError:
            if not cluster.stop.signal_number:
                raise
            raise _immediate_exit_error(plan, cluster.stop.signal_number) from None
    except OrchestratorError as error:
        # If no step is recorded, or if another run has taken over, only the hosts know what is down.
        if coordinator.records and not isinstance(error, LockedError):
            error.down = coordinator.result.down = still_down(plan, coordinator.records, already_down)
        raise
    coordinator.result.down = still_down(plan, coordinator.records, already_down)
    return coordinator.result


def _immediate_exit_error(plan: Plan, signal_number: int) -> _ImmediateExitError:
    if hook := find_local_hook(plan):
        text = f"interrupted; {hook.description}, and the masters stay down"
        return _ImmediateExitError(text, suggest_command("status", plan.run), signal_number=signal_number)
    return _ImmediateExitError(IMMEDIATE_EXIT, suggest_command("resume"), signal_number=signal_number)


async def _with_evidence(cluster: Cluster, completed: CompletedRun, departed: Sequence[str]) -> CompletedRun:
    """Add evidence of what etcd contains, and complete the check of what the API servers serve.

    The end of the attempt is already in the journal, and no finding here changes that entry.
    """
    plan = completed.plan
    verified_hash = completed.result.verified_hash
    if completed.late_masters:  # their old API servers may still respond, from a cache
        cluster = replace(cluster, late=frozenset(completed.late_masters))
    if plan.kind.replaces_data:  # a resumed run may not have needed the workers so far
        await cluster.connect_workers()
    # The result lists the failed workers and late masters. Skip their Nodes, so that only other problems are reported.
    unready = {host.name for host in plan.inventory.workers}.intersection(completed.result.failed_workers)
    verified_plan = replace(plan, inventory=plan.inventory.leave_out(unready | cluster.late))
    if plan.placement and departed:
        placement = replace(plan.placement, left_nodes=(*plan.placement.left_nodes, *departed))
        verified_plan = replace(verified_plan, placement=placement)
    responses = await query_api_servers(cluster, verified_plan, verified_hash, SERVED_WAIT_S, completed.served)
    # Count etcd's objects after querying the API servers, so that the count includes objects written in the meantime.
    evidence, (old_pods, unresponsive) = await asyncio.gather(
        collect_evidence(cluster, plan, verified_hash), query_old_pods(cluster, plan)
    )
    served = None
    if responses:
        served, evidence = await evaluate_with_recounts(cluster, verified_plan, responses, verified_hash, evidence)
    if served and unresponsive:
        reason = f"pods with old watches on {join_names(unresponsive)}: no response"
        served = replace(served, unchecked=(*served.unchecked, reason))
    completed.result.old_pods = old_pods
    error = completed.error or api_error(served, completed.kubectl) or old_pods_error(old_pods)
    return replace(completed, evidence=evidence, served=served, error=error)


def _record_api_failures(journal: RunJournal, served: ApiCheckResult | None) -> None:
    if served and served.failures:
        with contextlib.suppress(OSError):
            journal.write("api-unproven", failures=[str(failure) for failure in served.failures])


def _end_journal(journal: RunJournal, **fields: object) -> None:
    """Record the end of the attempt. A disk error is ignored, because the outcome is also shown on the screen."""
    with contextlib.suppress(OSError):
        journal.write("attempt-ended", **fields)


async def _stop_heartbeats(cluster: Cluster, plan: Plan, attempt: str) -> None:
    """Stop the run's heartbeat on the masters, so that the next attempt need not wait for the heartbeat to expire."""
    command = cluster.command(Script(file="claim/end_heartbeat.sh"))
    masters = [name for name in plan.masters if name not in cluster.late]
    with contextlib.suppress(asyncio.CancelledError, TimeoutError):
        async with asyncio.timeout(END_HEARTBEAT_S):
            await asyncio.gather(
                *(cluster.remotes[name].run_action("attempt.end", attempt, command) for name in masters),
                return_exceptions=True,
            )


async def _confirm_pause(cluster: Cluster, pause: Pause, answers: frozenset[str]) -> bool:
    """Return whether the operator allows the run to continue after a pause, by a flag or at a prompt."""
    if pause.answer_flag in answers:
        return True
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    with cluster.reporter.suspended():
        answer = await ask(f"{pause.question} Type yes to continue: ")
        while answer.lower() not in ("yes", "no", "n", "") and not cluster.stop.requested:
            answer = await ask("Type yes to continue, or no to exit and leave the masters down: ")
        return answer.lower() == "yes"


def write_attempt_report(plan: Plan, clock: SystemClock, end: CompletedRun | None = None) -> Path | None:
    """Write the report at the end of an attempt, and return the path of its HTML page.

    This never raises, because a failure to write the report must not affect the outcome of the run. It logs the
    failure and returns None instead.
    """
    directory = local_run_directory(plan.inventory.cluster, plan.run)
    try:
        events = tuple(read_journal(directory))
        return write_report(directory, make_report(plan, events, clock.now_utc(), clock.time(), end=end))
    except Exception:
        logging.getLogger(__name__).exception("cannot write the report of run %s", plan.run)
        return None


async def wait_for_leaders(cluster: Cluster, plan: Plan, verified_hash: VerifiedHash | None) -> bool:
    """Return whether the controller-manager and the scheduler have leaders. If not, the API check reports it later."""
    queries = leader_queries(plan, verified_hash)
    hosts = [host for host in queries if host in cluster.remotes]
    deadline_s = cluster.clock.monotonic() + LEADERS_WAIT_S
    while hosts and not cluster.stop.requested and cluster.clock.monotonic() < deadline_s:
        output = await cluster.query(hosts[0], queries[hosts[0]])
        match output.text.strip():
            case "yes":
                return True
            case "no":
                cluster.reporter.waiting(PhaseName.API, {"cluster": "the controllers have not elected their leaders"})
                await cluster.clock.sleep(LEADERS_POLL_S)
            case _:  # another host may have credentials
                hosts.pop(0)
    return False
