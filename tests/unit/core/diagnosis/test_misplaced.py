"""The advice for an unfinished manual restore. `tests/e2e/manual_restores` runs it."""

import pytest

from orchestrator.core.checks import blockers
from orchestrator.distros import KUBEADM
from tests.support.builders import altered, etcd_of, masters
from tests.unit.core.diagnosis.outages import decision, diagnosis
from tests.unit.distros import kubeadm_host

MOVED = {"moved_pod_1": f"/root/etcd.yaml.bak\n{kubeadm_host.manifest()}", "units": kubeadm_host.RUNNING}


def test_manifests_return_only_after_kubelet_has_stopped():
    found = KUBEADM.read_host(kubeadm_host.host(), MOVED, 0.0)
    assert found.member.config.data == "/var/lib/etcd"
    master = altered(masters(1)["master-1"], moved_pods=found.moved_pods, units={})
    *_, stop, _, move = decision({"master-1": master}).verdict.cause.commands
    assert stop == "systemctl stop kublr-kubelet.service"
    assert move == "mv -n /root/etcd.yaml.bak /etc/kubernetes/manifests/etcd.yaml"


@pytest.mark.parametrize(("quorum", "labels"), [(False, ["also on master-2", "also on master-3"]), (True, [])])
def test_only_stopped_members_are_repaired_together(quorum, labels):
    moved = KUBEADM.read_host(kubeadm_host.host(), MOVED, 0.0).moved_pods
    cluster = {name: altered(facts, moved_pods=moved) for name, facts in masters(3, quorum=quorum).items()}
    assert [label for label, _ in decision(cluster).choices] == labels


@pytest.mark.parametrize("in_place", [kubeadm_host.manifest(), "{"], ids=["valid", "invalid"])
def test_copy_of_a_manifest_that_is_in_place_was_not_moved(in_place):
    assert kubeadm_host.read({"etcd.yaml": in_place}, **MOVED).moved_pods == ()


def test_open_directory_is_the_current_data():
    master = altered(masters(1, quorum=True)["master-1"], is_unused=True, open_member="/old/member")
    text, command, findings = diagnosis({"master-1": master})
    assert "etcd's current data is in /old/member" in text
    assert f"mv -T /old/member {etcd_of(master).member_path}" in command
    assert [finding.can_override for finding in blockers(findings) if finding.name == "data-unused"] == [False]


def test_data_directory_outside_the_mount_is_read_from_the_volume():
    text = kubeadm_host.manifest(DATA="/new").replace("--data-dir=/var/lib/etcd", "--data-dir=/inside")
    found = kubeadm_host.read({"etcd.yaml": text})
    assert (etcd_of(found).data, etcd_of(found).wrong_mount) == ("/new", ("/var/lib/etcd", "/inside"))
    assert blockers(found.faults)
