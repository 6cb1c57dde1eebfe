"""Build the host facts of a kubeadm master."""

from pathlib import Path

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import KUBEADM
from tests.unit.distros.pods import part, pod_facts

MANIFEST = Path(__file__).with_name("kubeadm_etcd.yaml")


RUNNING = "Id=kubelet.service\nLoadState=loaded\nActiveState=active\n"


def manifest(**overrides: str) -> str:
    values = {"ADDRESS": "10.30.0.12", "HOST": "cp-2", "STATE": "existing", "DATA": "/var/lib/etcd"} | overrides
    values.setdefault("INITIAL_CLUSTER", "cp-1=https://10.30.0.11:2380,cp-2=https://10.30.0.12:2380")
    text = MANIFEST.read_text()
    for name, value in values.items():
        text = text.replace(f"@{name}@", value)
    return text


def host() -> Host:
    return Host(name="cp-2", role=Role.MASTER, address="10.30.0.12", node="cp-2")


CONTROL_PLANE_MANIFESTS = {
    f"{name}.yaml": part(name) for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
}


def read(files: dict[str, str] | None = None, units: str = RUNNING, **extra_facts: str) -> HostFacts:
    """Return the facts of a master with kubeadm's manifests. ``files`` replaces or adds manifests."""
    facts = pod_facts({"etcd.yaml": manifest()} | CONTROL_PLANE_MANIFESTS | (files or {}))
    return KUBEADM.read_host(host(), facts | {"units": units} | extra_facts, 0.0)
