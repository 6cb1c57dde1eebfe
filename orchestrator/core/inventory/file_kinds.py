"""Recognise which other tool wrote a file that lists a cluster's hosts."""

import re
from collections.abc import Mapping
from enum import StrEnum

INI_SECTION = re.compile(r"^[ \t]*\[([^:\]\s]+)(?::(\w+))?\][ \t\r]*(?:#.*)?$", re.MULTILINE)
"""Matches a section header of an Ansible INI inventory, such as `[etcd]` or `[etcd:vars]`."""
_NATIVE_HOST_KEYS = {"address", "jump", "host_key", "known_hosts", "sudo"}
"""Keys that a host has in an orchestrator inventory, but not in an Ansible inventory."""


class HostFileKind(StrEnum):
    """A kind of file in which another tool lists a cluster's hosts. The values are used in messages."""

    ANSIBLE = "an Ansible inventory"
    KUBECONFIG = "a kubeconfig"
    TERRAFORM = "Terraform's output"
    KUBLR = "a Kublr cluster specification"
    RKE = "an RKE configuration"
    K0SCTL = "a k0sctl configuration"


UNSUPPORTED_REASONS = {
    HostFileKind.RKE: "RKE runs etcd in a container of its own",
    HostFileKind.K0SCTL: "k0s starts etcd itself",
}
"""Why the orchestrator cannot restore the clusters of these tools."""


def detect_file_kind(text: str, data: object) -> HostFileKind | None:
    """Return the kind of a file, or None for an orchestrator inventory or an unknown format.

    ``data`` is the parsed content of ``text`` if the file is YAML.
    """
    if isinstance(data, Mapping) and data and all(_is_terraform_output(value) for value in data.values()):
        return HostFileKind.TERRAFORM
    if is_ansible(text, data):
        return HostFileKind.ANSIBLE
    if not isinstance(data, Mapping):
        return None
    if data.get("kind") == "Config" and "clusters" in data:
        return HostFileKind.KUBECONFIG
    if str(data.get("apiVersion")).startswith("k0sctl."):
        return HostFileKind.K0SCTL
    if data.get("kind") == "Cluster" and as_mapping(data.get("spec")).keys() & {"locations", "master"}:
        return HostFileKind.KUBLR
    nodes = data.get("nodes")
    is_rke = isinstance(nodes, list) and any(isinstance(node, Mapping) and "role" in node for node in nodes)
    return HostFileKind.RKE if is_rke else None


def _is_terraform_output(value: object) -> bool:
    return isinstance(value, Mapping) and {"type", "value"} <= value.keys()


def is_ansible(text: str, data: object) -> bool:
    """Return whether a file is an Ansible inventory. ``data`` is the parsed content of ``text`` if the file is YAML."""
    if not isinstance(data, Mapping):
        return INI_SECTION.search(text) is not None and not re.search(r"^(format|cluster|masters):", text, re.MULTILINE)
    if any(key in data and not isinstance(data[key], Mapping) for key in ("format", "cluster", "distribution")):
        return False
    if "all" in data or "_meta" in data:
        return True
    if (
        "defaults" in data
        or "policies" in data
        or any(_is_native_group(data.get(key)) for key in ("masters", "workers"))
    ):
        return False
    return any(as_mapping(group).keys() & {"hosts", "children"} for group in data.values())


def is_dynamic_inventory(text: str, data: object) -> bool:
    """Return whether a file is a script or a plugin's settings, from which only Ansible can get the hosts."""
    return text.startswith("#!/") or isinstance(as_mapping(data).get("plugin"), str)


def _is_native_group(group: object) -> bool:
    """Return whether a group uses syntax of an orchestrator inventory that Ansible would reject or misread."""
    hosts = as_mapping(group).get("hosts")
    if isinstance(group, list) or isinstance(hosts, list) or "settings" in as_mapping(group):
        return True
    return any(
        isinstance(host, str) or as_mapping(host).keys() & _NATIVE_HOST_KEYS for host in as_mapping(hosts).values()
    )


def as_mapping(value: object) -> Mapping[str, object]:
    return value if isinstance(value, Mapping) else {}
