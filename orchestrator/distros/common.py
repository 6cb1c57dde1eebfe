"""Commands, findings and defaults that several distributions share."""

from __future__ import annotations

from dataclasses import replace

from orchestrator.core import timeouts
from orchestrator.core.hosts.completion import kubeconfig_candidates, runtime_unit
from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import (
    ApiServerFacts,
    HostFacts,
)
from orchestrator.core.hosts.kubelet import CONTROLLERS, manifest_names
from orchestrator.core.hosts.queries import client_values, peer_values
from orchestrator.core.hosts.start_requirements import format_requirements, qualified_image_name
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.finding import Finding, Severity, block
from orchestrator.core.text import to_int


def volume_query(host: Host, facts: HostFacts) -> Script | None:
    """Return the query that examines a master's data volume and checks what its control plane needs to start.

    For a host that runs only an API server, the query skips the data volume. For other hosts, return None if etcd's
    configuration is unknown.
    """
    etcd = facts.member.config
    lines = [format_requirements(facts.pods)] if facts.pods else []
    lines += [f"login {path}" for path in kubeconfig_candidates(host, facts) if facts.api.is_installed]
    lines += [f"certificate {tls.cert}" for tls in (etcd.server_files if etcd else ())]
    # If kubelet's runtime is down, treat it as hung, so that its images are reported as unknown and not as missing.
    runtime = runtime_unit(host, facts)
    is_down = facts.machine.runtimes.get(service_name(runtime), "active") not in ("active", "not-found")
    unresponsive = (*facts.machine.hung_runtimes, *((runtime,) if is_down else ()))
    needs = {"needs": "\n".join(lines), "hung": " ".join(unresponsive), "encryption": facts.api.encryption}
    needs["runtime"] = facts.kubelet.runtime
    if host.role is Role.API:
        return Script(
            file="observe/needs.sh", values={**needs, "shared": facts.api.shared_files}, timeout_s=timeouts.QUERY_S
        )
    if etcd is None:
        return None
    values: dict[str, str | tuple[str, ...]] = {
        **peer_values(etcd),
        **client_values(etcd),
        **needs,
        "data": etcd.data,
        "member": etcd.member_path,
        "seek": "yes" if etcd.seeks_member else "",
        "wal": etcd.wal_dir,
        "image": etcd.image,
        "full_image": etcd.image and qualified_image_name(etcd.image),
        "program": etcd.program,
        "prefix": facts.api.etcd_prefix,
        "shared": facts.api.shared_files,
    }
    return Script(file="observe/volume.sh", values=values, timeout_s=timeouts.QUERY_S)


def gateway_snapshot_script(facts: HostFacts) -> Script:
    """Return the script that saves a snapshot of the current data, before a restore, through etcd's HTTP gateway."""
    assert facts.member.config is not None
    values = {"member": facts.member.config.member_path, **client_values(facts.member.config)}
    return Script(file="safeguard/take.sh", values=values, timeout_s=timeouts.BACKUP_S)


def start_units_command(*units: str) -> Exec:
    """Return the command that starts the units without waiting for them."""
    return Exec(argv=("systemctl", "start", "--no-block", *units), timeout_s=timeouts.START_UNIT_S, leaves_daemon=True)


def controller_pods(facts: HostFacts) -> Controllers:
    """Return the controllers among the host's static pods."""
    return Controllers(
        pods=tuple(component.value for component in CONTROLLERS if manifest_names(facts.pods, component))
    )


def move_manifests_script(script: str, host: Host, run: str, *manifests: str) -> Script:
    """Return a call of ``script``, which either moves the manifests out of kubelet's directory or moves them back.

    In between, they are kept in a sibling directory whose name ends with ``run``, the id of the restore.
    """
    directory = host.paths.manifests
    values = {"manifests": directory, "aside": f"{directory}.kr-{run}", "files": manifests}
    return Script(file=script, values=values, timeout_s=timeouts.SMALL_WRITE_S)


def service_name(unit: str) -> str:
    """Add `.service` to a unit's name if it has no suffix."""
    return unit if "." in unit else f"{unit}.service"


def config_fault(host: Host, what: str, remedy: str = "") -> Finding:
    """Return the blocker for a host whose configuration cannot be read or used."""
    return Finding(
        name="manifest",
        severity=Severity.BLOCK,
        host=host.name,
        what=what,
        remedy=remedy or "set `paths.manifests` for this host in the inventory, or correct the file",
    )


def has_usable_unit(facts: HostFacts, unit: str) -> bool:
    """Return whether the unit exists on the host and is not masked."""
    return facts.machine.units.get(unit, "not-found") not in ("not-found", "masked")


def missing_unit_findings(host: Host, facts: HostFacts, *needed: str) -> tuple[Finding, ...]:
    """Return a blocker for each of these units that is missing or masked."""
    findings = []
    for unit in needed:
        match facts.machine.units.get(unit, "not-found"):
            case "not-found":
                findings.append(block("units", host.name, f"no unit {unit}", "set `units` in the inventory"))
            case "masked":
                what = f"{unit} is masked: systemd refuses to start it"
                findings.append(block("units", host.name, what, f"systemctl unmask {unit}"))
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
        """Return the script that saves a snapshot of the current data through etcd's HTTP gateway."""
        return gateway_snapshot_script(facts)

    def schedule_restore(self, host: Host, facts: HostFacts, snapshot: str, sha256: str) -> Script:
        """Raise NotImplementedError, because only an agent can schedule a restore."""
        raise NotImplementedError("no agent that restores")

    def replace_member(self, facts: HostFacts) -> tuple[str, Script]:
        """Raise NotImplementedError, because only an agent can replace a member in one step."""
        raise NotImplementedError("no agent that rejoins a member")
