"""Kublr's control plane: static pods of a kubelet. An agent supervises that kubelet; Docker is the runtime.

Source: the vendor's page "Backup and restore of etcd database", "Manually restoring a snapshot".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from orchestrator.core.hosts.view import MasterView
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, block
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_api

AGENT = "/etc/kublr"
"""The folder of the agent's configuration."""

OTHER_RUNTIMES = frozenset(("containerd", "crio", "cri-o"))
"""Runtimes that leave their containers running when they stop; Docker's own containerd is one of them."""


class ControlKublr:
    """Implements ``distros.pair.ControlPart``."""

    api_apart = False
    ports: tuple[int, ...] = ()

    def values(self, host: Host) -> Values:
        return {"manifests": host.paths.manifests}

    def read(self, host: Host, view: MasterView, facts: Mapping[str, str]) -> MasterView:
        api = replace(read_api(view.pods), is_there=True)  # every master has one, whatever the vendor's pod starts
        return replace(view, api=api, unfit=(*view.unfit, *unfit(host, view)))

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        # kublr, then kubelet, then Docker: in this order nothing restarts what was stopped.
        return ((common.service(host.units.kublr),), (common.service(host.units.kubelet),))

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        # Docker's socket would start Docker again.
        return ((host.units.runtime_socket, common.service(host.units.runtime)),)

    def ender(self, host: Host) -> str:
        return common.service(host.units.kubelet)

    def manifests(self, view: MasterView) -> tuple[str, ...]:
        return ()  # the manifests stay: kubelet is down

    def files(self, host: Host, view: MasterView) -> tuple[str, ...]:
        units = host_files.of_units(host, common.service(host.units.kublr))
        return (AGENT, *units, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, view: MasterView, run: str) -> None:
        return None

    def start_controllers(self, host: Host, view: MasterView, run: str) -> None:
        return None


def unfit(host: Host, view: MasterView) -> Iterator[Finding]:
    """Find why a stop of Kublr's services would not stop the containers too."""
    runtime = host.units.runtime
    state = view.machine.units.get(f"{runtime}.service", "not-found")
    if state == "masked":
        yield from common.missing_units(host, view, f"{runtime}.service")
    elif runtime in OTHER_RUNTIMES or state == "not-found" or "docker" in view.machine.missing_tools:
        yield block(
            "runtime",
            host.name,
            f"the container runtime is not Docker: the unit {runtime}.service is {state}",
            "only Docker stops its containers when it stops; set `units.runtime` if its unit has another name",
        )
    if view.machine.live_restore:
        yield block(
            "live-restore",
            host.name,
            "Docker keeps containers running when it stops (live-restore): etcd would keep running",
            'set "live-restore": false in /etc/docker/daemon.json, then: systemctl reload docker',
        )
    yield from common.missing_units(host, view, common.service(host.units.kublr), common.service(host.units.kubelet))
