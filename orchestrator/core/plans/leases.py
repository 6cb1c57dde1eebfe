"""The steps that release the leader Leases of the controller-manager and the scheduler.

The data that etcd starts on still records the old leaders. A new process waits 15 s for such a Lease to expire, but
takes one without a holder at once (client-go, tools/leaderelection, tryAcquireOrRenew). Clearing the holder is safe if
no process still believes that it leads:

- No old process does, if every host has passed the barrier of the stop phase. All hosts count, because the last leader
  need not be the one that a snapshot records. So nothing is released if a master is excluded or late, or if etcd knows
  an API server outside the inventory. A Lease whose holder is on an unknown host stays too.
- No new process does, if the Lease has not been written since etcd started. The host checks that, and makes its write
  conditional, so the step may run at any later time, and on several hosts at once.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.checks.etcd_endpoints import check_foreign_clients
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.queries import api_values
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import Step
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import Machine
from orchestrator.core.plans.steps import script_step
from orchestrator.core.runs.late import late_marker
from orchestrator.etcd.snapshot import SnapshotFacts

FOREIGN_SERVER_CHECKS = (Check.UNKNOWN_API_SERVER, Check.OLD_API_SERVER)


def stops_every_controller(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts]
) -> bool:
    """Return whether nothing suggests a control plane on a host that a run does not stop."""
    if inventory.left_out:
        return False
    findings = check_foreign_clients(inventory, snapshot, facts_by_host)
    return not any(finding.name in FOREIGN_SERVER_CHECKS for finding in findings)


@dataclass(frozen=True, slots=True)
class LeasePlanner:
    """The planner for releasing the Leases.

    Attributes:
        stopped_by: The id of the run that stopped the controllers.
        revision: The revision at which etcd starts. An undo does not know it, and compares the time of the last renewal
            with that of the stop. Only the holder's own host can do so, because both times are from its clock.
        gone: The lost masters that other machines replace. A check has found that their cluster does not respond.
    """

    distro: Distro
    stopped_by: str
    revision: int | None = None
    gone: tuple[str, ...] = ()

    def steps(self, machines: Sequence[Machine]) -> Iterator[Step]:
        with_controllers = [machine for machine in machines if self._has_controllers(machine)]
        for machine in with_controllers:
            holders = [machine] if self.revision is None else with_controllers
            if machine.facts.api.is_installed:
                yield self._step(machine, holders)

    def _has_controllers(self, machine: Machine) -> bool:
        controllers = self.distro.control.controllers(machine.host, machine.facts)
        return bool(controllers.pods or controllers.units)

    def _step(self, machine: Machine, holders: Sequence[Machine]) -> Step:
        names = [holder.facts.machine.hostname for holder in holders]
        values = {
            **api_values(machine.host, machine.facts, machine.run),
            "manager_kubeconfig": own_kubeconfig(machine.facts, ControlPlaneComponent.CONTROLLER_MANAGER),
            "scheduler_kubeconfig": own_kubeconfig(machine.facts, ControlPlaneComponent.SCHEDULER),
            "seconds": str(timeouts.LEASES_WAIT_S),
            "late": late_marker(""),
            "holders": " ".join((*names, *self.gone)),
            "revision": "" if self.revision is None else str(self.revision),
            "stopped_by": self.stopped_by,
        }
        title = "wait for the API server, then release the old Leases"
        return script_step(StepName.API_LEASES, machine, title, values, timeout_s=timeouts.LEASES_S, rerunnable=True)


def own_kubeconfig(facts: HostFacts, component: ControlPlaneComponent) -> str:
    path = facts.pod_flags(component).get("kubeconfig", "")
    return path if is_host_path(path) else ""
