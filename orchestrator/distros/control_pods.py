"""The control plane as static pods of an ordinary kubelet.

A restore stops the pods by moving their manifests away, so the container runtime can stay up.

Source: Kubernetes documentation, "Creating Highly Available Clusters with kubeadm" and "Ports and Protocols".
"""

from collections.abc import Iterator, Mapping
from copy import replace

from orchestrator.core.hosts.distro import Controllers, move_manifests_script, service_name
from orchestrator.core.hosts.flags import input_files
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CONTROLLERS, ControlPlaneComponent, manifest_names
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_api
from orchestrator.distros.static_pods import with_static_pods

_API_PROXIES = ("nginx-proxy", "haproxy")
"""The static pods with which kubespray forwards the API server's port on a worker."""


class StaticPodControlPlane:
    """The ``ControlPlaneSetup`` for static pods, as kubeadm installs them."""

    allows_separate_api_hosts = True  # API servers may run on hosts without etcd
    controller_ports: tuple[int, ...] = (10257, 10259)  # controller-manager, scheduler

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"manifests": host.paths.manifests}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        host_facts = with_static_pods(host, host_facts, facts)
        kubelet = service_name(host.units.kubelet)
        if not host_facts.pods and host.role is not Role.API and not common.has_usable_unit(host_facts, kubelet):
            return replace(host_facts, api=read_api(()), moved_pods=())  # this host runs only etcd
        faults = (*host_facts.faults, *common.missing_unit_findings(host, host_facts, kubelet))
        api = read_api(host_facts.pods)
        if host.role is Role.API or facts.get("control_plane_traces") or _may_have_control_plane(host_facts):
            faults += tuple(_check_missing_manifests(host, host_facts))
        elif any(pod.name in _API_PROXIES for pod in host_facts.pods):
            machine = replace(host_facts.machine, listens=host_facts.machine.listens - {api.port})
            host_facts = replace(host_facts, machine=machine)
        return replace(host_facts, api=api, faults=faults)

    def units_stopped_before_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return nothing: kubelet must stay up at first, because it is what stops the pods."""
        return ()

    def units_stopped_with_etcd(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ((service_name(host.units.kubelet),),)

    def pod_supervisor_unit(self, host: Host) -> str:
        return service_name(host.units.kubelet)

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        return manifest_names(facts.pods, *CONTROLLERS, ControlPlaneComponent.API_SERVER)

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        referenced = (path for pod in facts.pods if pod.component for path in input_files(pod.flags))
        return (*referenced, *host_files.kubelet_paths(host, service_name(host.units.kubelet)))

    def start_api(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves the API server's manifest back, or None if the host has none."""
        files = manifest_names(facts.pods, ControlPlaneComponent.API_SERVER)
        if not files:
            return None
        script = move_manifests_script("api/start.sh", host, run, *files)
        return replace(script, values={**script.values, "kubelet": service_name(host.units.kubelet)})

    def start_controllers(self, host: Host, facts: HostFacts, run: str) -> Script | None:
        """Return the script that moves the controllers' manifests back, or None if the host has none."""
        files = manifest_names(facts.pods, *CONTROLLERS)
        return move_manifests_script("api/controllers.sh", host, run, *files) if files else None

    def controllers(self, host: Host, facts: HostFacts) -> Controllers:
        return common.controller_pods(facts)


def _may_have_control_plane(facts: HostFacts) -> bool:
    """Return False for a member on a worker, or under a kubelet of its own."""
    if {pod.component for pod in (*facts.pods, *facts.moved_pods)} - {None, ControlPlaneComponent.ETCD}:
        return True
    # `kubeadm reset` leaves no trace but a kubelet without credentials or pods.
    return not (facts.pods or facts.kubelet.certificate or facts.kubelet.flags)


def _check_missing_manifests(host: Host, facts: HostFacts) -> Iterator[Finding]:
    """Report components that have no manifest. Somebody may have moved the file away."""
    present = {pod.component for pod in facts.pods}
    if host.role is Role.API and ControlPlaneComponent.API_SERVER not in present:
        yield common.config_fault(host, f"no file in {host.paths.manifests} runs {ControlPlaneComponent.API_SERVER}")
    elif absent := [
        component for component in (*CONTROLLERS, ControlPlaneComponent.API_SERVER) if component not in present
    ]:
        yield warn(
            Check.STATIC_POD_MISSING,
            host.name,
            f"{host.paths.manifests} has no manifest for {' or '.join(absent)}, so a restore cannot start it",
            "if somebody has moved a manifest away, move it back before the restore",
        )
