"""A component that does not work, and the commands that show or restart it."""

from dataclasses import dataclass, replace

from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.hosts.distro import pod_of, service_name, unit_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, end_processes_command
from orchestrator.core.hosts.logs import LogEnd
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.text import shell_line


@dataclass(frozen=True, slots=True)
class Subject:
    """``awaits_peers`` says that it is a member which cannot get ready until other masters are repaired too."""

    component: ControlPlaneComponent
    host: Host
    facts: HostFacts
    symptoms: Symptoms
    awaits_peers: bool = False

    @property
    def log(self) -> LogEnd:
        return self.symptoms.log

    @property
    def is_etcd(self) -> bool:
        return self.component is ControlPlaneComponent.ETCD

    @property
    def unit(self) -> str:
        """The unit that starts the component: its own, or kubelet."""
        is_pod = pod_of(self.facts, self.component)
        return service_name(self.host.units.kubelet) if is_pod else unit_of(self.host, self.component)

    @property
    def settings(self) -> str:
        pod = pod_of(self.facts, self.component)
        return pod.path if pod else f"the unit {self.unit}"

    @property
    def show_settings(self) -> str:
        pod = pod_of(self.facts, self.component)
        return shell_line(("cat", "-n", pod.path) if pod else ("systemctl", "--no-pager", "cat", self.unit))

    @property
    def show_journal(self) -> str:
        return shell_line(("journalctl", "--no-pager", "-n", "50", "-u", self.unit))

    @property
    def then_start(self) -> str:
        if pod_of(self.facts, self.component) and self.facts.machine.units.get(self.unit) == "active":
            return "kubelet then restarts it within 5 minutes"
        return f"then run `{self.restart_command(self.unit)}`"

    @property
    def directory(self) -> str:
        etcd = self.facts.member.config
        return etcd.data if etcd and self.is_etcd else "/var/log"

    def restart_command(self, unit: str) -> str:
        """With `Type=notify`, systemctl waits for etcd's quorum, which may need the next command."""
        if self.awaits_peers and unit == unit_of(self.host, self.component):
            return shell_line(("systemctl", "restart", "--no-block", unit))
        return shell_line(("systemctl", "restart", unit))

    def repair(self, summary: str, remedy: str, *commands: str) -> Cause:
        return Cause(summary, f"{remedy}; {self.then_start}", commands)

    def blame_settings(self, summary: str, remedy: str) -> Cause:
        """Return a cause that is confirmed to lie in the component's manifest or unit."""
        pod = pod_of(self.facts, self.component)
        return replace(self.repair(summary, remedy, self.show_settings), files=(pod.path,) if pod else ())

    def restart(self, summary: str, remedy: str) -> Cause:
        """Kubelet forgets a pod's back-off when it restarts, but leaves a running container alone."""
        commands = [self.restart_command(self.unit)]
        if pod_of(self.facts, self.component) and not self.is_etcd:
            commands.insert(0, f"{end_processes_command(self.component)} || true")
        return Cause(summary, remedy, tuple(commands), Outlook.STOPPED)
