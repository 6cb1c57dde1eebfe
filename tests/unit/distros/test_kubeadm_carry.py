"""A master that joins gets its peers' settings, or a check says why not."""

import json
from dataclasses import replace

import pytest

from orchestrator.core.checks import blockers
from orchestrator.core.checks.join.new_master import check_new_master, expected_settings
from orchestrator.core.checks.join.settings import check_can_join, check_kept_settings
from orchestrator.core.hosts.encryption import EncryptionRule
from orchestrator.core.hosts.flags import extract_flags
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, MachineFacts
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster, KubeadmMachine, Replacement, runtime_socket
from orchestrator.core.hosts.join.node_marks import NodeMarks, Taint, inherited_marks
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.plans.join.new_master import plan_new_master
from orchestrator.core.settings.peers import evaluate_new_master
from orchestrator.distros.join.kubeadm_carry import carry_settings
from orchestrator.distros.join.kubeadm_facts import read_cluster
from tests.support import builders
from tests.support.builders import RUN, altered
from tests.unit.distros.kubeadm_host import manifest, read

MEMBERS = {f"cp-{number}": (f"https://10.0.0.{number}:2380",) for number in (1, 2)}
HOST = Host(name="cp-13", role=Role.MASTER, address="192.0.2.1", node="cp-13")
QUOTA = "--quota-backend-bytes=8589934592"


def master(number, api="", etcd="", kubelet=""):
    """Return a master with more flags, in which `#` stands for its number."""
    name = f"cp-{number}"
    address = f"10.0.0.{number}"

    def words(flags):
        return flags.replace("#", str(number)).split()

    container = {"name": "api", "image": "api:v1.34.3", "command": words(f"kube-apiserver {api}")}
    pod = {"kind": "Pod", "metadata": {"namespace": "kube-system"}, "spec": {"containers": [container]}}
    command = "".join(f"    - {word}\n" for word in words(f"etcd {etcd}"))
    member = manifest(ADDRESS=address, HOST=name, INITIAL_CLUSTER=f"{name}=https://{address}:2380")
    facts = read({"kube-apiserver.yaml": json.dumps(pod), "etcd.yaml": member.replace("    - etcd\n", command)})
    live = LiveMember(facts.member.version, "c1", MEMBERS, 5, has_quorum=True)
    facts = replace(facts, host=name, kubelet=Kubelet(version="1.34.3", flags=extract_flags(words(kubelet))))
    return altered(facts, live=live, own_addresses=frozenset({address, f"fd00::{number}", "10.96.0.10"}))


def replacement(sponsor, minor=34, **machine):
    facts = HostFacts(HOST.name, MachineFacts(own_addresses=frozenset({"10.0.0.100", "10.0.0.13", "fd00::13"})))
    cluster = KubeadmCluster(minor, "cp:6443", rendered=master(1).pods)
    routes = {"10.0.0.1": "10.0.0.13", "fd00::1": "fd00::13"}
    return Replacement(HOST, facts, KubeadmMachine(**machine), sponsor, KubeadmMachine(), cluster, routes=routes)


def join(*masters, **options):
    peers = {facts.host: facts for facts in masters}
    new = replacement(masters[0], **options)
    new_master = plan_new_master(new, RUN, ignores_objections=False)
    carried = carry_settings(new_master, peers)
    expected = expected_settings(new, carried.pods, carried.kubelet_flags)
    return new_master, carried, list(check_new_master(new, expected, peers, builders.inventory()))


def blocker_names(findings):
    return [finding.name for finding in blockers(findings)]


@pytest.mark.parametrize("numbers", [(1,), (1, 2)])
@pytest.mark.parametrize(
    ("component", "flags"),
    [
        ("api", "--service-account-issuer=https://10.0.0.1:6443 --service-account-issuer=https://a"),
        ("api", "--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379"),
        ("api", "--etcd-servers=https://10.0.0.#:2379 --bind-address 10.0.0.#"),
        ("api", "--audit-log-path=/logs/cp-1/audit"),
        ("etcd", QUOTA),
        ("kubelet", "--node-ip=10.0.0.#,fd00::# --cluster-dns=10.96.0.10"),
    ],
)
def test_flags_are_carried_with_the_machines_own_addresses(numbers, component, flags):
    _, carried, findings = join(*(master(number, **{component: flags}) for number in numbers))
    wanted = master(13, **{component: flags})
    assert blocker_names(findings) == []
    assert carried.kubelet_flags == wanted.kubelet.flags
    for pod, model in zip(carried.pods, wanted.pods, strict=True):
        assert {name for name, _ in set(pod.flags) ^ set(model.flags)} <= {"initial-cluster"}


def test_the_member_lists_the_whole_cluster():
    _, carried, _ = join(master(1))
    listed = "cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380,cp-13=https://10.0.0.13:2380"
    assert f'"--initial-cluster={listed}"'.encode() in carried.files


def test_the_plan_shows_what_is_carried_but_no_secret():
    new_master, carried, findings = join(master(1, "--client-secret=hunter2", QUOTA, "--token=hunter2"))
    assert carried.files.count(b"hunter2") == 2
    assert "hunter2" not in f"{new_master} {carried} {findings}"
    assert QUOTA in str(findings)


@pytest.mark.parametrize(("minor", "arguments"), [(30, '{"v": "2"}'), (31, '[{"name": "v", "value": "2"}]')])
def test_kubelets_flags_have_kubeadms_format_and_not_the_sponsors_identity(minor, arguments):
    _, carried, _ = join(master(1, kubelet="--v=2 --provider-id=i-1 --hostname-override=cp-1 --config=/c"), minor=minor)
    assert f'"kubeletExtraArgs": {arguments}'.encode() in carried.files


@pytest.mark.parametrize(
    ("edits", "machine", "expected"),
    [
        ([{"etcd": QUOTA}, {}], {}, ["settings-differ"]),
        ([{}, {"kubelet": "--max-pods=9"}], {}, ["settings-differ"]),
        ([{}, {"kubelet": "--pod-infra-container-image=pause:3"}], {}, []),
        ([{}], {"kubelet_flags": (("max-pods", "9"),)}, ["kubeadm-config"]),
        ([{"kubelet": "--max-pods=9"}], {"kubelet_flags": (("max-pods", "9"),)}, []),
        ([{"kubelet": "--cgroup-root=/a"}, {"kubelet": "--cgroup-root=/b"}], {}, []),
        ([{}], {"has_swap": True}, ["kubeadm-preflight"]),
        ([{"kubelet": "--fail-swap-on=false"}], {"has_swap": True}, []),
    ],
)
def test_blockers(edits, machine, expected):
    *_, findings = join(*(master(number, **edit) for number, edit in enumerate(edits, 1)), **machine)
    assert blocker_names(findings) == expected


@pytest.mark.parametrize(
    ("flag", "blocker"),
    [("encryption-provider-config", "encryption-differs"), ("audit-policy-file", "settings-differ")],
)
def test_a_file_with_other_content_blocks(flag, blocker):
    sponsor = master(1, f"--{flag}=/file")
    sponsor = replace(sponsor, needs=replace(sponsor.needs, hashes={"/file": "a"}))
    *_, findings = join(sponsor, paths={"/file": "b"})
    assert blocker_names(findings) == [blocker]


def test_verification_needs_equal_settings():
    sponsor = master(1, etcd=QUOTA)
    new_master, *_ = join(sponsor)
    assert evaluate_new_master(new_master, {"cp-1": sponsor, "cp-13": master(13, etcd=QUOTA)})[0]
    assert not evaluate_new_master(new_master, {"cp-1": sponsor, "cp-13": master(13)})[0]
    assert not evaluate_new_master(new_master, {"cp-1": sponsor})[0]


def test_the_inventory_overrules_the_route():
    new = replacement(master(1))
    assert new.address == "10.0.0.13"
    assert replace(new, host=HOST.model_copy(update={"advertise_address": "10.0.0.100"})).address == "10.0.0.100"


@pytest.mark.parametrize(
    ("minor", "flags", "socket"),
    [(23, (), "dockershim"), (23, (("container-runtime", "remote"),), "cri-dockerd"), (27, (), "cri-dockerd")],
)
def test_dockers_socket(minor, flags, socket):
    machine = MachineFacts(runtimes={"docker.service": "active"})
    facts = HostFacts("cp-1", machine, Kubelet(running_on=("docker",), flags=flags))
    assert runtime_socket(facts, facts, minor).endswith(f"/{socket}.sock")


def test_a_node_inherits_the_old_ones_marks_or_else_the_shared_ones():
    taints = [{"key": key, "effect": "NoSchedule"} for key in ("mine", "node.kubernetes.io/unreachable")]
    labels = {"all": "", "rack": "1", "kubernetes.io/hostname": "a"}
    listing = f'a\t{json.dumps(labels)}\t{json.dumps(taints)}\nb\t{{"all": "", "rack": "2"}}\t'
    nodes = read_cluster({"configuration": "kubernetesVersion: v1.34.3", "master_nodes": listing}, 6443).master_nodes
    assert inherited_marks(nodes, ["a"]) == NodeMarks({"all": "", "rack": "1"}, (Taint("mine", "", "NoSchedule"),))
    assert inherited_marks(nodes, []) == NodeMarks({"all": ""})


@pytest.mark.parametrize(
    ("key", "value", "stays"),
    [
        ("topology.ebs.csi.aws.com/zone", "a", False),
        ("topology.topolvm.io/node", "x", False),
        ("nodes.csi-baremetal.dell.com/uuid", "7f", False),
        ("listed.example.com/pool", "a", False),
        ("example.com/machine", "cp-1.example.com", False),
        ("example.com/cp-1", "", False),
        ("example.com/ip", "10.0.0.1", False),
        ("feature.node.kubernetes.io/cpu-cpuid.AVX", "true", False),
        ("topology.kubernetes.io/zone", "a", True),
        ("example.com/pool", "cp-10", True),
    ],
)
def test_labels_of_the_old_machine_are_left_out(key, value, stays):
    marks = inherited_marks({"cp-1": NodeMarks({key: value})}, ["cp-1"], "cp-4", ["listed.example.com/pool"])
    assert (key in marks.labels) == stays
    assert (key in marks.left_out) != stays


def test_cloud_sets_the_zone_itself():
    labels = {"topology.kubernetes.io/zone": "a", "node.kubernetes.io/instance-type": "large"}
    assert inherited_marks({"cp-1": NodeMarks(labels)}, ["cp-1"]).labels == {}


def test_a_configured_master_must_fit_its_peers():
    own = master(2)
    peer = master(1)
    newer = altered(peer, live=replace(peer.member.live, version="3.7.0"))
    assert blocker_names(check_can_join(own, [peer, newer])) == []
    assert blocker_names(check_can_join(own, [newer])) == ["refused-version"]
    assert blocker_names(check_can_join(own, [altered(peer, database_bytes=3 << 30)])) == ["quota"]
    assert blocker_names(check_can_join(own, [peer, master(3, etcd=QUOTA)])) == ["quota-smaller"]
    assert list(check_kept_settings(own, [peer])) == []
    assert [finding.name for finding in check_kept_settings(own, [master(1, "--v=2")])] == ["settings-differ"]


@pytest.mark.parametrize("resource", ["secrets", "deployments.apps", "events", "*.*"])
def test_a_configured_master_needs_its_peers_keys(resource):
    def with_keys(*names):
        facts = master(1)
        rule = EncryptionRule((resource,), dict.fromkeys(names, ()))
        return altered(facts, trust=replace(facts.member.trust, encryption=(rule,)))

    peer = with_keys("aescbc new", "aescbc old")
    assert blocker_names(check_can_join(peer, [peer])) == []
    assert blocker_names(check_can_join(with_keys("aescbc old"), [peer])) == ["encryption-key"]
