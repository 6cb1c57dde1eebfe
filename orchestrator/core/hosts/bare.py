"""Classify a machine: bare, without a control plane, or able to sponsor a `join` (serve as its model)."""

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.call import Script
from orchestrator.core.text import join_names


def is_bare(facts: HostFacts) -> bool:
    """Return whether the host has neither a control plane nor a Node's credentials. It may still have etcd's data."""
    return is_empty(facts) and facts.kubelet.certificate is None


def stray_data_query(host: Host) -> Script:
    return Script(file="observe/stray_data.sh", values={"data": host.paths.data or ""})


def is_empty(facts: HostFacts) -> bool:
    """Return whether no part of a control plane is configured on the host."""
    return facts.member.config is None and not any(pod.component for pod in facts.pods)


def unsupported_manager(facts: HostFacts) -> tuple[str, str] | None:
    """Return the problem and its remedy if a manager, such as that of kOps, starts etcd and chooses its settings."""
    paths = [pod.path for pod in facts.pods if "etcd-manager" in f"{pod.name} {pod.image}"]
    if not paths:
        return None
    what = f"etcd-manager starts etcd ({join_names(paths)}), as in kOps, and that is not supported"
    return what, "use etcd-manager's own backups, with etcd-manager-ctl"


def can_sponsor(facts: HostFacts) -> bool:
    """Return whether the host is a healthy master that kubeadm has set up together with its etcd."""
    components = {pod.component for pod in facts.pods}
    is_stacked = {ControlPlaneComponent.ETCD, ControlPlaneComponent.API_SERVER} <= components
    return is_stacked and facts.member.has_quorum and "kubeadm" in facts.renewal
