"""Kublr's control plane: static pods of a kubelet. An agent supervises that kubelet.

Docker stops its containers when it stops. containerd does not, so it stays up, and the run stops the processes instead:
without kubelet nothing starts them again.

Source: the vendor's page "Backup and restore of etcd database", "Manually restoring a snapshot".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_api

AGENT = "/etc/kublr"
"""The folder of the agent's configuration."""


class ControlKublr:
    """Implements ``distros.pair.ControlPart``."""

    api_apart = False
    ports: tuple[int, ...] = ()

    def values(self, host: Host) -> Values:
        return {"manifests": host.paths.manifests}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        api = replace(read_api(view.pods), is_installed=True)  # every master has one, whatever the vendor's pod starts
        return replace(view, api=api, unfit=(*view.unfit, *unfit(host, view)))

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        # kublr, then kubelet, then Docker: in this order nothing restarts what was stopped.
        return ((common.service(host.units.kublr),), (common.service(host.units.kubelet),))

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        if host.units.runtime in CRI_RUNTIMES:
            return ()
        # Docker's socket would start Docker again.
        return ((host.units.runtime_socket, common.service(host.units.runtime)),)

    def ender(self, host: Host) -> str:
        return common.service(host.units.kubelet)

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return ()  # the manifests stay: kubelet is down

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        units = host_files.of_units(host, common.service(host.units.kublr))
        return (AGENT, *units, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, view: HostFacts, run: str) -> None:
        return None

    def start_controllers(self, host: Host, view: HostFacts, run: str) -> None:
        return None

    def controllers(self, host: Host, view: HostFacts) -> Controllers:
        return common.controller_pods(view)


def unfit(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Find why the run could not stop Kublr's services and the containers of the control plane."""
    runtime = runtime_unit(host, view)
    if view.kubelet.running_on and not view.kubelet.runtime:
        what = f"pods run on {' and on '.join(view.kubelet.running_on)}, and kubelet's settings name neither"
        yield block("runtime", host.name, what, "stop the containers of the runtime that kubelet no longer uses")
    elif runtime not in CRI_RUNTIMES:
        yield from _docker_unfit(host, view, runtime)
    yield from common.missing_units(host, view, common.service(host.units.kublr), common.service(host.units.kubelet))


def _docker_unfit(host: Host, view: HostFacts, runtime: str) -> Iterator[Finding]:
    state = view.machine.units.get(f"{runtime}.service", "not-found")
    if state == "masked":
        yield from common.missing_units(host, view, f"{runtime}.service")
    elif state == "not-found" or "docker" in view.machine.missing_tools:
        missing = f"the unit {runtime}.service" if state == "not-found" else "the docker command"
        what = f"no container runtime found: nothing shows that containerd runs the pods, and {missing} is missing"
        yield block("runtime", host.name, what, "set `units.runtime` to containerd, or to the name of Docker's unit")
    if view.machine.live_restore:
        yield block(
            "live-restore",
            host.name,
            "Docker keeps containers running when it stops (live-restore): etcd would keep running",
            'set "live-restore": false in /etc/docker/daemon.json, then: systemctl reload docker',
        )
