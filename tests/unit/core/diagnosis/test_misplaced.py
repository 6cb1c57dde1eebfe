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


@pytest.mark.parametrize(("quorum", "further_hosts"), [(False, 2), (True, 0)])
def test_serving_members_are_stopped_one_at_a_time(quorum, further_hosts):
    cluster = {name: altered(facts, open_member="/old/member") for name, facts in masters(3, quorum=quorum).items()}
    step = decision(cluster).next_step
    assert len(step.commands) == 1
    assert len(step.then) == further_hosts


@pytest.mark.parametrize(("open_data", "spare"), [("/old", "etcd.yaml"), ("/new", "etcd.bak"), ("", "etcd.bak")])
def test_current_manifest_is_the_one_whose_database_is_open(open_data, spare):
    files = {"etcd.yaml": kubeadm_host.manifest(DATA="/new"), "etcd.bak": kubeadm_host.manifest(DATA="/old")}
    found = kubeadm_host.read(files, open_data=open_data)
    assert [pod.file for pod in found.spare_pods] == [spare]
    assert etcd_of(found).data == (open_data or "/new")
    (twice,) = blockers(found.faults)
    assert not twice.can_override
    assert "mv" not in twice.remedy


def test_other_pods_return_only_if_they_were_moved_too():
    pod = "/root/{0}.yaml\nkind: Pod\nmetadata: {{name: {0}}}\nspec: {{containers: []}}"
    others = {"moved_pod_2": pod.format("vip"), "moved_pod_3": pod.format("test"), "moved_along": "/root/vip.yaml"}
    found = KUBEADM.read_host(kubeadm_host.host(), MOVED | others, 0.0)
    assert [pod.name for pod in found.moved_pods] == ["etcd", "vip"]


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
