"""etcd in a kubeadm cluster, which is either a static pod or a systemd unit.

kubespray and kubekey install the unit, on the API servers' hosts or on separate hosts. kubeadm calls this "external
etcd".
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
    """The ``EtcdSetup`` that detects on each host whether etcd is a static pod or a unit, and delegates accordingly."""

    pod, unit = EtcdPod(), EtcdUnit()

    def values(self, host: Host) -> Values:
        """Return the values with which the host query looks for both the pod and the unit."""
        return {**self.pod.values(host), **self.unit.values(host)}

    def read(self, host: Host, host_facts: HostFacts, facts: Mapping[str, str]) -> HostFacts:
        """Add the member to ``host_facts``, or a fault if the host has both a pod and a unit, or neither."""
        unit, files = common.service(host.units.etcd), files_of(host_facts.pods, Part.ETCD)
        if not common.is_there(host_facts, unit) and not files:
            what = f"no file in {host.paths.manifests} runs etcd, and there is no unit {unit}"
            return replace(host_facts, faults=(*host_facts.faults, common.fault(host, what)))
        if not common.is_there(host_facts, unit):
            return self.pod.read(host, host_facts, facts)
        if files:
            what = f"etcd is both a static pod, {host.paths.manifests}/{files[0]}, and the unit {unit}"
            remedy = f"move the file away, or run: systemctl disable --now {unit} && systemctl mask {unit}"
            return replace(host_facts, faults=(*host_facts.faults, common.fault(host, what, remedy)))
        return self.unit.read(host, host_facts, facts)

    def units(self, host: Host) -> tuple[tuple[str, ...], ...]:
        """Return etcd's unit. A run skips units that do not exist on the host."""
        return self.unit.units(host)

    def manifests(self, facts: HostFacts) -> tuple[str, ...]:
        """Return the file name of etcd's manifest, if it has one."""
        return self.pod.manifests(facts)

    def files(self, host: Host, facts: HostFacts) -> tuple[str, ...]:
        """Return the paths of etcd's certificates and configuration, including those of its unit if it has one."""
        return self.unit.files(host, facts)

    def start(self, host: Host, facts: HostFacts) -> Exec:
        """Return the command that starts etcd's unit and kubelet, whichever of them exist.

        Starting kubelet early is safe while the API server's manifest is moved away, and kubelet is then ready by the
        time the API server is due.
        """
        units = (common.service(host.units.etcd), common.service(host.units.kubelet))
        return common.start(*(unit for unit in units if common.is_there(facts, unit)))
