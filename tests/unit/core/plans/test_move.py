"""`--with-secrets` on other machines: who replaces whom, which files they get, and what blocks it."""

import random
import re
from dataclasses import replace

import pytest

from orchestrator.core.checks.rebuild.move import (
    check_endpoint,
    check_interfaces,
    check_old_cluster_gone,
    check_successors,
)
from orchestrator.core.hosts.join.kubeadm import KubeadmMachine
from orchestrator.core.hosts.rebuild.lost_cluster import EndpointView
from orchestrator.core.model.rebuild import Move
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.successors import changes_nothing, choose_successors
from orchestrator.distros.rebuild.kubeadm_archive import adapt_files, read_lost_master
from orchestrator.frozen import canonical_json
from tests.support.builders import inventory
from tests.support.lost_masters import (
    KUBE_VIP,
    PKI,
    ROLE,
    archive,
    empty_machines,
    lost_cluster,
    with_kube_vip,
    with_texts,
)

INVENTORY = inventory()
LOST = lost_cluster(archive())
SAME = empty_machines({f"old-{number}": f"10.0.0.{number}" for number in (1, 2, 3)})
OTHERS = empty_machines({"a": "10.1.0.1", "b": "10.1.0.2"})
ENDPOINT = "https://cp.example:6443"


@pytest.mark.parametrize("seed", range(20))
def test_any_machines_get_files_that_name_only_them(seed):
    dice = random.Random(seed)
    has_ids = dice.random() < 0.5
    archived = archive(dice.sample((1, 2, 3), dice.randint(1, 3)), has_provider_id=has_ids)
    names = dice.sample(("old-1", "old-2", "old-3", "old-11", "etcd", "b"), dice.randint(1, 5))
    addresses = dice.sample([f"10.0.0.{number}" for number in (1, 2, 3, 11, 21, 100)], len(names))
    places = dict(zip(names, addresses, strict=True))
    lost = lost_cluster(archived)
    move = choose_successors(lost, empty_machines(places), INVENTORY)
    files, issued = adapt_files(archived, move)
    assert (files, issued) == adapt_files(archived, Move.model_validate_json(canonical_json(move)))
    moved = {name for name, old in lost.addresses.items() if places.get(name) != old}
    assert move.gone_nodes.keys() == (lost.nodes.keys() if has_ids else moved)
    assert move.heirs.keys().isdisjoint(move.heirs.values()), "several masters replace them, one after another"
    for name, address in places.items():
        admin = [file for file in min(archived.items())[1] if file.path.endswith("admin.conf")]
        master = read_lost_master(name, (*files[name], *admin))
        assert master.node == name
        assert master.addresses == (address,)
        assert master.api_flags["service-account-issuer"] == "https://10.0.0.1"
        assert re.findall(r"//([\d.]+)", master.api_flags["etcd-servers"]) == addresses
        assert dict(re.findall(r"([\w-]+)=https://([\d.]+)", master.etcd_flags["initial-cluster"])) == places
        assert ("max-pods", "7") in master.kubelet_flags
        if name in issued:
            assert ("register-with-taints", f"{ROLE}:NoSchedule") in master.kubelet_flags
            assert not [file.path for file in files[name] if re.search(b"vm://|^old-", file.content)]


def test_the_same_machines_get_new_certificates_only_if_theirs_have_expired():
    assert changes_nothing(choose_successors(LOST, SAME, INVENTORY))
    lost = replace(LOST, masters={**LOST.masters, "old-2": replace(LOST.masters["old-2"], has_expired=True)})
    move = choose_successors(lost, SAME, INVENTORY)
    files, issued = adapt_files(archive(), move)
    assert list(issued) == ["old-2"]
    assert files["old-1"] == archive()["old-1"]
    assert not move.gone_nodes


def test_a_master_that_is_left_out_keeps_its_node():
    declared = INVENTORY.model_copy(update={"hosts": tuple(machine.host for machine in SAME)})
    move = choose_successors(LOST, SAME[:2], declared.leave_out(["old-3"]))
    assert changes_nothing(move)
    (finding,) = check_endpoint(LOST, move, SAME[:2], {"worker": EndpointView(ENDPOINT, frozenset({"10.0.0.3"}))})
    assert finding.severity == "block"


def test_the_plan_lists_the_labels_that_are_lost():
    *_, last = MovePlanner(LOST, choose_successors(LOST, OTHERS, INVENTORY)).describe()
    assert last.endswith(": rack")


@pytest.mark.parametrize(
    ("machines", "lacks", "expected"),
    [
        (empty_machines({"worker": "10.1.0.1"}), "", "another machine's"),
        ([replace(OTHERS[0], kubeadm=KubeadmMachine({"kubeadm": 35, "kubelet": 34}))], "", "kubeadm is version 1.35"),
        (OTHERS[:1], f"{PKI}/ca.key", "the archive lacks ca.key"),
    ],
)
def test_an_unfit_machine_blocks(machines, lacks, expected):
    lost = lost_cluster({"old-1": tuple(file for file in archive()["old-1"] if file.path != lacks)})
    (finding,) = check_successors(lost, choose_successors(lost, machines, INVENTORY), machines, ["worker"], INVENTORY)
    assert finding.severity == "block"
    assert expected in finding.what


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        ("10.1.0.1 10.1.0.2", []),
        ("10.1.0.1 10.0.0.3", ["block"]),
        ("", ["block"]),
        ("10.9.9.9", ["warn"]),
        ("127.0.0.1", ["warn"]),
    ],
)
def test_the_endpoint_must_lead_to_the_new_machines(addresses, expected):
    views = dict.fromkeys(("a", "worker"), EndpointView(ENDPOINT, frozenset(addresses.split())))
    findings = list(check_endpoint(LOST, choose_successors(LOST, OTHERS, INVENTORY), OTHERS, views))
    assert [finding.severity for finding in findings] == expected
    assert all("10.1.0.1, 10.1.0.2" in finding.remedy for finding in findings)


def test_an_endpoint_that_was_a_masters_address_moves_with_it():
    lost = lost_cluster(archive(endpoint="10.0.0.1"))
    views = {"worker": EndpointView(lost.endpoint, frozenset({"10.0.0.1"}))}
    notice, blocker = check_endpoint(lost, choose_successors(lost, OTHERS, INVENTORY), OTHERS, views)
    assert "it will become https://10.1.0.1:6443" in notice.what
    assert r"#\1https://10.1.0.1:6443#" in blocker.remedy


def edited(archived, old, new):
    return {
        host: tuple(replace(file, content=re.sub(old, new, file.content)) for file in files)
        for host, files in archived.items()
    }


def texts_of(files):
    return {file.path: file.content.decode() for file in files}


@pytest.mark.parametrize(("numbers", "has_kube_vip"), [((1, 2, 3), True), ((1, 2, 3), False), ((1,), True)])
def test_a_virtual_address_is_no_masters_own(numbers, has_kube_vip):
    archived = edited(archive(numbers, "10.0.0.100"), rb"--advertise-address=[\d.]+", b"--advertise-address=10.0.0.100")
    if has_kube_vip:
        archived = with_kube_vip(archived, "10.0.0.100")
    lost = lost_cluster(archived, numbers)
    move = choose_successors(lost, OTHERS, INVENTORY)
    assert move.endpoint == "https://10.0.0.100:6443"
    assert move.heirs["10.0.0.1"] == "10.1.0.1"
    assert not list(check_successors(lost, move, OTHERS, (), INVENTORY))
    texts = texts_of(adapt_files(archived, move)[0]["a"])
    assert "--advertise-address=10.0.0.100" in texts["/etc/kubernetes/manifests/kube-apiserver.yaml"]
    assert "--listen-peer-urls=https://10.1.0.1:2380" in texts["/etc/kubernetes/manifests/etcd.yaml"]
    (finding,) = check_endpoint(lost, move, OTHERS, {"a": EndpointView(move.endpoint, frozenset({"10.0.0.100"}))})
    assert ("will announce it" in finding.what) is has_kube_vip
    if has_kube_vip:
        assert re.findall(r"10\.[\d.]+", texts[KUBE_VIP]) == ["10.0.0.100", "10.1.0.1"]


def test_a_machine_needs_the_interface_of_the_virtual_address():
    lost = lost_cluster(with_kube_vip(archive(), "10.0.0.100"))
    machines = [replace(OTHERS[0], kubeadm=replace(OTHERS[0].kubeadm, interfaces=frozenset({"lo", "ens3"})))]
    (finding,) = check_interfaces(lost, choose_successors(lost, machines, INVENTORY), machines)
    assert "no interface eth0" in finding.what


def test_a_master_that_keeps_its_certificates_loses_the_dead_endpoint():
    archived = archive(endpoint="10.0.0.1")
    machines = empty_machines({"a": "10.1.0.1", "old-2": "10.0.0.2"})
    move = choose_successors(lost_cluster(archived), machines, INVENTORY)
    admin = "/etc/kubernetes/admin.conf"
    assert texts_of(adapt_files(archived, move)[0]["old-2"])[admin] == "server: https://10.1.0.1:6443\n"
    as_in_format_7 = move.model_copy(update={"old_masters": {}})
    assert texts_of(adapt_files(archived, as_in_format_7)[0]["old-2"])[admin] == texts_of(archived["old-2"])[admin]


@pytest.mark.parametrize(("own_id", "expected"), [("", []), ("vm://new", ["vm://new"])])
def test_a_new_instance_in_the_old_place_loses_the_provider_id(own_id, expected):
    drop_in = {"/etc/kubernetes/kubelet.d/1.conf": '{"kind": "KubeletConfiguration", "providerID": "vm://old-1"}'}
    archived = {"old-1": with_texts(archive(has_provider_id=True)["old-1"], drop_in)}
    flags = (("provider-id", own_id),) if own_id else ()
    machines = [replace(SAME[0], kubeadm=replace(SAME[0].kubeadm, kubelet_flags=flags))]
    move = choose_successors(lost_cluster(archived, [1]), machines, INVENTORY)
    files, issued = adapt_files(archived, move)
    assert not changes_nothing(move)
    assert not issued
    assert list(move.gone_nodes) == ["old-1"]
    assert re.findall(r"vm://[\w-]+", " ".join(texts_of(files["old-1"]).values())) == expected


def test_only_an_instance_that_shows_the_old_id_keeps_the_node():
    lost = replace(LOST, nodes={**LOST.nodes, "old-1": replace(LOST.nodes["old-1"], provider_id="vm://1")})
    assert list(choose_successors(lost, SAME, INVENTORY).gone_nodes) == ["old-1"]
    verified = replace(SAME[0], kubeadm=replace(SAME[0].kubeadm, kubelet_flags=(("provider-id", "vm://1"),)))
    assert changes_nothing(choose_successors(lost, [verified, *SAME[1:]], INVENTORY))


@pytest.mark.parametrize(("url", "can_override"), [(ENDPOINT, False), ("https://10.0.0.2:6443", True)])
def test_an_old_cluster_that_responds_blocks(url, can_override):
    (finding,) = check_old_cluster_gone(OTHERS, [EndpointView(ENDPOINT, frozenset({"127.0.0.1"}), frozenset({url}))])
    assert finding.severity == "block"
    assert finding.can_override is can_override
