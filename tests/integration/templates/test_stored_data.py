"""What is read from the data of a real, stopped etcd predicts whether another version starts on it."""

from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.core.checks import blockers
from orchestrator.core.checks.etcd import check_etcd_version
from orchestrator.core.hosts.host_facts import HostFacts, MemberFacts
from orchestrator.core.hosts.stored_data import StoredData, parse_stored_data
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.verification.exits import explain_lasting_exit
from orchestrator.etcd.versions import minor_version
from tests.integration.templates.host import FakeHost

OBJECTS = {
    "secrets/shop/a": b"k8s:enc:aescbc:v1:key1:\xff\n\0" * 30,
    "secrets/shop/b": b"k8s\0plain!",
    "example.com/widgets/c": b"k8s:enc:kms:v2:vault:\x01",
    "configmaps/shop/notes": b"k8s\0 about k8s:enc:aescbc:v1:other:",
    "pods/kube-system/kube-apiserver-m1": b"k8s\0\n\0kube-apiserver:v1.34.3\x1a",
    "pods/tenant/kube-apiserver-0": b"k8s\0\n\0kube-apiserver:v1.37.0\x1a",
}


def read(host: FakeHost, data: Path) -> StoredData | None:
    result = host.look("observe/stored_data.sh", prefix="/registry/", members=(f"{data}.kept", f"{data}/member"))
    return parse_stored_data("the data", parse_facts(result.stdout))


def lasting_exit(host: FakeHost, member: snapshots.Member, data: Path, version: str, *flags: str) -> str:
    with snapshots.start(member, data, *flags, tools=snapshots.tools_of(version)) as process:
        try:
            process.wait(timeout=20)
        finally:
            process.kill()
    host.steps("start.services").mkdir(parents=True, exist_ok=True)
    host.program("docker", "exit 1")
    host.program("journalctl", f"tail -n 400 '{data}.log'")
    return explain_lasting_exit(host.look("observe/last_words.sh", state=host.state, run=host.run).stdout) or ""


@pytest.mark.every_shell
def test_versions_size_and_keys_are_read(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "etcd"):
        snapshots.wait_for_cluster_version(member)
        for key, value in OBJECTS.items():
            snapshots.put(member, f"/registry/{key}", value)
        snapshots.commit(member)
    data = read(host, tmp_path / "etcd")
    assert data is not None
    assert data.etcd_version == minor_version(snapshots.INSTALLED_VERSION)
    assert 0 < (data.size_bytes or 0) <= (tmp_path / "etcd/member/snap/db").stat().st_size
    assert data.kubernetes_version == "1.34.3"
    assert data.stored_with == {
        "secrets": ("aescbc key1", "identity"),
        "widgets.example.com": ("kms vault",),
        "configmaps": ("identity",),
        "pods": ("identity",),
    }


def test_damaged_data_is_unknown_and_missing_data_is_none(host: FakeHost, tmp_path: Path) -> None:
    assert read(host, tmp_path / "etcd") is None
    (tmp_path / "etcd.kept/snap").mkdir(parents=True)
    (tmp_path / "etcd.kept/snap/db").write_text("destroyed")
    assert read(host, tmp_path / "etcd") == StoredData("the data")


@pytest.mark.parametrize("flag", ["--no-such-timeout=1", "--snapshot-count=many", "--heartbeat-interval=9000"])
def test_bad_flag_is_a_lasting_exit(host: FakeHost, tmp_path: Path, flag: str) -> None:
    (member,) = snapshots.members("etcd0")
    assert "correct its flags" in lasting_exit(host, member, tmp_path / "etcd", snapshots.INSTALLED_VERSION, flag)


@pytest.mark.full
@pytest.mark.parametrize(("written", "server"), [("3.5.16", "3.4.23"), ("3.6.16", "3.5.16"), ("3.7.3", "3.6.16")])
def test_older_etcd_is_blocked_and_exits_for_good(host: FakeHost, tmp_path: Path, written: str, server: str) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "etcd", tools=snapshots.tools_of(written)):
        snapshots.wait_for_cluster_version(member)
        snapshots.put(member, "/registry/pods/a/b", b"x")
        snapshots.commit(member)
    data = read(host, tmp_path / "etcd")
    assert data is not None
    assert not list(check_etcd_version(HostFacts("m1", member=MemberFacts(installed=written)), data))
    assert blockers(check_etcd_version(HostFacts("m1", member=MemberFacts(installed=server)), data))
    assert "the version of etcd that wrote the data" in lasting_exit(host, member, tmp_path / "etcd", server)
