"""The looks at a host and its data volume, on this machine: they find the facts and change nothing."""

from __future__ import annotations

import os
import shutil

import pytest

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.outcome import Output, ProbeAnswer
from orchestrator.core.model.restored import RestoredState
from orchestrator.core.proof.judges import read_restore_output
from orchestrator.core.proof.restored import judge_member
from orchestrator.distros import KUBLR
from orchestrator.etcd.details import Bump
from orchestrator.frozen import canonical_json
from tests.integration.templates.host import (
    ABSENT,
    OTHER_RUN,
    RUN,
    WITHOUT_APPLETS,
    FakeHost,
    client_values,
    peer_values,
    tree,
    volume_values,
)
from tests.support import builders
from tests.unit.distros.pods import part
from tests.unit.distros.recordings import recorded

PEER, CLIENT = "https://127.0.0.1:1", "https://127.0.0.1:1"
FREE_KIB = 123_456_789


def proof_values(host: FakeHost) -> dict[str, object]:
    place = {"state": host.state, "run": RUN, "data": host.root / "data", "member": host.member}
    asked = peer_values(PEER, ABSENT) | client_values(CLIENT, ABSENT, ABSENT)
    return asked | place | {"revision": 5, "starts": host.steps("start.services")}


def declared(host: FakeHost) -> Host:
    """This machine as a master: all paths that the inventory can set are below the host's folder."""
    paths = Paths(
        state=f"{host.root}/deep/state",
        kublr=f"{host.programs}/kublr",
        manifests=f"{host.root}/manifests",
        hosts=f"{host.root}/hosts",
    )
    return Host(
        name="master-1", role=Role.MASTER, address="127.0.0.1", node="master-1", paths=paths, units=builders.KUBLR_UNITS
    )


def furnish(host: FakeHost) -> None:
    (host.root / "manifests").mkdir()
    manifest = recorded("master")["static_pod_1"].partition("\n")[2].replace("/mnt/master-pd/etcd", f"{host.root}/data")
    (host.root / "manifests/etcd.manifest").write_text(manifest)
    words = ("--secure-port=7443", "--service-account-issuer=https://kubernetes.default.svc.cluster.local")
    (host.root / "manifests/kube-apiserver.manifest").write_text(part("kube-apiserver", *words))
    (host.root / "hosts").write_text("127.0.0.1 localhost\n")
    host.program("kublr", f"echo etcd_storage: {{path: {host.root}/data}}")
    host.program("systemctl", "printf 'Id=kublr.service\\nLoadState=loaded\\nActiveState=active\\n'")
    host.program("getent", "exit 2")
    host.write_member()


def observed(host: FakeHost) -> HostFacts:
    look = KUBLR.host_query(declared(host))
    view = KUBLR.read_host(declared(host), host.facts(look.file, **look.values), 0.0)
    volume = KUBLR.volume_query(declared(host), view)
    assert volume is not None
    return KUBLR.read_volume(view, host.facts(volume.file, **volume.values))


def test_master_is_observed(host: FakeHost) -> None:
    furnish(host)
    view = observed(host)
    assert view.machine.hostname == os.uname().nodename
    assert "127.0.0.1" in view.machine.own_addresses
    assert view.machine.units == {"kublr.service": "active"}
    assert view.member.config is not None
    assert (view.member.config.member, view.member.config.data, view.member.other_data) == (
        "etcd1",
        f"{host.root}/data",
        f"{host.root}/data",
    )
    assert view.api.port == 7443
    assert not [call for call in host.calls if "svc.cluster" in call], "a name that nobody resolves takes seconds"
    assert view.machine.hosts_file == "127.0.0.1 localhost\n"
    assert view.machine.missing_tools <= {"docker", "kubectl", "curl", "systemd-run"}
    assert view.faults == ()


def test_bumps_of_earlier_plans_are_known_if_no_member_answers(host: FakeHost) -> None:
    furnish(host)
    assert observed(host).markers.bumped_to == 0
    for run, revision in ((RUN, 1_000_048_213), (OTHER_RUN, 2_000_048_213), ("damaged", 10**18), ("unbumped", 0)):
        made = builders.plan(bump=Bump(amount=7, revision=revision, hash_kv=1) if revision else None)
        folder = host.root / "deep/state" / run
        folder.mkdir(parents=True)
        (folder / "plan.json").write_text(canonical_json(made))
    assert observed(host).markers.bumped_to == 2_000_048_213


@WITHOUT_APPLETS  # busybox's `du` has no apparent size; hosts have coreutils
def test_volume_is_observed(host: FakeHost) -> None:
    furnish(host)
    # The free space of a real disk changes while the test looks.
    host.program("df", f"""{shutil.which("df")} "$@" | awk 'NR > 1 {{ $4 = {FREE_KIB} }} 1'""")
    view = observed(host)
    assert view.volume.data_disk is not None
    assert view.machine.state_disk is not None
    # The state folder does not exist yet: the look uses the disk of the nearest parent folder.
    assert view.volume.data_disk.device == view.machine.state_disk.device
    assert view.volume.data_disk.free_bytes == FREE_KIB << 10
    assert all(call.startswith(("df -P -k ", "df -P -i ")) for call in host.calls if call.startswith("df "))
    assert view.volume.keeps_beside
    assert view.volume.data_bytes >= 64_000
    assert view.volume.members_on_disk == (str(host.member),)
    assert view.volume.data_entries == ("member",)
    pki = "/etc/kubernetes/pki/etcd"
    assert view.member.missing_certificates == tuple(
        f"{pki}/{name}" for name in ("ca.crt", "peer.crt", "peer.key", "server.crt", "server.key")
    )
    assert view.member.live is None
    assert not (host.root / "deep").exists()


@WITHOUT_APPLETS
def test_member_is_found_where_the_manifest_does_not_say(host: FakeHost) -> None:
    furnish(host)
    manifest = host.root / "manifests/etcd.manifest"
    manifest.write_text(manifest.read_text().replace("ETCD_DATA_DIR", "OTHER"))
    assert found(host) == str(host.member)
    (host.root / "data/default.etcd").mkdir()
    host.member.rename(host.root / "data/default.etcd/member")
    assert found(host) == f"{host.root}/data/default.etcd/member"
    shutil.copytree(host.root / "data/default.etcd", host.root / "data/other")
    assert found(host) == str(host.member), "two are a contradiction, which a check reports"


def found(host: FakeHost) -> str:
    config = observed(host).member.config
    assert config is not None
    return config.member_path


def test_looks_change_nothing(host: FakeHost) -> None:
    furnish(host)
    before = tree(host.root)
    observed(host)
    host.facts("start/is_restored.sh", **proof_values(host))
    host.facts("observe/run.sh", state=host.state)
    after = tree(host.root)
    del after["calls"]  # the fake programs write this file
    assert after == before


def test_live_restore_is_asked_of_runtime_unit(host: FakeHost) -> None:
    furnish(host)
    host.program("systemctl", 'case "$*" in *ExecStart*docker.service) echo dockerd --live-restore ;; esac')
    host.program("docker", "echo Live Restore Enabled: true")
    assert observed(host).machine.live_restore
    asked = [call for call in host.calls if "=ExecStart " in call or "is-active --quiet --" in call]
    assert asked == [
        "systemctl show --property=ExecStart -- docker.service",
        "systemctl is-active --quiet -- docker.service",
    ]


@pytest.mark.parametrize(("value", "is_on"), [("", True), (" --debug", True), ("=true", True), ("=false", False)])
def test_live_restore_may_be_switched_off_by_its_flag(host: FakeHost, value: str, is_on: bool) -> None:
    furnish(host)
    host.program("systemctl", f'case "$*" in *ExecStart*) echo dockerd --live-restore{value} ;; *) exit 3 ;; esac')
    assert observed(host).machine.live_restore is is_on


def test_live_restore_is_not_asked_of_docker_that_is_down(host: FakeHost) -> None:
    furnish(host)
    host.program("systemctl", "exit 3")
    host.program("docker", "echo Live Restore Enabled: true")
    assert not observed(host).machine.live_restore
    assert not [call for call in host.calls if call.startswith("docker ")]


def test_files_are_those_that_kubelet_runs(host: FakeHost) -> None:
    furnish(host)
    folder = host.root / "manifests"
    (folder / ".hidden").write_text("x")
    (folder / "folder").mkdir()
    (folder / "folder/inside.yaml").write_text("x")
    (host.root / "elsewhere").write_text("linked\n")
    (folder / "link~").symlink_to("../elsewhere")
    (folder / "nowhere").symlink_to("absent")
    (folder / "huge").write_text("x" * 100_001)
    (host.root / "manifests.kr-run").mkdir()
    (host.root / "manifests.kr-run/with a blank").write_text("moved")
    look = KUBLR.host_query(declared(host))
    facts = host.facts(look.file, **look.values)
    found = dict(text.split("\n", 1) for name, text in facts.items() if name.startswith("static_pod_"))
    names = ["etcd.manifest", "kube-apiserver.manifest", "link~"]
    assert list(found) == [*(f"{folder}/{name}" for name in names), f"{folder}.kr-run/with a blank"]
    assert found[f"{folder}/link~"] == "linked\n"
    assert facts["unread_pods"] == f"{folder}/huge\n"


def test_host_without_manifests_is_not_a_master(host: FakeHost) -> None:
    look = KUBLR.host_query(declared(host))
    facts = host.facts(look.file, **look.values)
    assert not [name for name in facts if name.startswith("static_pod_")]
    assert facts["clock_first"] <= facts["clock_last"]


def test_proof_of_stopped_member_is_no(host: FakeHost) -> None:
    host.write_member()
    data = host.root / "data"
    (data / "restore.db").touch()
    ended = host.look("start/is_restored.sh", **proof_values(host))
    shown = read_restore_output(Output(0, ended.stdout.encode()))
    assert sorted(line.split(" ", 4)[4] for line in shown.files.splitlines()) == sorted(
        str(path) for path in host.member.rglob("*") if path.is_file()
    )
    assert shown.armed == "restore.db\n"
    assert (shown.old_files, shown.hashkv_now, shown.cluster_id) == ("", "", "")
    assert judge_member("master-1", shown, RestoredState(5, 1, 7)).answer is ProbeAnswer.NO
    (host.folder / "kept").write_text("none\n")
    assert (
        read_restore_output(
            Output(0, host.look("start/is_restored.sh", **proof_values(host)).stdout.encode())
        ).old_files
        == "none\n"
    )


def test_program_must_be_executable_file(host: FakeHost) -> None:
    host.program("put-back", "")
    (host.root / "plain").write_text("#!/bin/sh\n")
    there = {"put-back", str(host.programs / "put-back")}
    for name in (*there, "absent-program", str(host.root / "absent"), str(host.root / "plain"), str(host.root)):
        assert (host.look("observe/is_program.sh", program=name).returncode == 0) is (name in there), name
    assert host.calls == [], "it was looked at, and not run"


@WITHOUT_APPLETS
def test_a_silent_member_is_asked_once_on_each_port(host: FakeHost) -> None:
    """One that has started without a quorum takes connections of clients and never answers. All questions together took
    half a minute, when the operator could least spare it."""
    host.write_member()
    host.program("curl", "exit 28")
    where = volume_values(host.member.parent, host.member, "https://127.0.0.1:2380", "https://127.0.0.1:2379")
    facts = host.facts("observe/volume.sh", **where)
    assert parse_live_member(facts) is None
    assert [call.rpartition(" ")[2] for call in host.calls if call.startswith("curl")] == [
        "https://127.0.0.1:2380/version",
        "https://127.0.0.1:2379/version",
    ]
