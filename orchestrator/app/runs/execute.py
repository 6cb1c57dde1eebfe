"""Carries out a plan: `restore`, `apply`, `resume`, `restart-workers`."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TypedDict, Unpack

from orchestrator import __version__
from orchestrator.adapters.build import build_id
from orchestrator.adapters.runs.journal import JOURNAL_FORMAT, FileJournal, read_journal
from orchestrator.adapters.source import BytesSource
from orchestrator.app.runs.evidence import find_evidence
from orchestrator.app.runs.hooks import here
from orchestrator.app.runs.notify import notify
from orchestrator.app.runs.outage import down_before
from orchestrator.app.runs.push_sources import Sources
from orchestrator.app.runs.reports import write_after
from orchestrator.app.runs.resumable import ended_before_replacement, prepare_resume
from orchestrator.app.runs.served import api_error, ask_api_servers, ask_for_old_pods, judge_settled, old_pods_error
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_attempt, open_journal
from orchestrator.app.session.terminal import ask
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Pause, Plan
from orchestrator.core.plans.workers import disrupts_more
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.proof.served import Served
from orchestrator.core.report.run_report import End
from orchestrator.core.runs.down import Component, still_down
from orchestrator.core.runs.result import Result
from orchestrator.core.runs.timeline import Event, all_attempts, outage
from orchestrator.core.text import join_names, parse_rate
from orchestrator.core.timeouts import FAREWELL_S, SERVED_WAIT_S
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.hooks import Hooks
from orchestrator.engine.transfer import Transfers
from orchestrator.errors import InterruptedRunError, LockedError, OrchestratorError, suggest_command, suggest_retry


@dataclass(frozen=True, slots=True)
class CompletedRun:
    """A completed run. ``error`` is set if it is still open because workers did not become Ready, or if the API servers
    are not proven. ``total_s`` is the time of the whole command, with the verification that gives ``evidence`` and
    ``served``."""

    plan: Plan
    result: Result
    total_s: float
    evidence: Evidence | None = None
    served: Served | None = None
    error: OrchestratorError | None = None
    report: Path | None = None


class _LeftAtOnceError(InterruptedRunError):
    """A second signal, or a closed terminal, has ended the attempt without waiting for its steps."""


async def run_plan(cluster: Cluster, plan: Plan, **options: Unpack[Options]) -> CompletedRun:
    """Carry out one attempt at a plan, and write its report. Raises OrchestratorError; its next step continues the
    run."""
    try:
        ended = await _run_attempt(cluster, plan, **options)
    except _LeftAtOnceError:  # nothing waits for a notification
        write_after(plan, cluster.clock)
        raise
    except (OrchestratorError, asyncio.CancelledError) as error:
        path = write_after(plan, cluster.clock)
        if isinstance(error, OrchestratorError):
            error.details = str(path or "")
            await notify(cluster, path)
        raise
    message = ended.error.message if ended.error else ""
    end = End(ended.result, ended.total_s, ended.evidence, ended.served, message)
    path = write_after(plan, cluster.clock, end)
    await notify(cluster, path)
    return replace(ended, report=path)


class Options(TypedDict, total=False):
    """The options of an attempt. ``limit`` is the most bytes per second that leave the laptop (`--limit-rate`).
    ``past`` is what the hosts tell of earlier attempts. ``stored`` is the plan as the hosts have it, if this attempt's
    differs."""

    attempt: int
    snapshot: Path | None
    answers: frozenset[str]
    limit: str
    past: Sequence[Event]
    stored: Plan


async def _run_attempt(
    cluster: Cluster,
    plan: Plan,
    *,
    attempt: int = 1,
    snapshot: Path | None = None,
    answers: frozenset[str] = frozenset(),
    limit: str = "",
    past: Sequence[Event] = (),
    stored: Plan | None = None,
) -> CompletedRun:
    bytes_per_s = parse_rate(limit)
    name = new_attempt(attempt)
    journal = _begin_journal(cluster, stored or plan, name)
    sources = Sources(cluster, plan, snapshot, is_first=attempt == 1)
    transfers = _transfers(cluster, plan, name, bytes_per_s)
    coordinator = Coordinator(
        plan=plan,
        attempt=name,
        remotes=cluster.remotes,
        clock=cluster.clock,
        journal=journal,
        reporter=cluster.reporter,
        plan_source=BytesSource((stored or plan).text),
        open_source=sources.open,
        ask=lambda pause: _ask(cluster, pause, answers),
        hooks=Hooks(plan, name, cluster.remotes, cluster.clock, here(journal.directory, name, cluster.clock), answers),
        transfers=transfers,
        late=cluster.late,
        stop=cluster.stop,
    )
    _count_earlier_outage(coordinator, all_attempts(read_journal(journal.directory), past))
    try:
        return await _attempt(cluster, coordinator, journal)
    finally:
        if transfers:
            await transfers.close()
        journal.close()
        sources.close()


def _count_earlier_outage(coordinator: Coordinator, events: Sequence[Event]) -> None:
    """Let the outage begin when an earlier attempt stopped the first service."""
    if known := outage(coordinator.plan, events):
        ahead_s, result = coordinator.clock.time() - coordinator.clock.monotonic(), coordinator.result
        result.stopped_at_s, result.paused_s = known.began_s - ahead_s, known.paused_s
        result.up_at_s = None if known.ended_s is None else known.ended_s - ahead_s


def _transfers(cluster: Cluster, plan: Plan, attempt: str, bytes_per_s: float) -> Transfers | None:
    """The transfers from master to master; None if the plan does not say how masters can reach each other."""
    if plan.relay is None or cluster.carrier is None:
        return None
    return Transfers(plan.relay, cluster.carrier(plan.relay, bytes_per_s), attempt, cluster.reporter.note)


def _begin_journal(cluster: Cluster, plan: Plan, attempt: str) -> FileJournal:
    """Open the journal and save the plan next to it. Raises OrchestratorError if this laptop cannot write them."""
    try:
        journal = open_journal(plan.inventory.cluster, plan.run, cluster.clock)
        path = journal.directory / "plan.json"
        path.touch(mode=0o600)
        path.chmod(0o600)  # an earlier attempt's plan is replaced
        path.write_bytes(plan.text)
        release = {"format": JOURNAL_FORMAT, "tool_version": __version__, "tool_build": build_id()}
        journal.write("attempt", attempt=attempt, laptop=laptop(), plan_sha256=plan.sha256, **release)
    except OSError as error:
        raise OrchestratorError(
            f"cannot write the journal on this laptop: {error.strerror}: {error.filename or 'its disk'}; "
            "free some space, or set XDG_STATE_HOME to a folder with room",
            suggest_retry(),
        ) from error
    return journal


async def _attempt(cluster: Cluster, coordinator: Coordinator, journal: FileJournal) -> CompletedRun:
    try:
        result = await coordinate(cluster, coordinator)
    except _LeftAtOnceError:
        raise
    except OrchestratorError as error:
        await _say_goodbye(cluster, coordinator.plan, coordinator.attempt)
        _end_journal(journal, error=error.message, exit_code=error.exit_code)
        if coordinator.result.failed_workers and coordinator.result.proof:
            return await _with_evidence(cluster, coordinator, journal, error)
        raise
    _end_journal(journal, exit_code=0, proof=result.proof.as_texts() if result.proof else {}, outage_s=result.outage_s)
    return await _with_evidence(cluster, coordinator, journal)


async def coordinate(cluster: Cluster, coordinator: Coordinator) -> Result:
    """Run the coordinator. However it ends, its result or its error says what is still down."""
    plan, before = coordinator.plan, await down_before(cluster, coordinator.plan)
    before = {**before, **dict.fromkeys(cluster.late, (Component.UNKNOWN,))}
    try:
        try:
            await coordinator.run()
        except asyncio.CancelledError:
            if not cluster.stop.signal_number:
                raise
            text = "aborted; steps already running on hosts will finish on their own"
            raise _LeftAtOnceError(text, suggest_command("resume"), signal_number=cluster.stop.signal_number) from None
    except OrchestratorError as error:
        if coordinator.records and not isinstance(error, LockedError):  # otherwise only the hosts know
            error.down = coordinator.result.down = still_down(plan, coordinator.records, before)
        raise
    coordinator.result.down = still_down(plan, coordinator.records, before)
    return coordinator.result


async def _with_evidence(
    cluster: Cluster, coordinator: Coordinator, journal: FileJournal, error: OrchestratorError | None = None
) -> CompletedRun:
    """Add what the API servers serve and what etcd holds. The run has ended and is in the journal: nothing found here
    changes its end."""
    plan, proof = coordinator.plan, coordinator.result.proof
    # The error names the workers that have failed; their Nodes must not hide what else is wrong.
    unready = [host.name for host in plan.inventory.workers if host.name in coordinator.result.failed_workers]
    judged = plan.model_copy(update={"inventory": plan.inventory.leave_out(unready)})
    answers = await ask_api_servers(cluster, judged, proof, SERVED_WAIT_S)
    evidence, (old_pods, unasked) = await asyncio.gather(  # after the API servers: it counts what was written meanwhile
        find_evidence(cluster, plan, proof), ask_for_old_pods(cluster, plan)
    )
    served = None
    if answers:
        served, evidence = await judge_settled(cluster, judged, answers, proof, evidence)
    if served and unasked:
        why = f"pods with old watches on {join_names(unasked)}: no answer"
        served = served.model_copy(update={"unchecked": (*served.unchecked, why)})
    if served and served.failures:
        with contextlib.suppress(OSError):
            journal.write("api-unproven", failures=[str(failure) for failure in served.failures])
    coordinator.result.old_pods = old_pods
    error = error or api_error(served) or old_pods_error(old_pods)
    return CompletedRun(plan, coordinator.result, cluster.clock.monotonic() - cluster.began_s, evidence, served, error)


def _end_journal(journal: FileJournal, **fields: object) -> None:
    """Write the end of the attempt. An error of the laptop's disk is ignored: the screen shows the end, too."""
    with contextlib.suppress(OSError):
        journal.write("attempt-ended", **fields)


async def _say_goodbye(cluster: Cluster, plan: Plan, attempt: str) -> None:
    """End the heartbeat on the masters that this run holds, so that the next laptop need not wait for silence."""
    end = cluster.command(Script(file="claim/end_heartbeat.sh"))
    masters = [name for name in plan.masters if name not in cluster.late]
    with contextlib.suppress(asyncio.CancelledError, TimeoutError):
        async with asyncio.timeout(FAREWELL_S):
            await asyncio.gather(
                *(cluster.remotes[name].run_action("attempt.end", attempt, end) for name in masters),
                return_exceptions=True,
            )


async def _ask(cluster: Cluster, pause: Pause, answers: frozenset[str]) -> bool:
    if pause.answer_flag in answers:
        return True
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    with cluster.reporter.suspended():
        return await ask(f"{pause.question} Type yes to continue: ") == "yes"


async def resume(
    cluster: Cluster,
    run: str | None,
    *,
    snapshot: Path | None = None,
    answers: frozenset[str] = frozenset(),
    limit: str = "",
    confirm: Callable[[Plan], Awaitable[None]],
) -> CompletedRun:
    """Continue the run that the hosts have. Raises LockedError if its holder is still alive.

    ``confirm`` is called with a plan that this laptop has never carried out: only the masters vouch for it. It is also
    called if the corrected inventory disrupts more workers than the plan did.
    """
    known, plan = await prepare_resume(cluster, run)
    state = known.state
    if ended_before_replacement(plan, state):
        cluster.reporter.note(f"run {plan.run} is complete: there is nothing to resume")
        return CompletedRun(known.plan, Result(), cluster.clock.monotonic() - cluster.began_s)
    if not known.is_ours or disrupts_more(known.plan.inventory, plan.inventory):
        await confirm(plan)
    return await run_plan(
        known.cluster,
        plan,
        attempt=state.newest_attempt + 1,
        snapshot=snapshot,
        answers=answers,
        limit=limit,
        past=state.events,
        stored=known.plan,
    )
