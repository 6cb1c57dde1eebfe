"""Which distribution `init` finds on a master."""

import pytest

from orchestrator.core.hosts.discovery import discover_hosts
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.distros.recognition import detect_distribution
from orchestrator.errors import RefusedError
from tests.support.builders import altered
from tests.unit.distros import kubeadm_host, systemd_host


def test_leftover_unit_does_not_hide_kubeadm() -> None:
    leftover = systemd_host.read(installed=("kube-apiserver.service",), etcd_unit="")
    assert leftover.member.config is None
    facts = {"kublr": HostFacts("cp-2"), "kubeadm": kubeadm_host.read(), "systemd": leftover}
    assert detect_distribution(facts) == "kubeadm"


def test_data_or_keys_make_a_master_without_settings() -> None:
    bare = altered(HostFacts("cp-2"), etcd_servers=("https://127.0.0.1:2379",), own_addresses=frozenset({"10.0.0.2"}))
    facts = dict.fromkeys(("kublr", "kubeadm", "systemd"), bare)
    with pytest.raises(RefusedError, match=r"is not a master.*\n.*reinstalled.*--snapshot"):
        detect_distribution(facts)
    assert detect_distribution(facts, was_master=True) == "kubeadm"
    members = {"cp-1": ("https://10.0.0.1:2380",), "cp-2": ("https://10.0.0.2:2380",)}
    assert [host.address for host in discover_hosts(bare, "alias", members, ()).masters] == ["10.0.0.1", "alias"]
    assert [host.address for host in discover_hosts(bare, "alias", {}, ()).masters] == ["alias"]
