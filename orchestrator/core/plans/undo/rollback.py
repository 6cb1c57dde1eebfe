"""The plan of a rollback, which reverts every master to its old data after a restore has passed its point of no return.

"The run" is the restore that is rolled back. It has kept the old data under another name.
"""

from collections.abc import Iterator, Sequence

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.manifests import with_returned_manifests
from orchestrator.core.plans.master import Master
from orchestrator.core.plans.parking import ParkingPlanner
from orchestrator.core.plans.pods import PodStopPlanner, releases_after, with_kubelet_releases
from orchestrator.core.plans.relists import RelistPlanner
from orchestrator.core.plans.steps import probe_all, script_step
from orchestrator.core.plans.undo.phases import (
    refuse_left_out_with_data,
    revert_renames_step,
    start_steps,
    undo_api_phase,
    undo_claim_phase,
    undo_phase,
    undo_release_phase,
    undo_volumes_phase,
)
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.plans.workers import (
    WorkerRestartPlanner,
    containers_outlive_run,
    hints_by_host,
    with_rollback_restart,
)
from orchestrator.core.text import join_names
from orchestrator.errors import RefusedError


def plan_rollback(target: UndoTarget) -> tuple[Phase, ...]:
    """Return the phases of a rollback, which stop all masters, revert to the old data and start them again.

    Raises RefusedError if the run has not reached its point of no return, or if the old data is missing.
    """
    if not target.has_phase_started(PhaseName.START):
        raise target.refused("has not reached its point of no return: there is nothing to roll back", "abort")
    refuse_left_out_with_data(target)
    _require_old_quorum(target)
    restore_phases = target.restore_phases()
    phases = (
        undo_claim_phase(target, target.masters),
        restore_phases[PhaseName.STOP],
        restore_phases[PhaseName.DOWN],
        _verify_old_data_phase(target, held=restore_phases[PhaseName.KEEP].requires),
        _swap_phase(target, held=restore_phases[PhaseName.COMMIT].requires),
        *undo_volumes_phase(target, PlanKind.ROLLBACK, restore_phases[PhaseName.COMMIT].requires),
        _start_phase(target),
        *undo_api_phase(target, target.masters_with_data),
        _workers_phase(target),
        undo_release_phase(target, target.hosts_with_step(StepName.RELEASE_HOSTS), lambda _: (), held=True),
    )
    if target.may_stop_pods:
        pods = PodStopPlanner(target.inventory, target.facts_by_host, target.distro, target.pods, target.plan.run)
        parking = ParkingPlanner(target.inventory, target.facts_by_host, target.distro, target.run, target.pods.parking)
        phases = parking.add_to(pods.add_to(phases))
    if not target.has_phase_started(PhaseName.RELEASE):
        releases = releases_after(target.plan, target.inventory, stops_pods=target.may_stop_pods)
        phases = with_kubelet_releases(phases, releases)
    if not target.may_stop_pods:
        return phases
    inventory = with_rollback_restart(target.inventory)
    return RelistPlanner(inventory, target.facts_by_host, target.distro, target.run, target.pods).add_to(phases)


def check_rollback(plan: Plan, superseded_by: Sequence[str]) -> Iterator[Finding]:
    """Yield a finding for each sign that rolling back this restore is a mistake.

    ``superseded_by`` has the run ids of later restores that are still in effect.
    """
    if plan.rebuilds_quorum and not plan.had_quorum:
        problem = f"run {plan.run} has rebuilt the masters: a rollback leaves no control plane until you restore again"
        remedy = "to revert to another snapshot, restore that instead; to empty the masters: --override old-quorum"
        yield block(Check.OLD_QUORUM, "", problem, remedy, can_override=True)
    elif not plan.had_quorum:
        problem = (
            f"the cluster had no quorum before run {plan.run}: the data from that time is probably unusable, "
            "and etcd would stay down"
        )
        remedy = "restore another snapshot instead; if that data is intact: --override old-quorum"
        yield block(Check.OLD_QUORUM, "", problem, remedy, can_override=True)
    if superseded_by:
        problem = (
            f"later restores have superseded run {plan.run}: {join_names(superseded_by)}; their data would be replaced"
        )
        remedy = f"roll back run {superseded_by[-1]} first; to revert in one step: --override superseded"
        yield block(Check.SUPERSEDED, "", problem, remedy, can_override=True)


def _require_old_quorum(target: UndoTarget) -> None:
    """Raise RefusedError if old data is missing, or if a quorum would need masters that had no data before the run.

    Lost masters alone do not prevent a rollback. The rollback returns the remaining masters to their state before the
    run, and releases them for a new restore.
    """
    target.require_old_data(is_set_aside=True)
    if all(master.name in target.plan.rebuilt_hosts for master in target.masters_without_data):
        # The rollback removes their files again, so no rebuilt master can start an empty cluster.
        return
    if target.masters_without_data and not target.inventory.is_majority(len(target.masters_with_data)):
        empty = [master.name for master in target.masters_without_data]
        names = join_names(empty + [host.name for host in target.inventory.left_out])
        raise RefusedError(
            f"{names} had no data before the restore: the other masters are not a quorum; restore a snapshot"
        )


def _verify_old_data_phase(target: UndoTarget, *, held: Probe | None) -> Phase:
    barrier = probe_all(
        (master for master in target.masters_with_data if not target.is_behind(master)), target.unchanged_query
    )
    return undo_phase(
        PhaseName.KEEP, "verify that the data from before the restore is unchanged", requires=held, barrier=barrier
    )


def _swap_phase(target: UndoTarget, *, held: Probe | None) -> Phase:
    barrier = target.services.still_down_probe(target.machines, probe_all(target.masters, target.rolled_back_query))
    steps = (
        (revert_renames_step if target.is_behind(master) else _swap_step)(target, master) for master in target.masters
    )
    phase = undo_phase(
        PhaseName.COMMIT,
        "set the restored data aside, and revert to the data from before the restore",
        steps,
        requires=held,
        barrier=barrier,
    )
    return with_returned_manifests(phase, target.machines, target.plan.manifests, target.plan.run, is_abort=False)


def _swap_step(target: UndoTarget, master: Master) -> Step:
    kept = target.in_target_run(master).kept_path
    had_data = target.leftovers[master.name].kept == "whole"
    description = f"revert to {kept}" if had_data else "leave the volume empty, as before"
    return script_step(
        StepName.COMMIT_SWAP,
        master,
        f"{description}; move the restored data to {master.kept_path}",
        {
            "data": master.etcd.data,
            "member": master.etcd.member_path,
            "kept": kept,
            "aside": master.kept_path,
            "undone": target.plan.run,
            "wal": master.etcd.wal_dir,
            "kept_wal": target.in_target_run(master).kept_wal_path,
            "aside_wal": master.kept_wal_path,
        },
        rerunnable=True,
    )


def _workers_phase(target: UndoTarget) -> Phase:
    inventory = with_rollback_restart(target.inventory)
    return WorkerRestartPlanner(
        inventory,
        target.facts_by_host,
        target.distro,
        target.run,
        with_masters=containers_outlive_run(inventory, target.distro),
        hints=hints_by_host(inventory, target.pods),
    ).phase()


def _start_phase(target: UndoTarget) -> Phase:
    """Return the phase that starts etcd on the masters that have old data.

    A master without old data starts only after the other masters have a quorum. If it started together with them, it
    could vote without having the entries that it once acknowledged.
    """
    masters = target.masters_with_data
    steps = (step for master in masters for step in start_steps(target, master, target.rolled_back_query))
    title = "start the masters on the data from before the restore, and verify that they agree"
    return undo_phase(
        PhaseName.START, title, steps, order=target.order, barrier=target.agreement_probe(masters, on_old_data=True)
    )
