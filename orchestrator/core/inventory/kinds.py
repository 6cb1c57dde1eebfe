"""Recognise which tool a file with a cluster's hosts belongs to."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum

SECTION = re.compile(r"^[ \t]*\[([^:\]\s]+)(?::(\w+))?\][ \t\r]*(?:#.*)?$", re.MULTILINE)
_OUR_KEYS = {"address", "jump", "host_key", "known_hosts", "sudo"}


class Kind(StrEnum):
    """Files that name a cluster's hosts, in words."""

    ANSIBLE = "an inventory of Ansible"
    KUBECONFIG = "a kubeconfig"
    TERRAFORM = "Terraform's output"
    RKE = "a configuration of RKE"
    K0SCTL = "a configuration of k0sctl"


UNSUPPORTED = {
    Kind.RKE: "RKE runs etcd in a container of its own",
    Kind.K0SCTL: "k0s starts etcd itself",
}
"""Why this program cannot restore the clusters of these tools yet."""


def kind_of(text: str, data: object) -> Kind | None:
    """Recognise a file; ``data`` is its content if it is YAML. None for our own inventories, and for all others."""
    if isinstance(data, Mapping) and data and all(_is_output(it) for it in data.values()):
        return Kind.TERRAFORM
    if is_ansible(text, data):
        return Kind.ANSIBLE
    if not isinstance(data, Mapping):
        return None
    if data.get("kind") == "Config" and "clusters" in data:
        return Kind.KUBECONFIG
    if str(data.get("apiVersion")).startswith("k0sctl."):
        return Kind.K0SCTL
    nodes = data.get("nodes")
    is_rke = isinstance(nodes, list) and any(isinstance(node, Mapping) and "role" in node for node in nodes)
    return Kind.RKE if is_rke else None


def _is_output(value: object) -> bool:
    return isinstance(value, Mapping) and {"type", "value"} <= value.keys()


def is_ansible(text: str, data: object) -> bool:
    """Return whether a file is an Ansible inventory; ``data`` is its content if it is YAML."""
    if not isinstance(data, Mapping):
        return SECTION.search(text) is not None and not re.search(r"^(format|cluster|masters):", text, re.MULTILINE)
    if any(key in data and not isinstance(data[key], Mapping) for key in ("format", "cluster", "distribution")):
        return False
    if "all" in data or "_meta" in data:
        return True
    if "defaults" in data or "policies" in data or any(_is_our_group(data.get(key)) for key in ("masters", "workers")):
        return False
    return any(as_mapping(group).keys() & {"hosts", "children"} for group in data.values())


def _is_our_group(group: object) -> bool:
    """Return whether a group has something that Ansible would refuse, or would not take as an address."""
    hosts = as_mapping(group).get("hosts")
    if isinstance(group, list) or isinstance(hosts, list) or "settings" in as_mapping(group):
        return True
    return any(isinstance(host, str) or as_mapping(host).keys() & _OUR_KEYS for host in as_mapping(hosts).values())


def as_mapping(value: object) -> Mapping[str, object]:
    """Return a mapping unchanged, and an empty one for any other value."""
    return value if isinstance(value, Mapping) else {}
