"""etcd in a kubeadm cluster: a static pod of an ordinary kubelet, or a systemd unit.

kubespray and kubekey install the unit, on the API servers' hosts or on separate hosts. kubeadm calls this "external
etcd".

Source: kubeadm's manifest (cmd/kubeadm/app/phases/etcd/local.go); Kubernetes documentation, "Operating etcd clusters
for Kubernetes".
"""

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, manifest_names
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.common import WithoutAgent
from orchestrator.distros.etcd_unit import SystemdEtcd
from orchestrator.distros.manifest import read_member


class StaticPodEtcd(WithoutAgent):
    """The ``EtcdSetup`` for a static pod, as kubeadm installs it."""

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {"manifests": host.paths.manifests}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        host_facts = read_member(host, host_facts, facts, volume=None)
        config = host_facts.member.config
        if config is None:
            return host_facts
        # kubeadm's --initial-cluster lists only the members that existed when this one joined.
        return replace(host_facts, member=replace(host_facts.member, config=replace(config, lists_all=False)))

    def etcd_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return nothing, because etcd is a pod."""
        return ()

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        return manifest_names(facts.pods, ControlPlaneComponent.ETCD)

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        return (*host_files.member_tls_paths(facts), *facts.referenced_files)

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts kubelet, which then starts etcd's pod."""
        return common.start_units_command(service_name(host.units.kubelet))


class PodOrUnitEtcd(WithoutAgent):
    """The ``EtcdSetup`` that detects on each host whether etcd is a static pod or a unit, and delegates accordingly."""

    pod, unit = StaticPodEtcd(), SystemdEtcd()

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        return {**self.pod.fact_script_inputs(host), **self.unit.fact_script_inputs(host)}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the member to ``host_facts``, or a fault if the host has both a pod and a unit, or neither."""
        unit, files = service_name(host.units.etcd), manifest_names(host_facts.pods, ControlPlaneComponent.ETCD)
        has_manifest = files or manifest_names(host_facts.moved_pods, ControlPlaneComponent.ETCD)
        if not common.has_usable_unit(host_facts, unit) and not has_manifest:
            what = f"no file in {host.paths.manifests} runs etcd, and there is no unit {unit}"
            return replace(host_facts, faults=(*host_facts.faults, common.missing_etcd_fault(host, host_facts, what)))
        if not common.has_usable_unit(host_facts, unit):
            return self.pod.add_facts(host, host_facts, facts)
        if files:
            what = f"etcd is both a static pod, {host.paths.manifests}/{files[0]}, and the unit {unit}"
            remedy = f"move the file away, or run: systemctl disable --now {unit} && systemctl mask {unit}"
            return replace(host_facts, faults=(*host_facts.faults, common.config_fault(host, what, remedy)))
        # A manifest of etcd remains from before the move to a unit.
        moved = tuple(pod for pod in host_facts.moved_pods if pod.component is not ControlPlaneComponent.ETCD)
        return self.unit.add_facts(host, replace(host_facts, moved_pods=moved), facts)

    def etcd_units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return etcd's unit. A restore skips units that do not exist on the host."""
        return self.unit.etcd_units(host)

    def manifests_to_move(self, facts: HostFacts) -> tuple[str, ...]:
        return self.pod.manifests_to_move(facts)

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        return self.unit.config_paths(host, facts)

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts etcd's unit and kubelet, whichever of them exist.

        Starting kubelet this early is safe, because the API server's manifest is still moved away. It also saves time:
        kubelet is already up when the API server has to start.
        """
        units = (service_name(host.units.etcd), service_name(host.units.kubelet))
        return common.start_units_command(*(unit for unit in units if common.has_usable_unit(facts, unit)))
