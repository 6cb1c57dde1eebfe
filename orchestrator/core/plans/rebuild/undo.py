"""What `--with-secrets` changes in the plans that undo or finish a restore.

A rebuilt host could not start its control plane before the run. An undo therefore removes the files again, and
starts nothing there.
"""

from collections.abc import Collection, Iterator, Mapping
from copy import replace

from orchestrator.core.hosts.distro import move_manifests_script
from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.plan import MasterFacts, Phase, Plan, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import without_quorum_wait
from orchestrator.core.plans.master import Machine
from orchestrator.core.plans.put_back import control_plane_units, delete_old_files_step, old_files_step, unstage_step
from orchestrator.core.plans.steps import call_step, script_step
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.runs.late import probe_without_hosts

_STARTING_PHASES = (PhaseName.START, PhaseName.API, PhaseName.WORKERS)


def with_planned_facts(facts_by_host: Mapping[str, HostFacts], plan: Plan) -> dict[str, HostFacts]:
    """Take the paths and units from the plan, for an undo of a run that may have installed only some files."""
    updated = dict(facts_by_host)
    masters = {planned.host: planned for planned in plan.facts}
    for name, rebuilt in plan.rebuilt_hosts.items():
        facts = facts_by_host[name]
        config = _planned_config(masters[name], rebuilt.wal_dir) if name in masters else None
        updated[name] = replace(
            facts,
            faults=(),
            machine=replace(facts.machine, units=dict.fromkeys(rebuilt.units, "inactive")),
            member=replace(facts.member, config=config),
            volume=replace(facts.volume, keeps_beside=rebuilt.keeps_beside),
        )
    return updated


def _planned_config(planned: MasterFacts, wal_dir: str) -> EtcdConfig:
    """Return enough of a configuration to move the member's data, but not to talk to the member."""
    return EtcdConfig(
        member=planned.member,
        peer_url=planned.peer_url,
        client_url="",
        initial_cluster=planned.initial_cluster,
        token=planned.token,
        data=planned.data,
        member_path=planned.member_path,
        peer_tls=Tls("", "", ""),
        client_tls=Tls("", "", ""),
        address="127.0.0.1",
        wal_dir=wal_dir,
    )


def with_files_undone(kind: PlanKind, target: UndoTarget, phases: tuple[Phase, ...]) -> tuple[Phase, ...]:
    """Return the phases of an undo, adapted to the hosts that its target has rebuilt."""
    machines = [machine for machine in target.machines if machine.name in target.plan.rebuilt_hosts]
    corrected = target.hosts_with_step(StepName.COMMIT_KUBECONFIGS)
    survivors = [machine for machine in target.machines if machine.name in corrected]
    if not machines and not survivors:
        return phases
    if kind.reverts_a_run and machines:
        phases = tuple(_without_starting_them(target, phase) for phase in phases)
    adapted = []
    for phase in phases:
        first = [*_steps(kind, target, phase.name, machine) for machine in machines]
        first += (step for machine in survivors for step in _kubeconfig_steps(kind, target, phase.name, machine))
        adapted.append(replace(phase, steps=(*first, *phase.steps)))
    return tuple(adapted)


def _starts_any(step: Step, hosts: Collection[str]) -> bool:
    return step.host in hosts and step.name not in (StepName.START_LIFT, StepName.API_LIFT)


def _without_starting_them(target: UndoTarget, phase: Phase) -> Phase:
    if phase.name is PhaseName.COMMIT:
        return replace(phase, title="remove the archive's files, and restore any earlier data")
    if phase.name not in _STARTING_PHASES:
        return phase
    rebuilt = target.plan.rebuilt_hosts
    barrier = probe_without_hosts(phase.barrier, rebuilt) if phase.barrier else None
    if barrier and not barrier.looks:
        barrier = None
    steps = tuple(step for step in phase.steps if not _starts_any(step, rebuilt))
    pod_steps = tuple(step for step in phase.pod_steps if step.host not in rebuilt)
    phase = replace(phase, steps=steps, pod_steps=pod_steps, barrier=barrier)
    if phase.name is PhaseName.START:
        phase = replace(phase, title="lift the hold, and start only the masters that have their own files")
    return without_quorum_wait(phase) if target.plan.rebuilds_quorum else phase


def _kubeconfig_steps(kind: PlanKind, target: UndoTarget, phase: PhaseName, machine: Machine) -> Iterator[Step]:
    if phase is PhaseName.COMMIT:
        # If the run has ended before it stopped kubelet, it has not changed any kubeconfig either.
        yield old_files_step(machine, target.plan.run, units=())
    elif phase is PhaseName.RELEASE and kind is PlanKind.FINISH:
        yield delete_old_files_step(machine, target.plan.run)


def _steps(kind: PlanKind, target: UndoTarget, phase: PhaseName, machine: Machine) -> Iterator[Step]:
    undone = target.plan.run
    if phase is PhaseName.COMMIT:
        if manifests := target.plan.rebuilt_hosts[machine.name].manifests:
            moved_by = undone if kind is PlanKind.ABORT else target.run
            script = move_manifests_script("commit/pods.sh", machine.host, moved_by, *manifests)
            yield call_step(StepName.COMMIT_PODS, machine, "move the manifests back, while kubelet is stopped", script)
        title = "disable the services that the run has enabled"
        yield script_step(StepName.COMMIT_DISABLE, machine, title, {"undone": undone}, rerunnable=True)
        yield old_files_step(machine, undone, control_plane_units(target.distro, machine.host))
    elif phase is PhaseName.RELEASE and kind is PlanKind.FINISH:
        yield delete_old_files_step(machine, undone)
    elif phase is PhaseName.RELEASE and target.has_phase_started(PhaseName.STAGE):
        yield unstage_step(machine, undone)
