"""Which distribution `init` finds on a master."""

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.distros.recognition import detect_distribution
from tests.unit.distros import kubeadm_host, systemd_host


def test_leftover_unit_does_not_hide_kubeadm() -> None:
    leftover = systemd_host.read(installed=("kube-apiserver.service",), etcd_unit="")
    assert leftover.member.config is None
    facts = {"kublr": HostFacts("cp-2"), "kubeadm": kubeadm_host.read(), "systemd": leftover}
    assert detect_distribution(facts) == "kubeadm"
