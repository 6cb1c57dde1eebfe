"""What `check` finds on a host whose real etcd is down or has lost its data."""

import json
import os
import signal
import socket
import subprocess
import time
import uuid
from dataclasses import replace

import pytest

from harness import snapshots
from harness.kubernetes_objects import object_bytes
from orchestrator.adapters.ssh.command_text import query_argv_and_stdin
from orchestrator.adapters.stores.directory import find_other_writer
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.observations.earlier_data import earlier_data_query, read_earlier_data
from orchestrator.core.diagnosis.observations.host_health import Peer, host_health_query, read_host_health
from orchestrator.core.diagnosis.observations.symptoms import read_symptoms, symptoms_query
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.model.fact_blocks import parse_facts
from tests.integration.templates.host import WITHOUT_APPLETS, volume_values
from tests.support import builders
from tests.support.cron_snapshots import confine_search, cron_snapshot
from tests.support.observations import observations

INVENTORY = builders.inventory(1)
MASTER = INVENTORY.host("master-1")
POD = StaticPod("/etcd.yaml", ControlPlaneComponent.ETCD, "etcd", "kube-system", container="etcd")
DASH = pytest.mark.parametrize("host", ["dash"], indirect=True)


def ask(host, query):
    """Run a query with the machine's own directories redirected into the host's root."""
    text = confine_search(builders.scripts()[query.file], host.root)
    for path in ("/var/log/pods", "/etc/fstab", "/etc/systemd", "/run "):
        text = text.replace(path, f"{host.root}{path}")
    words, stdin = query_argv_and_stdin(query.command(text))
    result = host._run_shell((*host.shell, *words[words.index("sh") + 1 :]), stdin.decode())
    assert result.returncode == 0, result.stderr
    return parse_facts(result.stdout)


def master(host, member=None, **changes):
    (facts,) = builders.masters(1).values()
    config = replace(facts.member.config, data=str(host.member.parent), member_path=str(host.member))
    if member:
        config = replace(config, client_url=member.client_url, peer_url=member.peer_url)
        values = volume_values(host.member.parent, host.member, member.peer_url, member.client_url)
        changes["live"] = parse_live_member(host.facts("observe/volume.sh", shared=(), **values))
    return builders.altered(facts, config=config, **changes)


def fill(member, uid):
    snapshots.put(member, "/registry/namespaces/kube-system", object_bytes("v1", "Namespace", "", "kube-system", uid))
    for number in range(20):
        snapshots.put(member, f"/registry/pods/web/{number}", b"x")


def diagnosis(host, member, **changes):
    facts = master(host, member, **changes)
    earlier = {facts.host: read_earlier_data(ask(host, earlier_data_query(facts)))}
    return diagnose(observations({facts.host: facts}, earlier=earlier, now_s=time.time()))


def etcd_symptoms(host, facts):
    return read_symptoms(ask(host, symptoms_query(MASTER, facts, ControlPlaneComponent.ETCD, facts.member.config)))


@DASH
def test_deletion_of_all_keys_is_found_in_the_history(host):
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.member.parent):
        fill(member, "old-uid")
        assert not read_earlier_data(ask(host, earlier_data_query(master(host, member)))).deleted_at
        snapshots.call(member, "kv/deleterange", {"key": "AA==", "range_end": "AA=="})
        for _ in range(5):
            snapshots.put(member, "/registry/masterleases/a", b"x")
        fill(member, "new-uid")
        sentence = diagnosis(host, member).text
    assert "21 keys were deleted at revision 23" in sentence
    assert "restore --at 22" in sentence


@DASH
def test_moved_data_is_found_and_can_be_moved_back(host):
    (member,), aside = snapshots.members("a"), host.member.with_name("member bak")
    ca = host.root / "ca.crt"
    ca.write_text(f"-----BEGIN CERTIFICATE-----\n{'A' * 64}\n")
    with snapshots.running(member, host.member.parent):
        fill(member, "old-uid")
        snapshots.put(member, "/registry/configmaps/default/kube-root-ca.crt", ca.read_bytes())
        snapshots.commit(member)
    host.member.rename(aside)
    with snapshots.running(member, host.member.parent):
        fill(member, "new-uid")
        assert diagnosis(host, member).verdict.source.address == f"master-1:{aside}"
        assert diagnosis(host, member, client_ca=str(ca)).verdict.source.address == f"master-1:{aside}"
        ca.write_text(f"{'B' * 64}\n")
        assert diagnosis(host, member, client_ca=str(ca)).verdict.source is None

    subprocess.run(["rm", "-r", host.member], check=True)
    subprocess.run(
        ["sh", "-c", "\n".join(diagnosis(host, member, members_on_disk=(), data_entries=()).verdict.cause.commands)],
        check=True,
    )
    with snapshots.running(member, host.member.parent):
        assert master(host, member).member.live.kube_system_uid == "old-uid"


def search(host, files, **options):
    for name, content in files.items():
        (host.root / name).parent.mkdir(parents=True, exist_ok=True)
        (host.root / name).write_bytes(content)
    return read_earlier_data(ask(host, earlier_data_query(master(host), **options)))


@pytest.mark.every_shell
def test_snapshots_are_found_by_their_name_or_their_size(host):
    wanted = {"root/monday": cron_snapshot(1), "data/nightly/etcd-1.db.gz": b"x", "srv/Backups/week 1/a.db": b""}
    wanted |= {"srv/backup/member1/etcd.db": b"x", "srv/backup/docker/etcd.db": b"x"}
    wanted |= {"root/.etcd-backups/a.db": b"x", "opt/.Backup/etcd.db": b"x", "home/a/.dr/monday": cron_snapshot(1)}
    wanted |= {"mnt/ETCD-Snaps/a.db": b"x"}
    others = ["root/etcd.yaml", "root/a\n1 1 /etcd.db", "home/a/snap/b/.config/c.db", "root/.etcd.db"]
    others += ["srv/backup/.verify/etcd.db", "srv/backup/.snapshot/hourly.0/etcd.db"]
    earlier = search(host, wanted | dict.fromkeys(others, b"x"))
    assert {file.name for file in earlier.files} == {str(host.root / name) for name in wanted}
    assert set(earlier.places.values()) == {True}


@pytest.mark.every_shell
@pytest.mark.parametrize("empty_fields", [b"", b'\x12\0\x1a\0"\0'])
def test_copy_without_a_known_ca_shows_its_kube_system_uid(host, empty_fields):
    uid, other = str(uuid.uuid4()), str(uuid.uuid4())
    namespaced = b'\n\x01a\x1a\x0bkube-system"\0*$' + other.encode()
    database = b"/registry/\0" + namespaced + b"\n\x0bkube-system" + empty_fields + b"*$" + uid.encode() + b"2\0"
    (copy,) = search(host, {"root/saved/member/snap/db": database}).copies
    assert (copy.is_ours, copy.kube_system_uid) == (None, uid)


def test_other_backups_do_not_crowd_out_a_snapshot(host):
    dumps = {f"backup/k8s/{number}": b"x" for number in range(101)}
    earlier = search(host, {"backup/etcd.db": cron_snapshot(1)} | dumps)
    assert str(host.root / "backup/etcd.db") in [file.name for file in earlier.files]
    assert not earlier.places[str(host.root / "backup")]


@pytest.mark.parametrize(
    ("path", "mode", "is_used"),
    [("a", 0o777, False), ("a/b", 0o1777, True), ("a/b/etcd.db", 0o666, False), ("a/b/etcd.db", 0o644, True)],
)
def test_file_that_others_could_have_written_is_in_doubt(host, path, mode, is_used):
    search(host, {"root/a/b/etcd.db": b"x"})
    (host.root / "root" / path).chmod(mode)
    earlier = search(host, {})
    assert earlier.files
    assert ["owner" in reason for reason in earlier.untrusted.values()] == ([] if is_used else [True])
    assert (find_other_writer(host.root / "root/a/b/etcd.db") is None) == is_used
    (host.root / "root/a/b/other.db").touch(0o600)
    listed = host.look("observe/writers.sh", folder=str(host.root / "root/a/b"), names=("other.db", "etcd.db"))
    assert ("etcd.db" not in listed.stdout) == is_used


@WITHOUT_APPLETS
def test_search_says_where_it_was_cut_short(host):
    stuck = host.root / "stuck.pid"
    host.program("find", f'[ "$1$4" = -L6 ] || exit 0; trap "" TERM; echo $$ >"{stuck}"; exec sleep 120')
    earlier = search(host, {"srv/backup/a": b""}, is_brief=True)
    assert [place for place, is_complete in earlier.places.items() if not is_complete] == [f"{host.root}/srv/backup"]
    os.kill(int(stuck.read_text()), signal.SIGKILL)  # raises if the query has waited for it


def test_unmounted_disk_is_found(host):
    (host.root / "etc").mkdir()
    (host.root / "etc/fstab").write_text(f"/dev/a / ext4\n#/dev/b {host.root} ext4\n/dev/c {host.root}/data/ xfs\n")
    assert read_earlier_data(ask(host, earlier_data_query(master(host)))).unmounted == f"{host.root}/data"


@WITHOUT_APPLETS
@pytest.mark.parametrize("source", ["pod", "docker", "journal"])
def test_log_of_etcd_on_a_zeroed_database_is_read(host, source):
    (host.member / "snap").mkdir(parents=True)
    (host.member / "snap/db").write_bytes(bytes(32768))
    (member,), log = snapshots.members("a"), host.root / "data.log"
    snapshots.start(member, host.member.parent).wait(timeout=30)
    host.program("journalctl", f'case "$*" in *"-u etcd.service") cat {log} ;; esac')
    host.program("docker", f"case $1 in ps) echo k8s_etcd_etcd-m_kube-system_5f_1 ;; logs) cat {log} >&2 ;; esac")
    if source == "pod":
        files = {"etcd-master-1_5f/etcd/1.log": log.read_text(), "etcd-master-1_5f/etcd/2.log": "starting\n"}
        for name, text in (files | {"etcd-events-master-1_5f/etcd/0.log": "panic: another etcd\n"}).items():
            path = host.root / f"var/log/pods/kube-system_{name}"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
    runtimes = {"docker.service": "active"} if source == "docker" else {}
    facts = master(host, pods=() if source == "journal" else (POD,), runtimes=runtimes)
    symptoms = etcd_symptoms(host, facts)
    assert ("invalid database" in symptoms.log.fatal, symptoms.is_headless) == (True, True)
    assert any(call.startswith("docker") for call in host.calls) == (source == "docker")


@pytest.mark.parametrize("is_repaired", [False, True])
def test_log_from_before_a_repair_is_ignored(host, is_repaired):
    policy = host.root / "policy.yaml"
    policy.touch()
    log = host.root / "var/log/pods/kube-system_etcd-master-1_5f/etcd/0.log"
    log.parent.mkdir(parents=True)
    log.write_text(f"Error: open {policy}: no such file or directory\n")
    logged_s = policy.stat().st_ctime + (0 if is_repaired else 2)
    os.utime(log, (logged_s, logged_s))
    symptoms = etcd_symptoms(host, master(host, pods=(POD,)))
    assert (symptoms.is_log_outdated, not symptoms.log.fatal) == (is_repaired, is_repaired)
    assert symptoms.existing_files == (str(policy),)


def host_health(host, facts, peers=(), **options):
    query = host_health_query(MASTER, builders.altered(facts, address="127.0.0.1"), peers, **options)
    paths = {"kubeconfig": str(host.root / "admin.conf"), "kubelet_kubeconfig": str(host.root / "kubelet.conf")}
    return read_host_health(ask(host, query.model_copy(update={"values": {**query.values, **paths}})))


@WITHOUT_APPLETS
@pytest.mark.parametrize(("response", "is_ready"), [("ok", True), ('{"message":"Unauthorized"}', None), ("", False)])
def test_api_server_and_its_address_are_tested_apart(host, response, is_ready):
    host.program("curl", f"case $* in *//127.0.0.1:6443/*) printf %s '{response}' ;; esac")
    (host.root / "admin.conf").write_text("    server: https://[::1]\n")
    (host.root / "kubelet.conf").write_text("    server: https://127.0.0.1:6443\n")
    found = host_health(host, master(host))
    assert found.is_api_ready is is_ready
    assert host_health(host, master(host), tests_api=False).is_api_ready is None
    assert [endpoint.answers for endpoint in found.endpoints] == ([False, True] if response else [])


@DASH
def test_peers_and_leases_are_read_from_real_etcd(host):
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.member.parent), socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        for name, year in (("kube-scheduler", 2020), ("kube-controller-manager", 2120)):
            lease = {"kind": "Lease", "spec": {"renewTime": f"{year}-01-01T00:00:00Z", "leaseDurationSeconds": 15}}
            snapshots.put(member, f"/registry/leases/kube-system/{name}", json.dumps(lease).encode())
        expected = {member.peer_url: True, f"http://127.0.0.1:{port}": False}
        found = host_health(host, master(host, member, port=port), [Peer(url, "127.0.0.1", True) for url in expected])
    assert found.peers == expected
    assert found.leases == {"kube-controller-manager": True, "kube-scheduler": False}
