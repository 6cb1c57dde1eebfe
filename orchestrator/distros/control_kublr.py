"""Kublr's control plane: static pods of a kubelet that is supervised by Kublr's agent, a service on each host.

Stopping Docker stops its containers. Stopping containerd does not, so a restore leaves containerd up and stops the
containers' processes itself. With kubelet down, nothing restarts those processes.

Source: the vendor's page "Backup and restore of etcd database", "Manually restoring a snapshot".
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import Controllers, service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES
from orchestrator.core.hosts.parse_host import parse_units
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_api
from orchestrator.distros.static_pods import with_static_pods

AGENT_CONFIG_DIR = "/etc/kublr"
"""The directory of the agent's configuration."""


class KublrControlPlane:
    """The ``ControlPlaneSetup`` for Kublr, where the whole control plane starts and stops together with etcd."""

    allows_separate_api_hosts = False
    controller_ports: tuple[int, ...] = ()

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"manifests": host.paths.manifests}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        host_facts = with_static_pods(host, host_facts, facts)
        # Every master has an API server, even if it is not recognized in the vendor's pod.
        api = replace(read_api(host_facts.pods), is_installed=True)
        return replace(
            host_facts,
            api=api,
            seeders=_read_seeders(host_facts, facts),
            unmet_prerequisites=(*host_facts.unmet_prerequisites, *check_stoppable(host, host_facts)),
        )

    def units_stopped_before_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return the units of Kublr's agent and then kubelet. The agent stops first, or it would restart kubelet."""
        return ((service_name(host.units.kublr),), (service_name(host.units.kubelet),))

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return Docker's units, or nothing for a runtime whose containers outlive its unit."""
        if host.units.runtime in CRI_RUNTIMES:
            return ()
        # Docker's socket would start Docker again.
        return ((host.units.runtime_socket, service_name(host.units.runtime)),)

    def pod_supervisor_unit(self, host: Host) -> str:
        return service_name(host.units.kubelet)

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        """Return nothing: the manifests stay in place, because kubelet is stopped."""
        return ()

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        units = host_files.unit_paths(host, service_name(host.units.kublr))
        return (AGENT_CONFIG_DIR, *units, *host_files.kubelet_paths(host, service_name(host.units.kubelet)))

    def start_api(self, host: Host, facts: HostFacts, run: str) -> None:
        """Return None, because the API server starts together with etcd."""

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> None:
        """Return None, because the controllers start together with etcd."""

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        return common.controller_pods(facts)


def _read_seeders(host_facts: HostFacts, facts: Mapping[str, str]) -> dict[str, str]:
    """Return the seeders that can start. The agent's own unit may mention a seeder, but is not one."""
    return {
        unit: state
        for unit, state in parse_units(facts.get("seeders", "")).items()
        if unit not in host_facts.machine.units and state not in ("not-found", "masked")
    }


def check_stoppable(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report what would keep a restore from stopping Kublr's services and the control plane's containers."""
    runtime = runtime_unit(host, facts)
    if facts.kubelet.running_on and not facts.kubelet.runtime:
        what = f"{' and '.join(facts.kubelet.running_on)} have pods, and kubelet's settings do not show which it uses"
        yield block(Check.RUNTIME, host.name, what, "stop the containers of the runtime that kubelet no longer uses")
    elif runtime not in CRI_RUNTIMES:
        yield from _check_docker(host, facts, runtime)
    yield from common.missing_unit_findings(
        host, facts, service_name(host.units.kublr), service_name(host.units.kubelet)
    )


def _check_docker(host: Host, facts: HostFacts, runtime: str) -> Iterator[Finding]:
    """Report a missing or masked Docker, and the live-restore setting, with which containers outlive Docker."""
    state = facts.machine.units.get(f"{runtime}.service", "not-found")
    if state == "masked":
        yield from common.missing_unit_findings(host, facts, f"{runtime}.service")
    elif state == "not-found" or "docker" in facts.machine.missing_tools:
        missing = f"the unit {runtime}.service" if state == "not-found" else "the docker command"
        what = f"no container runtime found: containerd was not detected, and for Docker {missing} is missing"
        yield block(
            Check.RUNTIME, host.name, what, "set `units.runtime` to containerd, or to the name of Docker's unit"
        )
    if facts.machine.live_restore:
        yield block(
            Check.LIVE_RESTORE,
            host.name,
            "Docker keeps containers running when it stops (live-restore): etcd would keep running",
            'set "live-restore": false in /etc/docker/daemon.json, then: systemctl reload docker',
        )
