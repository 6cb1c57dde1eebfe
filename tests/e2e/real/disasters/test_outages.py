"""Three masters break in many ways, and an operator does only what `check` prints. No write may be lost."""

import json
from collections.abc import Iterator

import pytest

from harness.commands import each, wait
from harness.laptop import Laptop
from harness.real import kubeadm
from harness.real.cluster import RealCluster
from harness.real.scene import Scene
from tests.e2e.real import mishaps
from tests.e2e.real.operator import SHOWS_WITHIN_S, Operator


@pytest.fixture
def operator(scene: Scene, laptop: Laptop) -> Iterator[Operator]:
    operator = Operator(scene.real, laptop)
    operator.write()
    yield operator
    scene.assert_as_before()


def test_expired_kubelet_login_is_replaced(real: RealCluster, operator: Operator) -> None:
    def last_heartbeat() -> str:
        return str(real.objects("leases")["kube-node-lease/master-2"]["spec"]["renewTime"])

    mishaps.expire_kubelet_login(real, "master-2")
    operator.check_until("repair", "On master-2, certificates have expired")
    before = last_heartbeat()
    operator.run_screen()
    operator.assert_recovered()
    real.wait(lambda: last_heartbeat() > before, "heartbeat of kubelet", SHOWS_WITHIN_S)


def test_full_database_is_freed_with_the_containers_etcdctl(real: RealCluster, operator: Operator) -> None:
    mishaps.raise_space_alarm(real, "master-1")
    operator.check_until("free-space", "etcd is out of space")
    operator.run_screen()
    operator.assert_recovered()


def test_api_servers_that_refuse_their_probes_are_not_fine(real: RealCluster, operator: Operator) -> None:
    def shows_on_all_masters() -> bool:
        operator.check_until("what-is-the-cause", "probe failed with statuscode: 401")
        services = operator.report["state"]["services"]
        return {service["works"] for service in services if service["kind"] == "pods"} == {False}

    with mishaps.flag_on_all_masters(real, "kube-apiserver", "--anonymous-auth=false"):
        # The kubelets report one by one. A flag is no suspect while a master that seems to work has it too.
        wait(shows_on_all_masters, "failing pods on all masters", SHOWS_WITHIN_S)
        assert "has --anonymous-auth=false" in json.dumps(operator.report)
    operator.assert_recovered()


def test_unavailable_api_service_is_named(real: RealCluster, operator: Operator) -> None:
    mishaps.add_api_without_server(real)
    operator.check_until("what-is-the-cause", "v1beta1.metrics.k8s.io is not available (ServiceNotFound)")
    assert "service/metrics-server" in operator.run_next()
    real.kubectl("delete", "apiservice/v1beta1.metrics.k8s.io")
    operator.assert_recovered()


def test_blocked_peer_port_is_named(real: RealCluster, operator: Operator) -> None:
    mishaps.block_peer_port(real, "master-3")
    operator.check_until("repair", "On master-3, port 2380 cannot be reached from master-1, master-2")
    operator.write()
    assert "Open that port" in operator.report["diagnosis"]
    assert "--dport 2380 -j DROP" in operator.run_next()
    mishaps.open_peer_port(real, "master-3")
    operator.assert_recovered()


def test_master_that_was_restored_alone_joins_again(scene: Scene, operator: Operator) -> None:
    mishaps.restore_alone(scene.real, "master-3", scene.backup)
    operator.check_until("join", "On master-3, etcd runs as a separate cluster")
    operator.write()
    operator.run_next()
    operator.assert_recovered()


def test_no_command_chooses_between_two_forced_clusters(real: RealCluster, operator: Operator) -> None:
    forced = ("master-1", "master-2")
    real.damage_database("master-3")
    each(forced, lambda host: mishaps.stop_kubelet_and_etcd(real, host))
    each(forced, lambda host: mishaps.force_new_cluster(real, host))
    real.wait(lambda: bool(real.etcdctl("put", "/only-on-master-2", "x", host="master-2")), "write on master-2")
    operator.check_until("which-cluster", "master-1 | master-2")
    for command in ("join master-3 --dry-run", "backup --to .", "salvage --to salvaged.db"):
        ended = operator.laptop.run(*command.split(), "-i", real.inventory)
        assert ended.code == 3, ended
        assert "split brain" in ended.error
    choice = ("master-2", "--override", "split-cluster")
    operator.laptop.json("join", *choice, "-i", real.inventory, "--confirm", real.machines.name)
    operator.check_until("join", "master-3")
    operator.run_next()
    operator.assert_recovered()


def test_master_that_was_installed_anew_joins_again(real: RealCluster, scene: Scene, operator: Operator) -> None:
    scene.known.clear()  # The Node's pods may be replaced with it, so the next test needs a new backup.
    kubeadm.initialise_again(real.machines, real.versions, real.hosts.masters[0])
    operator.check_until("repair", "On master-1, another cluster was installed")
    operator.write("master-2")
    operator.run_screen()
    kubeadm.point_endpoint(real.machines, "master-1", "master-2")  # as a load balancer would
    operator.check_until("join", "master-1")
    operator.run_next()
    kubeadm.point_endpoint(real.machines, "master-1", "master-1")
    operator.assert_recovered()


def test_damaged_leader_joins_again(real: RealCluster, operator: Operator) -> None:
    leader = real.leader()
    real.damage_database(leader)
    operator.check_until("join", f"On {leader}, etcd's database /var/lib/etcd/member/snap/db is damaged")
    operator.write(next(host.name for host in real.hosts.servers if host.name != leader))
    operator.run_next()
    operator.assert_recovered()


def test_lost_quorum_returns_with_the_kubelets(real: RealCluster, operator: Operator) -> None:
    for host in ("master-2", "master-3"):
        mishaps.stop_kubelet_and_etcd(real, host)
    operator.check_until("repair", "etcd has no quorum. No restore is needed.")
    operator.run_next()
    operator.write()
    operator.assert_recovered()


def test_unmounted_audit_policy_is_named(real: RealCluster, operator: Operator) -> None:
    real.machines.exec("master-3", ["cp", mishaps.API_MANIFEST, "/root/original"])
    mishaps.add_audit_policy(real, "master-3")
    operator.check_until("repair", f"On master-3, {mishaps.AUDIT_POLICY} exists on the host, but is not mounted")
    operator.write()
    assert f"Add a hostPath volume and its volumeMount in {mishaps.API_MANIFEST}" in operator.report["diagnosis"]
    assert "--audit-policy-file" in operator.run_next()
    mishaps.mount_audit_policy(real, "master-3")
    operator.assert_recovered()

    # A later join would rightly refuse a flag that only this master has.
    real.machines.exec("master-3", ["mv", "/root/original", mishaps.API_MANIFEST])
    real.wait(lambda: not real.machines.succeeds("master-3", ["pgrep", "-f", mishaps.AUDIT_POLICY]), "the old flags")
