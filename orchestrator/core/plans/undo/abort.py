"""The plan of an abort, which undoes a run that has not reached its point of no return."""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core import timeouts
from orchestrator.core.model.plan import Phase, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import all_of, folder_of, script_step
from orchestrator.core.plans.undo.phases import (
    PUT_BACK,
    api_phase,
    claim_phase,
    refuse_way_back,
    release_phase,
    removal_step,
    start_steps,
    undo_phase,
    unplace_step,
    volumes_phase,
)
from orchestrator.core.plans.undo.target import Undone


def abort(target: Undone) -> tuple[Phase, ...]:
    """Return the phases of an abort.

    Raises RefusedError after the point of no return. Before that point, all old data is intact.
    """
    if target.begun(PhaseName.START):
        alternative = "rollback" if target.plan.had_quorum else "resume"
        raise target.refused("is past its point of no return: it can only be resumed or rolled back", alternative)
    target.refuse_if_it_took_over()
    refuse_way_back(target)
    target.require_old_data(is_set_aside=False)
    stopped = target.begun(PhaseName.STOP) or bool(target.holds)
    start = (
        (*volumes_phase(target, "abort"), _restart_phase(target), *api_phase(target, target.masters)) if stopped else ()
    )
    hosts_with_entries = target.hosts_of(StepName.RESOLVE_HOSTS)
    return (
        claim_phase(target, target.masters),
        _revert_phase(target),
        *start,
        release_phase(target, hosts_with_entries, lambda master: unstage(target, master), held=stopped),
    )


def _revert_phase(target: Undone) -> Phase:
    return undo_phase(
        PhaseName.COMMIT,
        "put the old data back in its place, and make sure that etcd starts on nothing else",
        (step for master in target.masters for step in _revert_steps(target, master)),
        requires=all_of(target.masters, target.unstarted),
        barrier=all_of(target.masters, target.untouched),
    )


def _revert_steps(target: Undone, master: Master) -> Iterable[Step]:
    if target.plan.strategy == "manual":
        yield unplace_step(target, master)
        return
    run, title = target.plan.run, "rename the run's restore.db, if there is one"
    values = {"member": master.etcd.member_path, "kept": target.before(master).kept, "undone": run}
    scheduled = {"data": master.etcd.data, "schedules": folder_of(master, run, StepName.COMMIT_SCHEDULE)}
    yield script_step(StepName.COMMIT_UNSCHEDULE, master, title, values | scheduled, rerunnable=True)
    yield script_step(StepName.COMMIT_PUTBACK, master, PUT_BACK, values, rerunnable=True)


def _restart_phase(target: Undone) -> Phase:
    """Return the phase that starts etcd on its old data. The barrier requires a quorum only if there was one before."""
    barrier = all_of(target.masters, target.running, wait_s=timeouts.PROVEN_WAIT_S)
    if target.plan.had_quorum:
        barrier = target.equal(target.masters, old=True)
    steps = (
        step
        for master in target.masters
        for step in start_steps(target, master, target.untouched, hold_of=target.plan.run)
    )
    title = "start all masters on their old data"
    return undo_phase(PhaseName.START, title, steps, order=target.order, barrier=barrier)


def unstage(target: Undone, master: Master) -> Iterable[Step]:
    """Yield the step that removes the run's snapshot and the files made from it. The safety snapshot stays."""
    original = target.before(master)
    paths = [original.snapshot]
    if target.plan.strategy == "manual":
        paths += [original.staged, f"{original.staged}.part", original.tool]
        wal = original.staged_wal  # the restore tool first writes it with the suffix `.tmp`
        paths += [wal, f"{wal}.part", f"{wal}.part.tmp"] if wal else []
    yield removal_step(target.plan.run, master, StepName.RELEASE_UNSTAGE, f"remove {original.snapshot}", *paths)
