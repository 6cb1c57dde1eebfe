"""Guess a distribution from the traces of its installer. Each guess comes with its reason, for the operator.

Sources: the sample inventories of kubespray and kubeasz; the labels of Kublr's Nodes.
"""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core.inventory.ansible_groups import AnsibleInventory

DEFAULT_DISTRIBUTION = "kubeadm"
"""The distribution that kubespray, kubeone and most other installers build on."""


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
    return DEFAULT_DISTRIBUTION, "the file does not name one"


def guess_from_labels(labels: Iterable[str]) -> tuple[str, str]:
    """Return the likely distribution and the reason for the guess, from the names of the Nodes' labels."""
    if any(label.startswith("kublr.io/") for label in labels):
        return "kublr", "the Nodes have Kublr's labels"
    return DEFAULT_DISTRIBUTION, "the Nodes do not name one"
