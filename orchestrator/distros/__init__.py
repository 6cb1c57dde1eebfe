"""The supported distributions, by their name in the inventory.

Each distribution combines one way of running etcd with one way of running the control plane.
"""

from types import MappingProxyType

from orchestrator.core.hosts.distro import Distro
from orchestrator.distros.control_kublr import ControlKublr
from orchestrator.distros.control_pods import ControlPods
from orchestrator.distros.control_units import ControlUnits
from orchestrator.distros.etcd_either import EtcdEither
from orchestrator.distros.etcd_kublr import EtcdKublr
from orchestrator.distros.etcd_unit import EtcdUnit
from orchestrator.distros.pair import Pair

KUBLR = Pair(
    EtcdKublr(),
    ControlKublr(),
    new_master="let Kublr set up the machine first",
    default_units=MappingProxyType({"kubelet": "kublr-kubelet", "runtime": "docker"}),
    restart_ends_pods=True,
)
KUBEADM = Pair(
    EtcdEither(),
    ControlPods(),
    renewal=("kubeadm", "certs", "renew", "all"),
    new_master="a new machine joins by kubeadm. Delete its old Node; then run this on {other} as root, and the command "
    'that it prints on {new}: kubeadm token create --print-join-command --certificate-key "$(kubeadm init phase '
    'upload-certs --upload-certs | tail -n 1)"',
)
SYSTEMD = Pair(
    EtcdUnit(),
    ControlUnits(),
    new_master="install etcd there first, with its unit, its certificates and an `initial-cluster` that lists it",
)
DISTROS: dict[str, Distro] = {"kublr": KUBLR, "kubeadm": KUBEADM, "systemd": SYSTEMD}
