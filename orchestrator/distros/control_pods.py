"""The control plane as static pods of an ordinary kubelet.

The run stops the pods by moving their manifests away, so the container runtime can stay up.

Source: Kubernetes documentation, "Creating Highly Available Clusters with kubeadm" and "Ports and Protocols".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from orchestrator.core.hosts.distro import Controllers
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.static_pods import CONTROLLERS, Part, files_of
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_api


class ControlPods:
    """The ``ControlPlaneSetup`` for static pods, as kubeadm installs them."""

    api_apart = True
    ports: tuple[int, ...] = (10257, 10259)

    def values(self, host: Host) -> Values:
        """Return the manifest directory as the value for the host query."""
        return {"manifests": host.paths.manifests}

    def read(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the API server to ``host_facts``, with findings for a missing kubelet or missing manifests."""
        kubelet = common.service(host.units.kubelet)
        if not host_facts.pods and host.role is not Role.API and not common.is_there(host_facts, kubelet):
            return replace(host_facts, api=read_api(()))  # this host runs only etcd
        missing = common.missing_units(host, host_facts, kubelet)
        return replace(
            host_facts,
            api=read_api(host_facts.pods),
            faults=(*host_facts.faults, *missing, *_check_missing_manifests(host, host_facts)),
        )

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return nothing: kubelet must stay up at first, because it is what stops the pods."""
        return ()

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return kubelet's unit."""
        return ((common.service(host.units.kubelet),),)

    def ender(self, host: Host) -> str:
        """Return kubelet's unit."""
        return common.service(host.units.kubelet)

    def manifests(self, facts: HostFacts) -> tuple[str, ...]:
        """Return the manifest file names of the controllers and the API server."""
        return files_of(facts.pods, *CONTROLLERS, Part.API_SERVER)

    def files(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of kubelet's configuration and of the files that the pods' flags refer to."""
        referenced = (path for pod in facts.pods if pod.part for path in host_files.named_by(pod.flags))
        return (*referenced, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves the API server's manifest back, or None if the host has none."""
        files = files_of(facts.pods, Part.API_SERVER)
        if not files:
            return None
        script = common.move("api/start.sh", host, run, *files)
        return script.model_copy(update={"values": {**script.values, "kubelet": common.service(host.units.kubelet)}})

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves the controllers' manifests back, or None if the host has none."""
        files = files_of(facts.pods, *CONTROLLERS)
        return common.move("api/controllers.sh", host, run, *files) if files else None

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        """Return the controllers among the host's static pods."""
        return common.controller_pods(facts)


def _check_missing_manifests(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report components that have no manifest, which somebody may have moved away."""
    present = {pod.part for pod in facts.pods}
    if host.role is Role.API and Part.API_SERVER not in present:
        yield common.fault(host, f"no file in {host.paths.manifests} runs {Part.API_SERVER}")
    elif absent := [part for part in (*CONTROLLERS, Part.API_SERVER) if part not in present]:
        yield warn(
            "static-pod-missing",
            host.name,
            f"no file in {host.paths.manifests} runs {' or '.join(absent)}: the run cannot start what is not there",
            "if somebody has moved a manifest away, put it back before the restore",
        )
