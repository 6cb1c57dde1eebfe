"""Undoes a run: `abort`, `rollback`, `finish`, `unlock`. Each is a plan of its own, shown before it runs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Literal

from orchestrator.app.restore.put_back import plan_undo_put_back
from orchestrator.app.runs.execute import CompletedRun, run_plan
from orchestrator.app.runs.history import LoadedRun, find_run, load_run, open_run
from orchestrator.app.runs.leftovers import find_leftovers
from orchestrator.app.runs.listing import look_back
from orchestrator.app.runs.outage import down_in_run
from orchestrator.app.runs.takeover import await_silence
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_attempt, new_run
from orchestrator.app.session.plan_header import plan_with_header
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.core.hosts.completion import as_planned
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding, overridden
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.plans.leave_out import fit_quorum
from orchestrator.core.plans.undo import abort, finish, rollback, unlock
from orchestrator.core.plans.undo.finish import NothingLeftError
from orchestrator.core.plans.undo.target import Undone, lost_by_undo, seconds, with_member_paths
from orchestrator.core.runs.past import PastRun, RunHistory, finished_with
from orchestrator.core.runs.status import is_released
from orchestrator.core.text import pluralize
from orchestrator.core.timeouts import SETTLE_WAIT_S
from orchestrator.errors import (
    LockedError,
    NotConfirmedError,
    RefusedError,
    UnreachableError,
    UsageError,
    suggest_command,
    suggest_retry,
)

Kind = Literal["abort", "rollback", "finish", "unlock"]

_PLANNERS: dict[Kind, Callable[[Undone], tuple[Phase, ...]]] = {
    "abort": abort.abort,
    "rollback": rollback.rollback,
    "finish": finish.finish,
    "unlock": unlock.unlock,
}
_RESTORES, _ENDED = ("restore", "put-back"), ("restore", "rollback", "abort", "join", "put-back")
_FITS: dict[Kind, tuple[str, ...]] = {"abort": _RESTORES, "rollback": _RESTORES, "finish": _ENDED}
"""The kinds of run that each undo fits; any kind of run can be unlocked."""


@dataclass(frozen=True, slots=True)
class Undoing:
    """An undo to confirm: its plan, and the state of the run when the plan was made. ``others`` are the runs whose
    files a finish deletes, too."""

    plan: Plan
    kind: Kind
    known: LoadedRun
    views: Mapping[str, HostFacts]
    others: tuple[str, ...] = ()


async def plan_undo(cluster: Cluster, kind: Kind, run: str | None, overrides: frozenset[str] = frozenset()) -> Undoing:
    """The plan of an undo; changes nothing. Raises OrchestratorError if it is not possible.

    Without ``run``, it undoes the run that holds the masters; a rollback or finish falls back to the newest that fits.
    """
    history = await look_back(cluster) if kind in ("rollback", "finish") else RunHistory()
    runs = history.runs
    if kind in ("abort", "unlock") or run or await open_run(cluster, None):
        return await _plan_undo(cluster, kind, _last_undo(run, runs) if kind == "finish" else run, runs, overrides)
    fitting = [past for past in runs if past.plan.kind in _FITS[kind] and not past.undone_by]
    _refuse_guess(kind, history, fitting[0] if fitting else None)
    if kind == "rollback" and fitting:
        return await _plan_undo(cluster, kind, fitting[0].plan.run, runs, overrides)
    for past in fitting:
        if not past.finished_by:
            _refuse_guess(kind, history, past)
            with suppress(NothingLeftError):
                return await _plan_undo(cluster, kind, past.plan.run, runs, overrides, sweeps=True)
    if fitting:
        raise NothingLeftError(f"run {fitting[0].plan.run} has nothing left to delete", suggest_command("runs"))
    cluster.refuse_silent_masters()
    raise UsageError(f"no run on any host to {kind}", suggest_command("runs"))


def _refuse_guess(kind: Kind, history: RunHistory, candidate: PastRun | None) -> None:
    """Raise RefusedError if an unreadable run is newer than the one that the command would choose."""
    for run, why in history.unreadable.items():
        if candidate is None or run > candidate.plan.run:
            raise RefusedError(
                f"cannot tell which run to {kind}: {why}; to {kind} another run, name it", suggest_command("runs")
            )


def _last_undo(run: str | None, runs: Sequence[PastRun]) -> str | None:
    """Follow a run to the last one that has undone it or taken it over: its finish deletes the files of all."""
    for past in reversed(runs):  # the oldest first, and an undo is younger than its run
        if past.plan.run == run and past.undone_by:
            run = past.undone_by
    return run


async def _plan_undo(
    cluster: Cluster,
    kind: Kind,
    run: str | None,
    runs: Sequence[PastRun],
    overrides: frozenset[str],
    *,
    sweeps: bool = False,
) -> Undoing:
    known = await await_silence(cluster, await load_run(cluster, run))
    undone = known.plan
    _refuse_misfit(kind, known)
    views = await _look(known.cluster, undone.kind)
    known.cluster.inventory = as_planned(known.cluster.inventory, undone.inventory, views)
    if kind != "unlock":  # two rival runs may each hold some masters: either can be unlocked
        _refuse_others(known, views)
    past = next((past for past in runs if past.plan.run == undone.run), None)
    others = finished_with(past, runs, sweeps=sweeps) if past and kind == "finish" else ()
    plan = await _make(kind, known, views, new_run(cluster.clock), others)
    if kind == "rollback" and undone.kind == "restore":
        findings = rollback.check_rollback(undone, past.superseded_by if past else ())
        plan = _checked(plan, tuple(overridden(finding, overrides) for finding in findings), known)
    return Undoing(plan, kind, known, views, others)


def _refuse_misfit(kind: Kind, known: LoadedRun) -> None:
    """Raises RefusedError if the run is of another kind than this undo needs, or is undone already."""
    state, undone = known.state, known.plan
    if undone.kind not in _FITS.get(kind, (undone.kind,)):
        raise RefusedError(
            f"run {undone.run} is not a restore but a run of {undone.kind}; `status` shows the ways to go on",
            suggest_command("status", undone.run),
        )
    if state.undone_by and kind != "unlock":
        raise RefusedError(
            f"run {undone.run} is already undone, by run {state.undone_by}",
            suggest_command("status", state.undone_by),
        )


def _checked(plan: Plan, findings: tuple[Finding, ...], known: LoadedRun) -> Plan:
    """Return the plan with these findings. Raises RefusedError if one blocks."""
    try:
        refuse_blocked(findings)
    except RefusedError as error:  # `check` knows nothing of a rollback
        error.next_step = suggest_command("status", known.plan.run) if known.state.claims else suggest_command("runs")
        raise
    return plan.model_copy(update={"findings": findings, "overrides": tuple(finding.name for finding in findings)})


async def carry_out(undoing: Undoing, *, answers: frozenset[str] = frozenset()) -> CompletedRun:
    """Fence the run, check that the plan still fits, and carry it out. Raises OrchestratorError."""
    plan = await fenced(undoing)
    return await run_plan(undoing.known.cluster, plan, answers=answers)


async def fenced(undoing: Undoing) -> Plan:
    """Fence the run and return the undo's plan. Raises OrchestratorError, also if the plan no longer fits the run."""
    await _fence(undoing)
    known, run = undoing.known, undoing.known.plan.run
    moved = replace(known, state=await find_run(known.cluster, run))
    again = await _make(undoing.kind, moved, undoing.views, undoing.plan.run, undoing.others)
    if again.phases != undoing.plan.phases:
        raise NotConfirmedError(f"run {run} has changed since its plan was shown", suggest_command(undoing.kind, run))
    return again.model_copy(update={"findings": undoing.plan.findings, "overrides": undoing.plan.overrides})


async def _look(cluster: Cluster, kind: str) -> dict[str, HostFacts]:
    cluster.reporter.note(f"checking {pluralize(len(cluster.opened.hosts), 'host')}")
    seen = await cluster.observe()
    if kind == "put-back":  # the masters' configuration is what it writes
        return seen.views
    refuse_blocked(fault for host in cluster.inventory.masters for fault in seen.views[host.name].faults)
    return seen.views


def _refuse_others(known: LoadedRun, views: Mapping[str, HostFacts]) -> None:
    """Raises LockedError if another run holds a master."""
    for name in (host.name for host in known.cluster.inventory.masters):
        view = views[name]
        if view.markers.claim and view.markers.claim.run != known.plan.run:
            raise LockedError(
                f"{name} is held by run {view.markers.claim.run} of {view.markers.claim.laptop}",
                suggest_command("status", view.markers.claim.run),
            )


async def _make(kind: Kind, known: LoadedRun, views: Mapping[str, HostFacts], run: str, others: Sequence[str]) -> Plan:
    cluster, state, plan = known.cluster, known.state, known.plan
    if plan.kind == "put-back":
        if kind == "finish" and not is_released(plan, state.records):
            raise RefusedError(f"run {plan.run} is still open", suggest_command("resume", plan.run))
        return await plan_undo_put_back(cluster, kind, plan, views, run)
    _refuse_moved(plan, views)
    views = with_member_paths(views, plan)
    undone = Undone(
        plan=plan,
        inventory=cluster.inventory,
        views=views,
        distro=cluster.distro,
        run=run,
        laptop=laptop(),
        records=state.records,
        left=await find_leftovers(cluster, plan.run, views),
        claims=state.claims,
        holds=state.holds,
        others={other: await find_leftovers(cluster, other, views) for other in others},
        down=await down_in_run(cluster, state, plan) if plan.undoes else {},
    )
    phases = fit_quorum(kind, cluster.inventory, _PLANNERS[kind](undone))
    return plan_with_header(
        cluster,
        kind,
        run,
        views,
        phases,
        seconds(kind, undone),
        undoes=plan.run,
        lost=lost_by_undo(kind, undone),
        volumes=plan.volumes,
        snapshot_path="" if plan.had_quorum or kind != "abort" else plan.snapshot_path,
    )


def _refuse_moved(plan: Plan, views: Mapping[str, HostFacts]) -> None:
    """Raises RefusedError if the masters or their data volumes are not those of the run."""
    for fact in plan.facts:
        etcd = views[fact.host].member.config if fact.host in views else None
        if etcd is None or etcd.data != fact.data:
            raise RefusedError(
                f"run {plan.run} had the data volume {fact.data} on {fact.host}; now it is "
                f"{etcd.data if etcd else 'not a master'}; restore the inventory and manifest of that run",
                suggest_retry(),
            )


async def _fence(undoing: Undoing) -> None:
    """Wait until no act of the run runs on any host that answers, and fence later ones.

    Workers that do not answer are skipped: the run's laptop is fenced on the masters, and stops there.
    """
    if undoing.kind == "finish":
        return
    cluster, run = undoing.known.cluster, undoing.known.plan.run
    cluster.reporter.note(f"waiting until no step of run {run} is running")
    attempt = new_attempt(undoing.known.state.newest_attempt + 1)
    settled = await asyncio.gather(*(remote.settle(run, attempt, SETTLE_WAIT_S) for remote in cluster.remotes.values()))
    masters = {host.name for host in cluster.inventory.stopped}
    for name, answer in zip(cluster.remotes, settled, strict=True):
        if name not in masters or answer.ok:
            continue
        if answer.fenced_by:
            raise LockedError(
                f"{name}: attempt {answer.fenced_by} has taken over run {run}",
                suggest_command("status", run),
            )
        why = f"{answer.busy_with} is still running" if answer.busy_with else f"{answer.failure}: {answer.detail}"
        raise UnreachableError(f"{name}: {why}", suggest_command(undoing.kind, run))
