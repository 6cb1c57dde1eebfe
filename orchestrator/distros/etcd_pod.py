"""etcd as a static pod of an ordinary kubelet.

Source: kubeadm's manifest (cmd/kubeadm/app/phases/etcd/local.go); Kubernetes documentation, "Operating etcd clusters
for Kubernetes".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.static_pods import Part, files_of
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.header import Values
from orchestrator.distros import common, host_files
from orchestrator.distros.manifest import read_member
from orchestrator.distros.without_agent import WithoutAgent


class EtcdPod(WithoutAgent):
    """Implements ``distros.pair.EtcdPart``."""

    def values(self, host: Host) -> Values:
        return {"manifests": host.paths.manifests}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        view = read_member(host, view, facts, volume=None)
        config = view.member.config
        if config is None:
            return view
        # kubeadm lists only members that existed when this one joined
        return replace(view, member=replace(view.member, config=replace(config, lists_all=False)))

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return ()

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return files_of(view.pods, Part.ETCD)

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        return (*host_files.of_member(view), *view.named)

    def start(self, host: Host, view: HostFacts) -> Exec:
        return common.start(common.service(host.units.kubelet))
