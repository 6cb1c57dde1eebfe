"""The plans that abandon a run before its point of no return.

An abort undoes what the run has changed. An unlock releases the hosts of a run that has not stopped anything.
"""

from collections.abc import Iterable

from orchestrator.core import timeouts
from orchestrator.core.model.plan import Phase, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.manifests import staged_manifest_paths, with_returned_manifests
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.pods import releases_after, with_kubelet_releases
from orchestrator.core.plans.resolve import remove_names_step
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
    undo_release_step,
    undo_volumes_phase,
)
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.errors import RefusedError, suggest_command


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
    phases = (
        undo_claim_phase(target, target.masters),
        _revert_phase(target),
        *start,
        undo_release_phase(target, hosts_with_entries, lambda master: unstage_steps(target, master), held=stopped),
    )
    return _with_releases(target, phases) if stopped else phases


def _with_releases(target: UndoTarget, phases: tuple[Phase, ...]) -> tuple[Phase, ...]:
    return with_kubelet_releases(phases, releases_after(target.plan, target.inventory, stops_pods=False))


def _revert_phase(target: UndoTarget) -> Phase:
    phase = undo_phase(
        PhaseName.COMMIT,
        "revert to the data from before the restore, and make sure that etcd starts on it",
        (step for master in target.masters for step in _revert_steps(target, master)),
        requires=probe_all(target.masters, target.unstarted_query),
        barrier=probe_all(target.masters, target.untouched_query),
    )
    return with_returned_manifests(phase, target.machines, target.plan.manifests, target.plan.run, is_abort=True)


def _revert_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    if target.plan.strategy == "manual":
        yield revert_renames_step(target, master)
        return
    run = target.plan.run
    title = "rename the run's restore.db, if there is one"
    values = {"member": master.etcd.member_path, "kept": target.in_target_run(master).kept_path, "undone": run}
    scheduled = {"data": master.etcd.data, "schedules": step_dir(master, run, StepName.COMMIT_SCHEDULE)}
    yield script_step(StepName.COMMIT_UNSCHEDULE, master, title, values | scheduled, rerunnable=True)
    yield script_step(StepName.COMMIT_PUTBACK, master, PUT_BACK_TITLE, values, rerunnable=True)


def _restart_phase(target: UndoTarget) -> Phase:
    """Return the phase that starts etcd on its old data. It waits for a quorum only if there was one before the run."""
    barrier = probe_all(target.masters, target.running_query, wait_s=timeouts.VERIFICATION_WAIT_S)
    if target.plan.had_quorum:
        barrier = target.agreement_probe(target.masters, on_old_data=True)
    steps = (
        step
        for master in target.masters
        for step in start_steps(target, master, target.untouched_query, held_by=target.plan.run)
    )
    title = "start all masters on the data from before the restore"
    return undo_phase(PhaseName.START, title, steps, order=target.order, barrier=barrier)


def unstage_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the step that removes the run's copy of the snapshot, and the files that were made from that copy.

    The safety snapshot, which the run took of the live cluster before it changed anything, stays.
    """
    original = target.in_target_run(master)
    paths = [original.snapshot_path, *staged_manifest_paths(original, target.plan.manifests)]
    if target.plan.strategy == "manual":
        paths += [original.staged_path, f"{original.staged_path}.part", original.tool_path]
        # An interrupted etcdutl leaves the WAL directory with the suffix `.tmp`.
        wal = original.staged_wal_path
        paths += [wal, f"{wal}.part", f"{wal}.part.tmp"] if wal else []
    yield removal_step(target.plan.run, master, StepName.RELEASE_UNSTAGE, f"remove {original.snapshot_path}", *paths)


def plan_unlock(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of an unlock.

    A `join` run can be unlocked even after it has stopped the failed member, which then stays down. Raises RefusedError
    if the run is of any other kind and has started to stop services.
    """
    target.refuse_if_it_took_over()
    has_stopped_services = target.has_phase_started(PhaseName.STOP) or target.holds or target.down
    if has_stopped_services and target.plan.kind is not PlanKind.JOIN:
        raise target.refused("has begun to stop services: resume it, or see `status` for alternatives", "resume")
    if target.plan.is_edited_rollback:  # its restore counts as undone, and could never be rolled back
        raise target.refused("is a rollback, which must end", "resume")
    claimed = tuple(master for master in target.masters if master.name in target.run_locks)
    if not claimed:
        raise RefusedError(
            f"run {target.plan.run} has not locked any master", suggest_command("status", target.plan.run)
        )
    steps = tuple(step for master in claimed for step in (*_cleanup_steps(target, master), undo_release_step(master)))
    phases = (undo_claim_phase(target, claimed), undo_phase(PhaseName.RELEASE, "unlock the hosts", steps))
    # A worker's restart that was killed may have left its kubelet held.
    return _with_releases(target, phases) if target.has_phase_started(PhaseName.WORKERS) else phases


def _cleanup_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the steps that delete the files which the run has copied to the host. A snapshot contains every Secret."""
    match target.plan.kind:
        case PlanKind.RESTORE:
            yield from unstage_steps(target, master)
        case PlanKind.JOIN:
            yield from _join_cleanup_steps(target, master)


def _join_cleanup_steps(target: UndoTarget, master: Master) -> Iterable[Step]:
    """Yield the steps that delete what a `join` has created outside the data directory.

    The old data stays where it was set aside. Incomplete member data also stays, and the next run sets it aside.
    """
    if master.name in target.hosts_with_step(StepName.RELEASE_HOSTS):
        yield remove_names_step(master, target.plan.run)
    if master.name in target.hosts_with_step(StepName.COMMIT_JOIN):
        paths = target.in_target_run(master).join_leftovers
        yield removal_step(
            target.plan.run, master, StepName.RELEASE_UNJOIN, f"delete, if present: {', '.join(paths)}", *paths
        )
