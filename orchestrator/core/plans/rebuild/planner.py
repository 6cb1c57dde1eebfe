"""The steps that `--with-secrets` adds to a restore, for the hosts that have lost their files.

The restore is planned from the facts that these hosts will have. Their files are staged with the snapshot, and are
installed only in the commit phase. By then every unit is down and held, so nothing can start etcd without its data.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.distro import manifests_aside, service_name
from orchestrator.core.hosts.host_facts import HostFacts, restored_data_owner
from orchestrator.core.hosts.rebuild.opened_paths import HostNeeds
from orchestrator.core.hosts.start_requirements import qualified_image_name
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Phase, Step
from orchestrator.core.model.rebuild import Move, RebuiltHost
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName, step_phase
from orchestrator.core.plans.master import Machine, Master
from orchestrator.core.plans.put_back import HostFileSet, in_place_query, stage_file_steps, unstage_step, write_step
from orchestrator.core.plans.restore import RestorePlanner
from orchestrator.core.plans.steps import probe_all, script_step
from orchestrator.core.text import join_names


@dataclass(frozen=True, slots=True)
class ControlPlaneFiles:
    """The files with which each host can run the control plane.

    Attributes:
        issued: The paths that ``steps`` add to each host's staged files. The checks assume that they are valid.
        steps: Returns further steps for these hosts. Each belongs to the phase that its name starts with.
        move: How the files were made from the archive's, if they are not the same.
    """

    files: Mapping[str, tuple[HostFile, ...]]
    issued: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    steps: Callable[[Sequence[Machine]], Iterable[Step]] = lambda _: ()
    findings: tuple[Finding, ...] = ()
    move: Move | None = None


@dataclass(frozen=True, slots=True)
class RebuildPlanner:
    """The planner for a restore that also writes files.

    Attributes:
        restore: The planner of the restore, with the facts that the hosts will have.
        present: The hosts' current facts.
        changes: The files to write on each host that is rebuilt.
        needs: What those files need in order to run.
    """

    restore: RestorePlanner
    outfit: ControlPlaneFiles
    present: Mapping[str, HostFacts]
    changes: Mapping[str, HostFileSet]
    needs: Mapping[str, HostNeeds] = field(default_factory=dict)

    @property
    def machines(self) -> tuple[Machine, ...]:
        return tuple(machine for machine in self.restore.machines if machine.name in self.changes)

    def phases(self) -> tuple[Phase, ...]:
        further = tuple(self.outfit.steps(self.restore.machines))
        return tuple(self._extend(phase, further) for phase in self.restore.phases())

    def describe_hosts(self) -> dict[str, RebuiltHost]:
        return {
            machine.name: RebuiltHost(
                sha256=self.changes[machine.name].archive.sha256,
                paths=self.changes[machine.name].paths,
                units=self.restore.services.installed_units(machine),
                manifests=self._waiting_manifests(machine),
                wal_dir=machine.etcd.wal_dir if isinstance(machine, Master) else "",
                keeps_beside=machine.facts.volume.keeps_beside,
                other_pods=dict(self.needs.get(machine.name, HostNeeds()).other_pods),
            )
            for machine in self.machines
        }

    def _can_run_before_install(self, step: Step) -> bool:
        # A unit that is yet to be installed cannot be stopped, but it can be held.
        return step.host not in self.changes or step.name == StepName.STOP_HOLD

    def _extend(self, phase: Phase, further: Sequence[Step]) -> Phase:
        added = [*self._steps(phase.name, machine) for machine in self.machines]
        last = [step for step in further if step_phase(step.name) is phase.name]
        if phase.name in (PhaseName.STOP, PhaseName.DOWN):
            steps = (*filter(self._can_run_before_install, phase.steps), *added, *last)
        elif phase.name is PhaseName.RELEASE:  # a released host accepts no further step
            steps = (*last, *added, *phase.steps)
        else:
            steps = (*added, *phase.steps, *last)
        phase = replace(phase, steps=steps)
        if phase.name is not PhaseName.COMMIT or not self.machines:
            return phase
        assert phase.barrier is not None
        in_place = probe_all(
            self.machines, lambda machine: in_place_query(machine, self.changes[machine.name], self._detour(machine))
        )
        barrier = replace(phase.barrier, looks=(*phase.barrier.looks, *in_place.looks))
        return replace(phase, barrier=barrier, title=f"install the files, and {phase.title}")

    def _steps(self, phase: PhaseName, machine: Machine) -> Iterator[Step]:
        services = self.restore.services
        change = self.changes[machine.name]
        match phase:
            case PhaseName.STAGE:
                yield from stage_file_steps(machine, change, StepName.STAGE_FILES)
                yield from self._preparation_steps(machine)
            case PhaseName.STOP:
                steps = services.stop_steps(self._with_current_facts(machine))
                yield from (step for step in steps if step.name != StepName.STOP_HOLD)
            case PhaseName.DOWN:
                yield from services.down_steps(self._with_current_facts(machine))
            case PhaseName.COMMIT:
                yield write_step(machine, change, self._detour(machine))
                values = {"units": self._units_to_enable(machine)}
                title = "enable the services at boot"
                yield script_step(StepName.COMMIT_ENABLE, machine, title, values, rerunnable=True, undo="disable them")
            case PhaseName.API if self._has_unmanaged_kubelet(machine):
                unit = service_name(machine.host.units.kubelet)
                yield script_step(StepName.API_NODE, machine, f"start {unit}", {"unit": unit}, rerunnable=True)
            case PhaseName.RELEASE:
                yield unstage_step(machine, machine.run)

    def _preparation_steps(self, machine: Machine) -> Iterator[Step]:
        if images := tuple(map(qualified_image_name, machine.facts.needs.missing_images)):
            values: ScriptValues = {"runtime": machine.host.units.runtime, "images": images}
            title = f"pull {join_names(images)}"
            yield script_step(StepName.STAGE_IMAGES, machine, title, values, timeout_s=timeouts.COPY_S, rerunnable=True)
        if isinstance(machine, Master) and not self.restore.distro.etcd.aided:  # an agent mounts its own volume
            owner = restored_data_owner(machine.facts, (master.facts for master in self.restore.masters))
            values = {"data": machine.etcd.data, "owner": owner}
            title = f"create {machine.etcd.data}, unless it exists"
            yield script_step(StepName.STAGE_DIRECTORY, machine, title, values, rerunnable=True)

    def _with_current_facts(self, machine: Machine) -> Machine:
        present = self.present[machine.name]
        return replace(machine, facts=replace(machine.facts, pods=present.pods, machine=present.machine))

    def _waiting_manifests(self, machine: Machine) -> tuple[str, ...]:
        distro = self.restore.distro
        return (*distro.etcd.manifests_to_move(machine.facts), *distro.control.manifests_to_move(machine.facts))

    def _detour(self, machine: Machine) -> ScriptValues:
        """Return the script values that send the manifests to where the start and api phases expect them."""
        directory = machine.host.paths.manifests.rstrip("/")
        waiting = " ".join(f"{directory}/{name}" for name in self._waiting_manifests(machine))
        return {"aside": manifests_aside(machine.host, machine.run), "waiting": waiting}

    def _has_unmanaged_kubelet(self, machine: Machine) -> bool:
        """Return whether the host is a Node although its control plane, and so a restore, needs no kubelet."""
        is_managed = self.restore.distro.control.pod_supervisor_unit(machine.host)
        return bool(machine.facts.kubelet.certified_name) and not is_managed

    def _units_to_enable(self, machine: Machine) -> tuple[str, ...]:
        units = list(self.restore.services.installed_units(machine))
        if machine.facts.pods or self._has_unmanaged_kubelet(machine):
            units += [service_name(machine.host.units.kubelet), service_name(machine.host.units.runtime)]
        return tuple(dict.fromkeys(units))
