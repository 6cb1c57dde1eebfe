"""The phases and steps that the plans for abort, rollback, finish and unlock share.

An undo is a run of its own, and takes over the locks of its target, the run that it undoes. This ends the target run
permanently: its delayed actions are rejected, and it cannot be resumed. The parts that an undo has in common with a
restore (stopping services, starting API servers, restarting workers) come from the restore's planner, under the undo's
run id.
"""

from collections.abc import Callable, Iterable, Sequence
from copy import replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.queries import peer_values
from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Order, Phase, PlanKind, Probe, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.api import ApiStartPlanner
from orchestrator.core.plans.leases import FOREIGN_SERVER_CHECKS, LeasePlanner, stops_every_controller
from orchestrator.core.plans.master import Machine, Master, RunHost
from orchestrator.core.plans.resolve import remove_names_step
from orchestrator.core.plans.services import release_order, start_member_steps
from orchestrator.core.plans.steps import probe_all, probe_one, run_lock_query, script_step
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.plans.volumes import HookContext, hook_note, hook_steps, pause_step, with_current_limits
from orchestrator.core.runs.hooks import are_volumes_in_doubt, may_have_changed_volumes
from orchestrator.core.runs.late import late_marker
from orchestrator.errors import RefusedError

PUT_BACK_TITLE = "revert to the data from before the restore, if it was set aside"
"""The title of the step that returns a master's old data to its place, whichever way the restore was done."""


def refuse_left_out_with_data(target: UndoTarget) -> None:
    """Raise RefusedError if a master that was excluded from the run is reachable and has etcd data.

    That master may have restored data, or a restore that is scheduled for its next start. If it joined members that
    have the old data and the same cluster id, it would corrupt the cluster.
    """
    for host in target.inventory.left_out:
        facts = target.facts_by_host.get(host.name)
        if facts and (facts.member.live or facts.volume.members_on_disk):
            raise RefusedError(
                f"{host.name} was excluded, but has etcd data again: it would corrupt the other members' data; "
                "power it off, and remove its disk before it starts again"
            )


# --- phases -----------------------------------------------------------------------------------------------


def undo_claim_phase(target: UndoTarget, masters: Sequence[RunHost], *, takes_over: bool = True) -> Phase:
    """Return the phase that locks the masters, in the same order on every operator's machine.

    With ``takes_over``, the new locks replace those of the target run.
    """
    ordered = sorted(masters, key=lambda master: master.name)
    title = f"take over the hosts from run {target.plan.run}, which then cannot continue"
    values = {"laptop": target.laptop, "undone": target.plan.run if takes_over else ""}
    steps = tuple(
        script_step(StepName.CLAIM_TAKE, master, "lock the host", values, rerunnable=True) for master in ordered
    )
    return undo_phase(
        PhaseName.CLAIM,
        title if takes_over else "lock the hosts",
        steps,
        order=Order.SEQUENCE,
        barrier=probe_all(ordered, run_lock_query),
    )


def undo_volumes_phase(target: UndoTarget, kind: PlanKind, held: Probe | None = None) -> tuple[Phase, ...]:
    """Return the phase in which a hook or the operator reverts the persistent volumes.

    Return nothing if the target run has not reached its volumes. ``kind`` is `abort` or `rollback`. ``held`` is a check
    that the hold is still in place.
    """
    policy = target.plan.inventory.policies.volumes
    hooked = [master for master in target.masters if target.has_step_started(StepName.VOLUMES_HOOK, master.name)]
    title = "revert the persistent volumes to their state before the run"
    snapshot = target.plan.original_snapshot
    hook = None
    if hooked and isinstance(policy, VolumesHook):
        hook = with_current_limits(policy, target.inventory.policies.volumes)
    if hook and hook.undo and snapshot:
        context = HookContext(kind, target.run, target.inventory.cluster, snapshot, target.plan.run)
        steps = hook_steps(StepName.VOLUMES_UNDO, hook.undo, hook, hooked, target.masters, context)
        return (undo_phase(PhaseName.VOLUMES, title, steps, requires=held, note=hook_note(steps)),)
    if not may_have_changed_volumes(target.plan, target.records):
        return ()
    question = "That run restored the persistent volumes. Revert them to their state before the run. Done?"
    if are_volumes_in_doubt(target.plan, target.records):
        question = "The persistent volumes may be half restored. Revert any that were changed. Done?"
    pause = pause_step(
        target.masters[0].name, "wait until the persistent volumes are in their state before the run", question
    )
    return (undo_phase(PhaseName.VOLUMES, title, [pause], requires=held),)


def undo_api_phase(target: UndoTarget, masters: Sequence[Master]) -> tuple[Phase, ...]:
    """Return the api phase of an undo, or nothing if there is nothing to start or to wait for.

    ``masters`` are those whose etcd is already running. The phase starts etcd on all other masters. It then starts the
    API servers and controllers, unless those start together with etcd. If the cluster can serve, the phase waits for
    the API servers on ``masters`` and on the hosts without etcd.
    """
    api = ApiStartPlanner(target.distro, target.run, _manifests_moved_by(target))
    can_serve = target.plan.had_quorum or target.has_phase_started(PhaseName.START)
    awaited: tuple[Machine, ...] = (*masters, *target.api_hosts) if can_serve else ()
    steps: list[Step] = []
    for machine in target.machines:
        if isinstance(machine, Master) and machine not in masters:
            steps += start_steps(target, machine, target.rolled_back_query, phase=PhaseName.API)
        steps += api.steps(machine, wait_for_ready=machine in awaited)
    if _are_old_controllers_dead(target):
        steps += LeasePlanner(target.distro, api.stopped_by).steps(awaited)
    barrier = api.barrier(awaited)
    if not steps and not barrier:
        return ()
    return (replace(target.restore_phases()[PhaseName.API], steps=tuple(steps), barrier=barrier, destructive=False),)


def _are_old_controllers_dead(target: UndoTarget) -> bool:
    """Return whether every controller is verified to have stopped by the time that the undo starts etcd."""
    if not stops_every_controller(target.inventory, target.plan.snapshot, target.facts_by_host):
        return False
    # A stopped etcd cannot list its clients, but the run's plan records them.
    if any(finding.name in FOREIGN_SERVER_CHECKS for finding in target.plan.findings):
        return False
    if target.has_phase_started(PhaseName.START):  # a rollback has its own stop phase, and waits for every master
        return True
    markers = (record.step for records in target.records.values() for record in records)
    if target.plan.inventory.left_out or any(marker.startswith(late_marker("")) for marker in markers):
        return False
    return target.has_phase_started(PhaseName.DOWN)


def _manifests_moved_by(target: UndoTarget) -> str:
    """Return the id of the run that has moved the static pods' manifests away.

    For a rollback this is the rollback itself, and for an abort it is the target run.
    """
    return target.run if target.has_phase_started(PhaseName.START) else target.plan.run


def start_steps(
    target: UndoTarget,
    master: Master,
    ready: Callable[[Master], Script],
    *,
    phase: PhaseName = PhaseName.START,
    held_by: str = "",
) -> Iterable[Step]:
    """Yield the steps that start one master.

    ``ready`` builds the query that must pass before the hold is lifted. ``held_by`` is the run that set the hold, or
    empty if the undo set it.
    """
    yield script_step(
        StepName(f"{phase}.lift"),
        master,
        "lift the hold, so that the services can start",
        {"undone": held_by},
        requires=probe_one(master, ready(master)),
        rerunnable=True,
    )
    start = Step(
        id=f"{StepName(f'{phase}.services')}/{master.name}",
        host=master.name,
        title="start the services",
        act=target.distro.etcd.start_etcd(master.host, master.facts),
        rerunnable=True,
    )
    yield from start_member_steps(
        start, master, target.distro.restore_etcd_manifest(master.host, master.facts, _manifests_moved_by(target))
    )
    if target.order is Order.STAGGERED and phase is PhaseName.START:
        title = "let the next master start once this one responds on its peer port"
        yield script_step(StepName.START_ANSWERS, master, title, peer_values(master.etcd), rerunnable=True)


def undo_release_phase(
    target: UndoTarget, hosts_with_entries: Sequence[str], removals: Callable[[Master], Iterable[Step]], *, held: bool
) -> Phase:
    """Return the phase that cleans up and releases the hosts.

    Args:
        hosts_with_entries: The masters whose hosts file has entries from that run.
        removals: A function that returns further cleanup steps for a master.
        held: Whether the hold's systemd drop-ins must be removed.
    """
    steps: list[Step] = []
    if held:
        for host in target.api_hosts:
            steps += target.services.unhold_steps(host)
    for master in target.masters:
        if master.name in hosts_with_entries:
            steps.append(remove_names_step(master, target.plan.run))
        if held:
            steps += target.services.unhold_steps(master)
        steps += [*removals(master), undo_release_step(master)]
    return undo_phase(PhaseName.RELEASE, "unlock the hosts", steps, order=release_order(target.api_hosts))


def revert_renames_step(target: UndoTarget, master: Master) -> Step:
    """Return the step that reverses the renames with which a restore swapped etcdutl's output for the old data.

    The step is only for a master on which etcd never started with the restored data.
    """
    original = target.in_target_run(master)
    values = {
        "member": master.etcd.member_path,
        "kept": original.kept_path,
        "undone": target.plan.run,
        "staged": original.staged_path,
        "wal": master.etcd.wal_dir,
        "kept_wal": original.kept_wal_path,
        "staged_wal": original.staged_wal_path,
    }
    return script_step(StepName.COMMIT_UNPLACE, master, PUT_BACK_TITLE, values, rerunnable=True)


def removal_step(owner_run: str, master: Master, name: str, title: str, *paths: str) -> Step:
    values: ScriptValues = {"undone": owner_run, "paths": paths}
    return script_step(name, master, title, values, timeout_s=timeouts.HASH_S, rerunnable=True)


def undo_release_step(master: RunHost) -> Step:
    """Return the step with which an undo releases a host.

    The step's name differs from that of a restore's release step. That step also runs if the claim phase fails, but an
    undo that fails while locking must keep its locks.
    """
    return script_step(StepName.RELEASE_HOST, master, "unlock the host", rerunnable=True)


def undo_phase(
    name: PhaseName,
    title: str,
    steps: Iterable[Step] = (),
    *,
    order: Order = Order.PARALLEL,
    requires: Probe | None = None,
    barrier: Probe | None = None,
    destructive: bool = False,
    note: str = "",
) -> Phase:
    """Return a phase of an undo. It takes no default title or ``destructive`` flag from the phases of a restore."""
    return Phase(
        name=name,
        title=title,
        steps=tuple(steps),
        order=order,
        requires=requires,
        barrier=barrier,
        destructive=destructive,
        note=note,
    )
