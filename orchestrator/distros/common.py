"""Commands, findings and defaults that several distributions share."""

from dataclasses import replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.bare import unsupported_manager
from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import (
    ApiServerFacts,
    HostFacts,
)
from orchestrator.core.hosts.kubelet import CONTROLLERS, manifest_names
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, block
from orchestrator.core.text import to_int


def gateway_snapshot_script(facts: HostFacts) -> Script:
    """Return the script that saves a snapshot of the current data, before a restore, through etcd's HTTP gateway."""
    assert facts.member.config is not None
    values = {"member": facts.member.config.member_path, **client_values(facts.member.config)}
    return Script(file="safeguard/take.sh", values=values, timeout_s=timeouts.BACKUP_S)


def start_units_command(*units: str) -> Exec:
    """Return the command that starts the units without waiting for them."""
    return Exec(argv=("systemctl", "start", "--no-block", *units), timeout_s=timeouts.START_UNIT_S, leaves_daemon=True)


def controller_pods(facts: HostFacts) -> Controllers:
    return Controllers(
        pods=tuple(component.value for component in CONTROLLERS if manifest_names(facts.pods, component))
    )


def missing_etcd_fault(host: Host, facts: HostFacts, what: str) -> Finding:
    """Return the blocker for a master on which nothing runs etcd."""
    if manager := unsupported_manager(facts):
        return config_fault(host, *manager)
    if any(pod.component for pod in facts.pods):
        return config_fault(host, what)
    remedy = (
        "if the machine is empty, `join` it while the others have a quorum, or use `restore --with-secrets`; "
        "otherwise stop kubelet before you move its manifests back, or set `paths.manifests` in the inventory"
    )
    return config_fault(host, what, remedy)


def config_fault(host: Host, what: str, remedy: str = "") -> Finding:
    """Return the blocker for a host whose configuration cannot be read or used."""
    return Finding(
        name=Check.MANIFEST,
        severity=Severity.BLOCK,
        host=host.name,
        what=what,
        remedy=remedy or "set `paths.manifests` for this host in the inventory, or correct the file",
    )


def has_usable_unit(facts: HostFacts, unit: str) -> bool:
    return facts.machine.units.get(unit, "not-found") not in ("not-found", "masked")


def missing_unit_findings(host: Host, facts: HostFacts, *needed: str) -> tuple[Finding, ...]:
    findings = []
    for unit in needed:
        match facts.machine.units.get(unit, "not-found"):
            case "not-found":
                findings.append(block(Check.UNITS, host.name, f"no unit {unit}", "set `units` in the inventory"))
            case "masked":
                what = f"{unit} is masked: systemd refuses to start it"
                findings.append(block(Check.UNITS, host.name, what, f"systemctl unmask {unit}"))
    return tuple(findings)


def with_port(server: ApiServerFacts, text: str) -> ApiServerFacts:
    """Return ``server`` with the port from a text such as `--secure-port=6443`, or unchanged if the text has none."""
    return replace(server, port=to_int(text.rpartition("=")[2], server.port))


class WithoutAgent:
    """A base class with the agent-related methods of ``EtcdSetup``, for setups that have no agent."""

    aided = False  # no agent can do the restore

    def specification_query(self, host: Host) -> Script | None:
        """Return None, because only an agent has a cluster specification."""
        return None

    def take_snapshot(self, host: Host, facts: HostFacts) -> Script:
        return gateway_snapshot_script(facts)

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        """Raise NotImplementedError, because only an agent can schedule a restore."""
        raise NotImplementedError("no agent that restores")

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        """Raise NotImplementedError, because only an agent can replace a member in one step."""
        raise NotImplementedError("no agent that rejoins a member")
