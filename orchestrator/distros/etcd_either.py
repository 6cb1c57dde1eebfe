"""etcd as kubeadm's clusters have it: a static pod, or a unit of systemd beside the static pods of the API servers.

kubespray and kubekey install the unit, on the masters or on hosts of their own; kubeadm calls it an external etcd.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.static_pods import Part, files_of
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Exec
from orchestrator.core.model.header import Values
from orchestrator.distros import common
from orchestrator.distros.etcd_pod import EtcdPod
from orchestrator.distros.etcd_unit import EtcdUnit
from orchestrator.distros.without_agent import WithoutAgent


class EtcdEither(WithoutAgent):
    """Implements ``distros.pair.EtcdPart``: what each host has decides."""

    pod, unit = EtcdPod(), EtcdUnit()

    def values(self, host: Host) -> Values:
        return {**self.pod.values(host), **self.unit.values(host)}

    def read(self, host: Host, view: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        unit, files = common.service(host.units.etcd), files_of(view.pods, Part.ETCD)
        if not common.is_there(view, unit) and not files:
            what = f"no file in {host.paths.manifests} runs etcd, and there is no unit {unit}"
            return replace(view, faults=(*view.faults, common.fault(host, what)))
        if not common.is_there(view, unit):
            return self.pod.read(host, view, facts)
        if files:
            what = f"etcd is both a static pod, {host.paths.manifests}/{files[0]}, and the unit {unit}"
            remedy = f"move the file away, or run: systemctl disable --now {unit} && systemctl mask {unit}"
            return replace(view, faults=(*view.faults, common.fault(host, what, remedy)))
        return self.unit.read(host, view, facts)

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        return self.unit.units(host)  # a run leaves out units that do not exist

    def manifests(self, view: HostFacts) -> tuple[str, ...]:
        return self.pod.manifests(view)

    def files(self, host: Host, view: HostFacts) -> tuple[str, ...]:
        return self.unit.files(host, view)  # certificates, and what a unit names if there is one

    def start(self, host: Host, view: HostFacts) -> Exec:
        """Start kubelet too, if there is one: without the API server's manifest it has booted before it is needed."""
        units = (common.service(host.units.etcd), common.service(host.units.kubelet))
        return common.start(*(unit for unit in units if common.is_there(view, unit)))
