"""Kublr: parsing the facts of its hosts, and the commands that control them."""

from dataclasses import replace

import pytest

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.host_facts import ApiServerFacts, Disk, HostFacts, RunLock
from orchestrator.core.inventory.declared import Units
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.distros import DISTROS, KUBLR
from orchestrator.distros.control_kublr import KublrControlPlane
from orchestrator.distros.control_pods import StaticPodControlPlane
from orchestrator.distros.control_units import SystemdControlPlane
from orchestrator.distros.etcd_kublr import KublrEtcd
from orchestrator.distros.etcd_pod import PodOrUnitEtcd
from orchestrator.distros.etcd_unit import SystemdEtcd
from tests.support.builders import inventory, masters
from tests.unit.distros.kublr_host import read
from tests.unit.distros.pods import part, pod_facts
from tests.unit.distros.recordings import host, recorded

PEERS = {f"etcd{index}": f"https://etcd{index}.kublr.local:2380" for index in range(3)}
PKI = "/etc/kubernetes/pki/etcd"
CLAIM_JSON = '{"run":"r1","attempt":"2-ab","laptop":"ana@x","taken_at_utc":"2026-11-22T03:10:07Z"}'


def etcd_of(facts: HostFacts) -> EtcdConfig:
    assert facts.member.config is not None
    return facts.member.config


def test_recorded_master_is_parsed() -> None:
    facts = read()
    assert (facts.host, facts.machine.hostname, facts.machine.clock_offset_s) == ("master-1", "master-1", 0.5)
    assert facts.machine.systemd
    assert not facts.machine.kills_user_processes
    assert facts.machine.missing_tools == {"kubectl"}
    assert facts.machine.own_addresses == {"127.0.0.1", "172.30.80.11"}
    assert facts.machine.units == dict.fromkeys(
        ("kublr.service", "kublr-kubelet.service", "docker.socket", "docker.service"), "active"
    )
    assert facts.machine.state_disk is not None
    assert facts.machine.state_disk.device == "overlay /"
    assert facts.machine.state_disk.free_bytes > 1 << 30
    assert facts.machine.resolves["172.30.80.11"] == ("172.30.80.11",)
    assert "etcd1.kublr.local" not in facts.machine.resolves  # cluster DNS is down, and no hosts file names it
    assert facts.machine.hosts_file.startswith("127.0.0.1\tlocalhost\n")
    assert len(facts.machine.units_sha256) == len(facts.member.manifest_sha256) == 64
    assert facts.faults == ()


def test_recorded_member_config_is_parsed() -> None:
    assert read().member.config == EtcdConfig(
        client_ports=frozenset({2379}),
        member="etcd1",
        peer_url="https://etcd1.kublr.local:2380",
        client_url="https://172.30.80.11:2379",
        initial_cluster=PEERS,
        token="kublr-lab",
        data="/mnt/master-pd/etcd",
        member_path="/mnt/master-pd/etcd/member",
        peer_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/peer.crt", f"{PKI}/peer.key"),
        client_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/server.crt", f"{PKI}/server.key"),
        address="127.0.0.1",
        aliases={f"etcd{number % 3}.kublr.local": f"172.30.80.1{number}" for number in (1, 2, 3)},
        image="etcd:3.5.1",
        quota_bytes=8 << 30,
        join_flags=(
            "--listen-peer-urls=https://0.0.0.0:2380",
            "--advertise-client-urls=https://172.30.80.11:2379",
            "--peer-client-cert-auth=true",
            "--heartbeat-interval=200",
            "--election-timeout=1500",
            "--quota-backend-bytes=8589934592",
        ),
    )
    assert read().member.other_data == "/mnt/master-pd/etcd"


def test_recorded_volume_is_parsed() -> None:
    facts = KUBLR.read_volume(read(), recorded("master"))
    assert facts.volume.data_disk is not None
    assert facts.volume.data_disk.device == "/dev/vda /mnt/master-pd"
    assert facts.volume.free_inodes == 16_270_297
    assert facts.volume.data_bytes == 193_335 * 1024
    assert facts.volume.database_bytes == 0, "the recording lacks this fact"
    assert KUBLR.read_volume(read(), recorded("master") | {"database_bytes": "8192\n"}).volume.database_bytes == 8192
    assert facts.volume.keeps_beside
    assert facts.volume.members_on_disk == ("/mnt/master-pd/etcd/member",)
    assert facts.volume.data_entries == ("member", "member.old-1795360715")
    assert facts.member.missing_certificates == ()


@pytest.mark.parametrize(("recording", "revision"), [("master", 560), ("master-without-curl", 735)])
def test_recorded_member_responses_are_parsed(recording: str, revision: int) -> None:
    live = KUBLR.read_volume(read(), recorded(recording)).member.live
    assert live is not None
    assert (live.version, live.cluster_id, live.has_quorum) == ("3.5.1", "ce830170935672c0", True)
    assert live.revision == revision
    assert live.members == {name: (url,) for name, url in PEERS.items()}


def test_unhealthy_member_has_no_quorum() -> None:
    down = "HTTP/1.0 503 Service Unavailable\r\n\r\n" + '{"health":"false","reason":"RAFT NO LEADER"}'
    live = KUBLR.read_volume(read(), recorded("master") | {"client_health": down}).member.live
    assert live is not None
    assert not live.has_quorum
    live = KUBLR.read_volume(read(), recorded("master") | {"client_health": ""}).member.live
    assert live is not None
    assert not live.has_quorum


def test_member_is_live_when_hash_times_out() -> None:
    live = KUBLR.read_volume(read(), recorded("master") | {"peer_hashkv": ""}).member.live
    assert live and live.has_quorum


@pytest.mark.parametrize("missing_fact", ["peer_members", "peer_version"])
def test_unresponsive_member_is_not_live(missing_fact: str) -> None:
    assert KUBLR.read_volume(read(), recorded("master") | {missing_fact: ""}).member.live is None


def test_missing_volume_is_parsed() -> None:
    facts = KUBLR.read_volume(read(), {"missing_certificates": f"{PKI}/peer.crt\n{PKI}/peer.key\n"})
    assert facts.volume.data_disk is None
    assert facts.volume.free_inodes is None
    assert facts.volume.data_bytes == 0
    assert not facts.volume.keeps_beside
    assert facts.member.missing_certificates == (f"{PKI}/peer.crt", f"{PKI}/peer.key")


def test_volume_query_hashes_files_shared_by_masters() -> None:
    api = ApiServerFacts(client_ca="/ca.crt", service_account_keys=("/sa.pub",), encryption="/encryption.yaml")
    query = KUBLR.volume_query(host(Role.MASTER), replace(read(), api=api))
    assert query is not None
    assert query.values["shared"] == ("/ca.crt", "/sa.pub", "/encryption.yaml")


def test_old_data_stays_inside_volume_that_is_a_mount_point() -> None:
    facts = recorded("master") | {"parent_device": "2049\n"}
    assert not KUBLR.read_volume(read(), facts).volume.keeps_beside


def test_recorded_worker_is_parsed() -> None:
    facts = KUBLR.read_host(host(Role.WORKER), recorded("worker"), 0.0)
    assert facts.machine.hostname == "worker-1"
    assert facts.machine.units["kublr.service"] == "active"
    assert facts.member.config is None
    assert facts.faults == ()  # a worker needs no manifest
    assert KUBLR.volume_query(host(Role.WORKER), facts) is None


def test_empty_output_reports_missing_manifest() -> None:
    facts = KUBLR.read_host(host(), {}, 0.0)
    assert not facts.machine.systemd
    assert facts.machine.units == {}
    (fault,) = facts.faults
    assert (fault.name, fault.host) == ("manifest", "master-1")
    assert fault.what == "no file in /etc/kubernetes/manifests runs etcd"
    assert KUBLR.volume_query(host(), facts) is None


def test_invalid_manifest_is_reported() -> None:
    path = "/etc/kubernetes/manifests/etcd.manifest"
    ignored, fault = read(static_pod_1=f"{path}\nkind: Pod\n").faults
    assert ignored.what.startswith(f"{path} is not a pod")
    assert (fault.name, fault.what) == ("manifest", "no file in /etc/kubernetes/manifests runs etcd")


def test_inventory_overrides_data_and_certificate_paths() -> None:
    facts = KUBLR.read_host(host(data="/data/etcd", certificates="/pki"), recorded("master"), 0.0)
    assert etcd_of(facts).data == "/data/etcd"
    assert etcd_of(facts).member_path == "/data/etcd/member"
    assert etcd_of(facts).peer_tls == Tls("/pki/ca.crt", "/pki/peer.crt", "/pki/peer.key")


@pytest.mark.parametrize(
    ("stream", "path"),
    [
        ("---\nkind: kublr-daemon\n---\netcd_storage:\n  path: /mnt/master-pd/etcd\n", "/mnt/master-pd/etcd"),
        ("etcd_storage: {path: /a}\n---\netcd_storage: {path: /b/}\n", "/b"),  # the last one wins, normalised
        ("---\nkind: kublr-daemon\n", ""),
        ("etcd_storage: {}\n", ""),
        ("etcd_storage: [a]\n", ""),
        ("- 1\n---\nnull\n", ""),
        ("etcd_storage: {path: /a}\n---\n]: no YAML\n", "/a"),  # what came before the fault still counts
        ("", ""),
    ],
)
def test_data_path_is_read_from_kublr_validate(stream: str, path: str) -> None:
    assert read(kublr_validate=stream).member.other_data == path


@pytest.mark.parametrize(("word", "port"), [("--secure-port=443", 443), ("--v=2", 6443), ("--secure-port=", 6443)])
def test_api_server_port_is_parsed(word: str, port: int) -> None:
    pod = f"/etc/kubernetes/manifests/api.manifest\n{part('kube-apiserver', word)}"
    assert read(static_pod_2=pod).api == ApiServerFacts(port=port)
    assert read().api == ApiServerFacts(), "the defaults apply without a recognised manifest"


@pytest.mark.parametrize(
    ("silent_s", "run_lock"),
    [
        ("12\n", RunLock("r1", "2-ab", "ana@x", "2026-11-22T03:10:07Z", silent_s=12)),
        ("ended\n", RunLock("r1", "2-ab", "ana@x", "2026-11-22T03:10:07Z", silent_s=None)),
    ],
)
def test_lock_hold_and_attempts_are_parsed(silent_s: str, run_lock: RunLock) -> None:
    facts = read(claim=CLAIM_JSON, silent_s=silent_s, hold="r1\n", attempts="r0 3-aa\nr1 2-ab\n")
    assert facts.markers.run_lock == run_lock
    assert facts.markers.hold == "r1"
    assert facts.markers.attempts == {"r0": "3-aa", "r1": "2-ab"}


@pytest.mark.parametrize(
    ("heartbeat_s", "held"), [(0, True), (59, True), (60, False), (None, False)], ids=["now", "59", "60", "ended"]
)
def test_lock_is_held_until_heartbeat_is_a_minute_old(heartbeat_s: int | None, held: bool) -> None:
    assert RunLock("r1", "1-a", "ana@x", "", silent_s=heartbeat_s).is_held is held


@pytest.mark.parametrize("torn", ["", '{"run":"r1"', "[]", '{"run":"r1","attempt":"1-a"}'])
def test_truncated_lock_counts_as_held(torn: str) -> None:
    run_lock = read(claim=torn, silent_s="1\n").markers.run_lock
    assert run_lock is not None
    assert (run_lock.run, run_lock.is_held) == ("unknown", True)


def test_kill_user_processes_is_detected() -> None:
    assert read(kill_user_processes="KillUserProcesses=yes\n").machine.kills_user_processes
    assert not read(kill_user_processes="KillUserProcesses=no\n").machine.kills_user_processes


# --- Commands -------------------------------------------------------------------------------------------


def test_kublr_and_its_kubelet_stop_first_and_docker_last() -> None:
    assert KUBLR.control.units_stopped_before_etcd(host()) == (("kublr.service",), ("kublr-kubelet.service",))
    assert KUBLR.units_stopped_with_etcd(host()) == (("docker.socket", "docker.service"),)
    renamed = host().model_copy(update={"units": Units(kublr="agent", kubelet="kubelet.service", runtime="dockerd")})
    assert KUBLR.control.units_stopped_before_etcd(renamed) == (("agent.service",), ("kubelet.service",))
    assert KUBLR.units_stopped_with_etcd(renamed) == (("docker.socket", "dockerd.service"),)


def test_queries_use_paths_of_the_host() -> None:
    custom_host = host(state="/s", kublr="/k/kublr", manifests="/m", hosts="/h")
    query = KUBLR.host_query(custom_host)
    assert query.file == "observe/host.sh"
    paths = {"state": "/s", "agent": "/k/kublr", "manifests": "/m", "hosts": "/h"}
    units = ("kublr.service", "kublr-kubelet.service", "docker.socket", "docker.service")
    assert query.values == paths | {"kubelet": "kublr-kubelet.service", "units": units}
    volume = KUBLR.volume_query(custom_host, read())
    assert volume is not None
    assert {
        "data": "/mnt/master-pd/etcd",
        "peer_url": "https://etcd1.kublr.local:2380",
        "client_url": "https://172.30.80.11:2379",
        "peer_address": "127.0.0.1",
        "client_address": "127.0.0.1",
        "peer_ca": f"{PKI}/ca.crt",
        "peer_cert": f"{PKI}/peer.crt",
        "peer_key": f"{PKI}/peer.key",
    }.items() <= volume.values.items()


def master() -> tuple[Host, HostFacts]:
    return inventory().masters[0], masters()["master-1"]


def test_snapshot_restore_and_start_commands() -> None:
    master_host, facts = master()
    assert KUBLR.etcd.take_snapshot(master_host, facts).values["agent"] == "/opt/kublr/bin/kublr"
    assert KUBLR.etcd.schedule_restore(master_host, facts, "/s/r/snapshot.db", "ab").values == {
        "agent": "/opt/kublr/bin/kublr",
        "snapshot": "/s/r/snapshot.db",
        "member": "/mnt/master-pd/etcd/member",
        "data": "/mnt/master-pd/etcd",
        "sha256": "ab",
    }
    # The agent starts kubelet and Docker; what is started must not keep the host's lock.
    start = KUBLR.etcd.start_etcd(master_host, facts)
    assert start.argv == ("systemctl", "start", "--no-block", "kublr.service")
    assert start.leaves_daemon


def test_every_distribution_combines_etcd_and_control_plane() -> None:
    parts = {name: (type(pair.etcd), type(pair.control)) for name, pair in DISTROS.items()}
    assert parts == {
        "kublr": (KublrEtcd, KublrControlPlane),
        "kubeadm": (PodOrUnitEtcd, StaticPodControlPlane),
        "systemd": (SystemdEtcd, SystemdControlPlane),
    }


def test_any_etcd_and_control_plane_can_be_combined() -> None:
    hybrid = Distro(SystemdEtcd(), StaticPodControlPlane(), new_master_instructions="")
    values = hybrid.host_query(host()).values
    assert (values["etcd_unit"], values["manifests"]) == ("etcd.service", "/etc/kubernetes/manifests")
    assert hybrid.units_stopped_with_etcd(host()) == (("etcd.service",), ("kublr-kubelet.service",))
    assert hybrid.units_stopped_with_etcd(host(Role.API)) == (("kublr-kubelet.service",),)
    facts = pod_facts({"api": part("kube-apiserver")}) | {"units": ""}
    messages = [finding.what for finding in hybrid.read_host(host(), facts, 0.0).faults]
    assert [what for what in messages if what.startswith("no unit")] == [
        "no unit kublr-kubelet.service",
        "no unit etcd.service",
    ], "each part reports its missing unit"


def test_every_distribution_has_new_master_instructions() -> None:
    words = {"kublr": "let Kublr set up", "kubeadm": "the installer", "systemd": "its unit"}
    assert [name for name, word in words.items() if word in DISTROS[name].new_master_instructions] == list(DISTROS)


def test_df_line_is_parsed() -> None:
    facts = read(state_disk="/dev/sda1 100 60 40 60% /var\n")
    assert facts.machine.state_disk == Disk("/dev/sda1 /var", 40 * 1024, 100 * 1024)
    assert read(state_disk="df: /x: No such file or directory").machine.state_disk is None
    assert read(state_disk="/dev/sda1 100 60 - 60% /var").machine.state_disk is None


@pytest.mark.parametrize(
    "text",
    ["etcd_storage: {path: /a/}", "kublr: {etcd_storage: {path: /a}}", "kublr: 1\n---\netcd_storage: {path: /a}"],
)
def test_agents_settings_may_be_nested(text: str) -> None:
    assert read(kublr_validate=text).member.other_data == "/a"


ROOT = "/mnt/master-pd/etcd"


@pytest.mark.parametrize(
    ("declared", "agents", "root", "data_dir"),
    [
        (None, ROOT, ROOT, f"{ROOT}/a/b"),
        (ROOT, ROOT, ROOT, f"{ROOT}/a/b"),
        (f"{ROOT}/a/b", ROOT, ROOT, f"{ROOT}/a/b"),
        (f"{ROOT}/a/b", "", ROOT, f"{ROOT}/a/b"),
        (f"{ROOT}/a/b", f"{ROOT}/a", f"{ROOT}/a", f"{ROOT}/a/b"),
        (f"{ROOT}/a", f"{ROOT}/a", f"{ROOT}/a", f"{ROOT}/a/b"),
        ("/other", "/other", "/other", "/other/a/b"),
    ],
)
def test_volume_root_and_data_directory_are_two_values(declared, agents, root, data_dir) -> None:
    facts = recorded("master")
    facts["static_pod_1"] = facts["static_pod_1"].replace("value: /var/lib/etcd", "value: /var/lib/etcd/a/b")
    facts["kublr_validate"] = f"etcd_storage: {{path: '{agents}'}}"
    etcd = etcd_of(KUBLR.read_host(host(data=declared), facts, 0))
    assert (etcd.data, etcd.member_path) == (root, f"{data_dir}/member")


def test_agent_and_masked_units_are_no_seeders() -> None:
    shown = (
        "Id=kublr.service\nActiveState=active",
        "Id=a.service\nLoadState=masked",
        "Id=b.service\nActiveState=failed",
    )
    assert read(seeders="\n\n".join(shown)).seeders == {"b.service": "failed"}
