"""What `check` finds on a host whose real etcd is down or has lost its data."""

import subprocess
import time
from dataclasses import replace

import pytest

from orchestrator.adapters.ssh.command_text import query_argv_and_stdin
from orchestrator.core.checks.causes import find_etcd_cause
from orchestrator.core.checks.clues import Clues
from orchestrator.core.checks.diagnosis import Selection, diagnose
from orchestrator.core.hosts.fact_blocks import parse_facts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.hosts.symptoms import (
    Symptoms,
    earlier_data_query,
    read_earlier_data,
    read_symptoms,
    symptoms_query,
)
from orchestrator.errors import suggest_command
from tests.integration.templates.host import WITHOUT_APPLETS, volume_values
from tests.support import builders, snapshots
from tests.support.kubernetes_objects import object_bytes

INVENTORY = builders.inventory(1)
MASTER = INVENTORY.host("master-1")
POD = StaticPod("/etcd.yaml", ControlPlaneComponent.ETCD, "etcd", "kube-system", container="etcd")
DASH = pytest.mark.parametrize("host", ["dash"], indirect=True)


def ask(host, query):
    """Run a query with the machine's own directories redirected into the host's root."""
    text = builders.scripts()[query.file].replace("/var/lib/etcd* /var/backups /root /home /tmp /var/tmp", "")
    for path in ("/var/log/pods", "/etc/fstab", "/etc/systemd"):
        text = text.replace(path, f"{host.root}{path}")
    words, stdin = query_argv_and_stdin(query.command(text))
    result = host._run_shell((*host.shell, *words[words.index("sh") + 1 :]), stdin.decode())
    assert result.returncode == 0, result.stderr
    return parse_facts(result.stdout)


def master(host, member=None, **changes):
    (facts,) = builders.masters(1).values()
    config = replace(facts.member.config, data=str(host.member.parent), member_path=str(host.member))
    if member:
        config = replace(config, client_url=member.client_url)
        values = volume_values(host.member.parent, host.member, member.peer_url, member.client_url)
        changes["live"] = parse_live_member(host.facts("observe/volume.sh", shared=(), **values))
    return builders.altered(facts, config=config, **changes)


def fill(member, uid):
    snapshots.put(member, "/registry/namespaces/kube-system", object_bytes("v1", "Namespace", "", "kube-system", uid))
    for number in range(20):
        snapshots.put(member, f"/registry/pods/web/{number}", b"x")


def diagnosis(host, member):
    facts = master(host, member)
    clues = Clues(earlier={facts.host: read_earlier_data(ask(host, earlier_data_query(facts)))}, now_s=time.time())
    return diagnose(INVENTORY, {facts.host: facts}, (), Selection(), clues)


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
        sentence = diagnosis(host, member).sentence
    assert "21 keys were deleted at revision 23" in sentence
    assert "restore --at 22" in sentence


@DASH
def test_moved_data_is_found_and_can_be_moved_back(host):
    (member,), aside = snapshots.members("a"), host.member.with_name("member bak")
    with snapshots.running(member, host.member.parent):
        fill(member, "old-uid")
    host.member.rename(aside)
    with snapshots.running(member, host.member.parent):
        fill(member, "new-uid")
        assert diagnosis(host, member).command == suggest_command(
            "salvage", from_=f"master-1:{aside}", to="salvaged.db"
        )

    subprocess.run(["rm", "-r", host.member], check=True)
    facts = master(host, members_on_disk=(), data_entries=())
    earlier = read_earlier_data(ask(host, earlier_data_query(facts)))
    subprocess.run(["sh", "-c", find_etcd_cause(MASTER, facts, Symptoms(), earlier).command], check=True)
    with snapshots.running(member, host.member.parent):
        assert master(host, member).member.live.kube_system_uid == "old-uid"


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
    symptoms = read_symptoms(ask(host, symptoms_query(MASTER, facts)))
    assert ("invalid database" in symptoms.etcd_log.fatal, symptoms.is_headless) == (True, True)
    assert any(call.startswith("docker") for call in host.calls) == (source == "docker")


@WITHOUT_APPLETS
@pytest.mark.parametrize(("response", "is_down"), [("ok", False), ('{"message":"Unauthorized"}', False), ("", True)])
def test_logs_are_read_only_if_the_api_server_is_down(host, response, is_down):
    host.program("curl", f"printf %s '{response}'")
    host.program("journalctl", "")
    facts = builders.masters(1, quorum=True)["master-1"]
    symptoms = read_symptoms(ask(host, symptoms_query(MASTER, facts)))
    assert (symptoms.api_unready is not None, any("journalctl" in call for call in host.calls)) == (is_down, is_down)
