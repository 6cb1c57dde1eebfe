"""etcd as a static pod of an ordinary kubelet.

Source: kubeadm's manifest (cmd/kubeadm/app/phases/etcd/local.go); Kubernetes documentation, "Operating etcd clusters
for Kubernetes".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.static_pods import ControlPlaneComponent, manifest_names
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_member
from orchestrator.distros.without_agent import WithoutAgent


class StaticPodEtcd(WithoutAgent):
    """The ``EtcdSetup`` for a static pod, as kubeadm installs it."""

    def fact_script_inputs(self, host: Host) -> ScriptValues:
        """Return the manifest directory, in which `observe/host.sh` looks for etcd's static pod."""
        return {"manifests": host.paths.manifests}

    def add_facts(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the member from etcd's manifest to ``host_facts``, or a fault if the manifest cannot be read."""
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
        """Return the file name of etcd's manifest."""
        return manifest_names(facts.pods, ControlPlaneComponent.ETCD)

    def config_paths(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of the member's certificates, keys and configuration files."""
        return (*host_files.member_tls_paths(facts), *facts.referenced_files)

    def start_etcd(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts kubelet, which then starts etcd's pod."""
        return common.start_units_command(common.service_name(host.units.kubelet))
