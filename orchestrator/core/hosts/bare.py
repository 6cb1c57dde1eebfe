"""Tell a machine with only its packages from a master whose settings are merely moved away."""

from __future__ import annotations

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.replacement import is_empty
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script


def is_bare(facts: HostFacts) -> bool:
    """Return whether the host has neither a control plane nor a Node's credentials. It may still have etcd's data."""
    return is_empty(facts) and facts.kubelet.certificate is None


def stray_data_query(host: Host) -> Script:
    return Script(file="observe/stray_data.sh", values={"data": host.paths.data or ""})
