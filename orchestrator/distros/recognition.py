"""Detect which distribution a master runs, or guess it from the traces of its installer.

Each guess comes with its reason, for the operator. Sources: the sample inventories of kubespray and kubeasz; the labels
of Kublr's Nodes.
"""

from collections.abc import Iterable, Mapping

from orchestrator.core.hosts.bare import unsupported_manager
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, manifest_names
from orchestrator.core.hosts.network import is_loopback, url_host
from orchestrator.core.inventory.ansible_groups import AnsibleInventory
from orchestrator.distros.control_kublr import AGENT_CONFIG_DIR
from orchestrator.errors import RefusedError


def detect_distribution(facts_by_distro: Mapping[str, HostFacts], *, was_master: bool = False) -> str:
    """Return the name of a master's distribution, such as `kubeadm`.

    ``facts_by_distro`` maps each distribution's name to the facts that its parser read from this master.
    ``was_master`` says that a member's data, its keys or a snapshot make it a master even without etcd's settings.

    Raises RefusedError if the host has no etcd member. The message says where etcd runs, if the host's API server
    reveals that.
    """
    kublr, kubeadm = facts_by_distro["kublr"], facts_by_distro["kubeadm"]
    if kublr.member.config and _has_unit(kublr, "kublr.service"):
        return "kublr"
    if kubeadm.member.config is None:
        if manager := unsupported_manager(kubeadm):
            raise RefusedError(f"{kubeadm.host}: {'; '.join(manager)}")
        if not was_master or _other_etcd_hosts(kubeadm):
            raise RefusedError(_no_member_message(kubeadm))
        if _has_unit(facts_by_distro["systemd"], "kube-apiserver.service"):
            return "systemd"
        return "kublr" if _has_unit(kublr, "kublr.service") else "kubeadm"
    return "systemd" if _runs_as_units(facts_by_distro["systemd"], kubeadm) else "kubeadm"


def _runs_as_units(systemd: HostFacts, kubeadm: HostFacts) -> bool:
    """Return whether units run etcd and the API server. A stopped unit beside a static pod is only a leftover."""
    unit = "kube-apiserver.service"
    if systemd.member.config is None or not _has_unit(systemd, unit):
        return False
    return systemd.machine.units[unit] == "active" or not manifest_names(kubeadm.pods, ControlPlaneComponent.API_SERVER)


def describe_etcd_setup(distribution: str, facts: HostFacts) -> str:
    """Describe what starts etcd on this master, or return an empty string if the distribution already implies it."""
    if distribution != "kubeadm":
        return ""
    pods = (*facts.pods, *facts.moved_pods)
    if manifest_names(pods, ControlPlaneComponent.ETCD):
        return "a static pod"
    return "a systemd unit" if facts.member.config else ""


def _has_unit(facts: HostFacts, unit: str) -> bool:
    return facts.machine.units.get(unit, "not-found") != "not-found"


def _other_etcd_hosts(facts: HostFacts) -> list[str]:
    """Return the hosts whose etcd the API server uses, unless its own host is among them."""
    hosts = {url_host(url) for url in facts.api.etcd_servers}
    is_local = any(map(is_loopback, hosts)) or hosts & {"localhost", *facts.machine.own_addresses}
    return [] if is_local else sorted(hosts)


def _no_member_message(facts: HostFacts) -> str:
    if elsewhere := ", ".join(_other_etcd_hosts(facts)):
        return f"{facts.host} has no etcd member: its API server uses the etcd on {elsewhere}; use one of these hosts"
    reason = "; ".join(fault.what for fault in facts.faults) or "no etcd was found"
    return (
        f"{facts.host} is not a master: {reason}; use a host with an etcd member\n"
        "  if all masters were reinstalled, repeat this command with --snapshot and your backup, which lists the hosts"
    )


DEFAULT_DISTRIBUTION = "kubeadm"
"""The distribution that kubespray, kubeone and most other installers build on."""


def distribution_of_files(paths: Iterable[str]) -> str:
    """Return the distribution whose control plane has these configuration files."""
    for path in paths:
        if path.startswith(f"{AGENT_CONFIG_DIR}/"):
            return "kublr"
        if path.endswith("/kube-apiserver.service"):
            return "systemd"
    return DEFAULT_DISTRIBUTION


def guess_from_ansible(inventory: AnsibleInventory) -> tuple[str, str]:
    """Return the likely distribution and the reason for the guess, from an Ansible inventory's groups and variables."""
    layers = [
        *inventory.hosts.values(),
        *(group.variables | group.file_variables for group in inventory.groups.values()),
    ]
    if "ex_lb" in inventory.groups or any("k8s_nodename" in layer or "CLUSTER_NETWORK" in layer for layer in layers):
        return "systemd", "the file looks like kubeasz's"
    if inventory.groups.keys() & {"kube_control_plane", "kube-master", "k8s_cluster", "k8s-cluster"}:
        return DEFAULT_DISTRIBUTION, "the file looks like kubespray's"
    return DEFAULT_DISTRIBUTION, "the file does not indicate one"


def guess_from_labels(labels: Iterable[str]) -> tuple[str, str]:
    """Return the likely distribution and the reason for the guess, from the names of the Nodes' labels."""
    if any(label.startswith("kublr.io/") for label in labels):
        return "kublr", "the Nodes have Kublr's labels"
    return DEFAULT_DISTRIBUTION, "the Nodes do not indicate one"
