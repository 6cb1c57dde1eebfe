"""The supported distributions, by their name in the inventory.

Each distribution combines one way of running etcd with one way of running the control plane.
"""

from orchestrator.core.hosts.distro import Distro
from orchestrator.distros.control_kublr import KublrControlPlane
from orchestrator.distros.control_pods import StaticPodControlPlane
from orchestrator.distros.control_units import SystemdControlPlane
from orchestrator.distros.etcd_kublr import KublrEtcd
from orchestrator.distros.etcd_pod import PodOrUnitEtcd
from orchestrator.distros.etcd_unit import SystemdEtcd

KUBLR = Distro(
    KublrEtcd(),
    KublrControlPlane(),
    new_master_instructions="let Kublr set up the machine first",
    default_units=frozendict({"kubelet": "kublr-kubelet", "runtime": "docker"}),
    restart_ends_pods=True,
    other_machines_instructions=(
        "Kublr's agent sets up its own machines: let Kublr create the masters from the cluster's specification first, "
        "with the workers cut off from them, then restore without --with-secrets, but with "
        "--override other-cluster --override quorum-healthy"
    ),
    settings_instructions=(
        "Kublr's agent writes the manifests: give the masters the agent and the cluster specification of the "
        "snapshot's time first"
    ),
)
KUBEADM = Distro(
    PodOrUnitEtcd(),
    StaticPodControlPlane(),
    renewal=("kubeadm", "certs", "renew", "all"),
    new_master_instructions="let the installer that has set up {other} add {new}",
)
SYSTEMD = Distro(
    SystemdEtcd(),
    SystemdControlPlane(),
    new_master_instructions=(
        "install etcd there first, with its unit, its certificates and an `initial-cluster` that lists it"
    ),
    settings_instructions="the units run installed binaries: install the snapshot's versions and flags first",
)
DISTROS = {"kublr": KUBLR, "kubeadm": KUBEADM, "systemd": SYSTEMD}
