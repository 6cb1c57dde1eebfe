"""The plan of an abort, which undoes a run (an execution of a plan) that has not reached its point of no return.

The point of no return is the start phase, in which etcd starts on the restored data.
"""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core import timeouts
from orchestrator.core.model.plan import Phase, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.steps import probe_all, script_step, step_dir
from orchestrator.core.plans.undo.phases import (
    PUT_BACK_TITLE,
    refuse_left_out_with_data,
    removal_step,
    revert_renames_step,
    start_steps,
    undo_api_phase,
    undo_claim_phase,
    undo_phase,
    undo_release_phase,
    undo_volumes_phase,
)
from orchestrator.core.plans.undo.target import UndoTarget


def plan_abort(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of an abort.

    Raises RefusedError after the point of no return. Before that point, all old data is intact.
    """
    if target.has_phase_started(PhaseName.START):
        alternative = "rollback" if target.plan.had_quorum else "resume"
        raise target.refused("is past its point of no return: it can only be resumed or rolled back", alternative)
    target.refuse_if_it_took_over()
    refuse_left_out_with_data(target)
    target.require_old_data(is_set_aside=False)
    stopped = target.has_phase_started(PhaseName.STOP) or bool(target.holds)
    start = (
        (*undo_volumes_phase(target, PlanKind.ABORT), _restart_phase(target), *undo_api_phase(target, target.masters))
        if stopped
        else ()
    )
    hosts_with_entries = target.hosts_with_step(StepName.RESOLVE_HOSTS)
    return (
        undo_claim_phase(target, target.masters),
        _revert_phase(target),
        *start,
        undo_release_phase(target, hosts_with_entries, lambda master: unstage_steps(target, master), held=stopped),
    )


def _revert_phase(target: UndoTarget) -> Phase:
    return undo_phase(
        PhaseName.COMMIT,
        "put the old data back in its place, and make sure that etcd starts on nothing else",
        (step for master in target.masters for step in _revert_steps(target, master)),
        requires=probe_all(target.masters, target.unstarted_query),
        barrier=probe_all(target.masters, target.untouched_query),
    )


def _revert_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    if target.plan.strategy == "manual":
        yield revert_renames_step(target, master)
        return
    run, title = target.plan.run, "rename the run's restore.db, if there is one"
    values = {"member": master.etcd.member_path, "kept": target.in_target_run(master).kept_path, "undone": run}
    scheduled = {"data": master.etcd.data, "schedules": step_dir(master, run, StepName.COMMIT_SCHEDULE)}
    yield script_step(StepName.COMMIT_UNSCHEDULE, master, title, values | scheduled, rerunnable=True)
    yield script_step(StepName.COMMIT_PUTBACK, master, PUT_BACK_TITLE, values, rerunnable=True)


def _restart_phase(target: UndoTarget) -> Phase:
    """Return the phase that starts etcd on its old data. It waits for a quorum only if there was one before the run."""
    barrier = probe_all(target.masters, target.running_query, wait_s=timeouts.PROOF_WAIT_S)
    if target.plan.had_quorum:
        barrier = target.agreement_probe(target.masters, on_old_data=True)
    steps = (
        step
        for master in target.masters
        for step in start_steps(target, master, target.untouched_query, held_by=target.plan.run)
    )
    title = "start all masters on their old data"
    return undo_phase(PhaseName.START, title, steps, order=target.order, barrier=barrier)


def unstage_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the step that removes the run's copy of the snapshot, and the files that were made from that copy.

    The safety snapshot, which the run took of the live cluster before it changed anything, stays.
    """
    original = target.in_target_run(master)
    paths = [original.snapshot_path]
    if target.plan.strategy == "manual":
        paths += [original.staged_path, f"{original.staged_path}.part", original.tool_path]
        wal = original.staged_wal_path  # etcdutl first writes the WAL directory with the suffix `.tmp`
        paths += [wal, f"{wal}.part", f"{wal}.part.tmp"] if wal else []
    yield removal_step(target.plan.run, master, StepName.RELEASE_UNSTAGE, f"remove {original.snapshot_path}", *paths)
