"""The control plane as static pods of an ordinary kubelet. The runtime stays up: without manifests no pod restarts.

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
    """Implements ``distros.pair.ControlPart``."""

    api_apart = True
    ports: tuple[int, ...] = (10257, 10259)

    def values(self, host: Host) -> Values:
        return {"manifests": host.paths.manifests}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        kubelet = common.service(host.units.kubelet)
        if not view.pods and host.role is not Role.API and not common.is_there(view, kubelet):
            return replace(view, api=read_api(()))  # a host with etcd alone
        missing = common.missing_units(host, view, kubelet)
        return replace(view, api=read_api(view.pods), faults=(*view.faults, *missing, *_absent(host, view)))

    def stop_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ()  # kubelet must stay up, because it ends the pods

    def down_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ((common.service(host.units.kubelet),),)

    def ender(self, host: Host) -> str:
        return common.service(host.units.kubelet)

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return files_of(view.pods, *CONTROLLERS, Part.API_SERVER)

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        named = (path for pod in view.pods if pod.part for path in host_files.named_by(pod.flags))
        return (*named, *host_files.of_kubelet(host, common.service(host.units.kubelet)))

    def start_api(self, host: Host, view: HostFacts, run: str) -> Script | None:
        files = files_of(view.pods, Part.API_SERVER)
        if not files:
            return None
        act = common.move("api/start.sh", host, run, *files)
        return act.model_copy(update={"values": {**act.values, "kubelet": common.service(host.units.kubelet)}})

    def start_controllers(self, host: Host, view: HostFacts, run: str) -> Script | None:
        files = files_of(view.pods, *CONTROLLERS)
        return common.move("api/controllers.sh", host, run, *files) if files else None

    def controllers(self, host: Host, view: HostFacts) -> Controllers:
        return common.controller_pods(view)


def _absent(host: Host, view: HostFacts) -> Iterator[Finding]:
    """Parts that no file runs: somebody may have moved their manifests away."""
    there = {pod.part for pod in view.pods}
    if host.role is Role.API and Part.API_SERVER not in there:
        yield common.fault(host, f"no file in {host.paths.manifests} runs {Part.API_SERVER}")
    elif absent := [part for part in (*CONTROLLERS, Part.API_SERVER) if part not in there]:
        yield warn(
            "static-pod-missing",
            host.name,
            f"no file in {host.paths.manifests} runs {' or '.join(absent)}: the run cannot start what is not there",
            "if somebody has moved a manifest away, put it back before the restore",
        )
