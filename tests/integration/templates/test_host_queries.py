"""The host and volume queries, run on this machine: they collect facts and change nothing."""

import os
import shutil
import subprocess

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.parse_member import parse_live_member
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.outcome import Output, ProbeAnswer
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.verification.evaluators import read_restore_output
from orchestrator.core.verification.restored import evaluate_member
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


def verification_values(host: FakeHost) -> dict[str, object]:
    paths = {"state": host.state, "run": RUN, "data": host.root / "data", "member": host.member}
    endpoints = peer_values(PEER, ABSENT) | client_values(CLIENT, ABSENT, ABSENT)
    return endpoints | paths | {"revision": 5, "starts": host.steps("start.services")}


def inventory_host(host: FakeHost) -> Host:
    """Describe this machine as a master whose configurable paths are all below the host's root."""
    paths = Paths(
        state=f"{host.root}/deep/state",
        kublr=f"{host.programs}/kublr",
        manifests=f"{host.root}/manifests",
        hosts=f"{host.root}/hosts",
    )
    return Host(
        name="master-1", role=Role.MASTER, address="127.0.0.1", node="master-1", paths=paths, units=builders.KUBLR_UNITS
    )


def set_up_master(host: FakeHost) -> None:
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


def observe(host: FakeHost) -> HostFacts:
    query = KUBLR.host_query(inventory_host(host))
    facts = KUBLR.read_host(inventory_host(host), host.facts(query.file, **query.values), 0.0)
    volume = KUBLR.volume_query(inventory_host(host), facts)
    assert volume is not None
    return KUBLR.read_volume(facts, host.facts(volume.file, **volume.values))


def test_master_is_observed(host: FakeHost) -> None:
    set_up_master(host)
    facts = observe(host)
    assert facts.machine.hostname == os.uname().nodename
    assert "127.0.0.1" in facts.machine.own_addresses
    assert facts.machine.units == {"kublr.service": "active"}
    assert facts.member.config is not None
    assert (facts.member.config.member, facts.member.config.data, facts.member.other_data) == (
        "etcd1",
        f"{host.root}/data",
        f"{host.root}/data",
    )
    assert facts.api.port == 7443
    assert not [call for call in host.calls if "svc.cluster" in call], "an unresolvable name takes seconds"
    assert facts.machine.hosts_file == "127.0.0.1 localhost\n"
    assert facts.machine.missing_tools <= {"docker", "kubectl", "curl", "systemd-run"}
    assert facts.faults == ()


def test_bumps_of_earlier_plans_are_known_if_no_member_answers(host: FakeHost) -> None:
    set_up_master(host)
    assert observe(host).markers.bumped_to == 0
    for run, revision in ((RUN, 1_000_048_213), (OTHER_RUN, 2_000_048_213), ("damaged", 10**18), ("unbumped", 0)):
        plan = builders.plan(bump=Bump(amount=7, revision=revision, hash_kv=1) if revision else None)
        directory = host.root / "deep/state" / run
        directory.mkdir(parents=True)
        (directory / "plan.json").write_text(canonical_json(plan))
    assert observe(host).markers.bumped_to == 2_000_048_213


@WITHOUT_APPLETS  # busybox's `du` has no apparent size; hosts have coreutils
def test_volume_is_observed(host: FakeHost) -> None:
    set_up_master(host)
    # The free space of a real disk changes during the test.
    host.program("df", f"""{shutil.which("df")} "$@" | awk 'NR > 1 {{ $4 = {FREE_KIB} }} 1'""")
    facts = observe(host)
    assert facts.volume.data_disk is not None
    assert facts.machine.state_disk is not None
    # The state directory does not exist yet, so the query uses the disk of its nearest parent.
    assert facts.volume.data_disk.device == facts.machine.state_disk.device
    assert facts.volume.data_disk.free_bytes == FREE_KIB << 10
    assert all(call.startswith(("df -P -k ", "df -P -i ")) for call in host.calls if call.startswith("df "))
    assert facts.volume.keeps_beside
    assert facts.volume.data_bytes >= 64_000
    assert facts.volume.members_on_disk == (str(host.member),)
    assert facts.volume.data_entries == ("member",)
    pki = "/etc/kubernetes/pki/etcd"
    assert facts.member.missing_certificates == tuple(
        f"{pki}/{name}" for name in ("ca.crt", "peer.crt", "peer.key", "server.crt", "server.key")
    )
    assert facts.member.live is None
    assert not (host.root / "deep").exists()


@WITHOUT_APPLETS
def test_member_is_found_if_manifest_has_no_data_dir(host: FakeHost) -> None:
    set_up_master(host)
    manifest = host.root / "manifests/etcd.manifest"
    manifest.write_text(manifest.read_text().replace("ETCD_DATA_DIR", "OTHER"))
    assert member_path(host) == str(host.member)
    (host.root / "data/default.etcd").mkdir()
    host.member.rename(host.root / "data/default.etcd/member")
    assert member_path(host) == f"{host.root}/data/default.etcd/member"
    shutil.copytree(host.root / "data/default.etcd", host.root / "data/other")
    assert member_path(host) == str(host.member), "two members are ambiguous, which a check reports"


def member_path(host: FakeHost) -> str:
    config = observe(host).member.config
    assert config is not None
    return config.member_path


def test_queries_change_nothing(host: FakeHost) -> None:
    set_up_master(host)
    before = tree(host.root)
    observe(host)
    host.facts("start/is_restored.sh", **verification_values(host))
    host.facts("observe/run.sh", state=host.state)
    after = tree(host.root)
    del after["calls"]  # the stubs write this file
    assert after == before


def test_live_restore_is_read_from_runtime_unit(host: FakeHost) -> None:
    set_up_master(host)
    host.program("systemctl", 'case "$*" in *ExecStart*docker.service) echo dockerd --live-restore ;; esac')
    host.program("docker", "echo Live Restore Enabled: true")
    assert observe(host).machine.live_restore
    calls = [call for call in host.calls if "=ExecStart " in call or "is-active --quiet --" in call]
    assert [call for call in calls if "kubelet" not in call] == [
        "systemctl show --property=ExecStart -- docker.service",
        "systemctl is-active --quiet -- docker.service",
    ]


@pytest.mark.parametrize(("value", "is_on"), [("", True), (" --debug", True), ("=true", True), ("=false", False)])
def test_live_restore_may_be_switched_off_by_its_flag(host: FakeHost, value: str, is_on: bool) -> None:
    set_up_master(host)
    host.program("systemctl", f'case "$*" in *ExecStart*) echo dockerd --live-restore{value} ;; *) exit 3 ;; esac')
    assert observe(host).machine.live_restore is is_on


def test_stopped_docker_is_not_queried_for_live_restore(host: FakeHost) -> None:
    set_up_master(host)
    host.program("systemctl", "exit 3")
    host.program("docker", "echo Live Restore Enabled: true")
    assert not observe(host).machine.live_restore
    assert not [call for call in host.calls if call.startswith("docker ")]


def test_only_manifests_that_kubelet_runs_are_read(host: FakeHost) -> None:
    set_up_master(host)
    directory = host.root / "manifests"
    (directory / ".hidden").write_text("x")
    (directory / "folder").mkdir()
    (directory / "folder/inside.yaml").write_text("x")
    (host.root / "elsewhere").write_text("linked\n")
    (directory / "link~").symlink_to("../elsewhere")
    (directory / "nowhere").symlink_to("absent")
    (directory / "huge").write_text("x" * 100_001)
    (host.root / "manifests.kr-run").mkdir()
    (host.root / "manifests.kr-run/with a blank").write_text("moved")
    query = KUBLR.host_query(inventory_host(host))
    facts = host.facts(query.file, **query.values)
    manifests = dict(text.split("\n", 1) for name, text in facts.items() if name.startswith("static_pod_"))
    names = ["etcd.manifest", "kube-apiserver.manifest", "link~"]
    assert list(manifests) == [*(f"{directory}/{name}" for name in names), f"{directory}.kr-run/with a blank"]
    assert manifests[f"{directory}/link~"] == "linked\n"
    assert facts["unread_pods"] == f"{directory}/huge\n"
    assert facts["control_plane_traces"] == f"{directory}/kube-apiserver.manifest\n"


@pytest.mark.parametrize(("left", "is_trace"), [("", True), ("kubernetes", True), ("kubernetes/kubelet.conf", False)])
def test_wiped_configuration_is_a_trace_of_a_control_plane(host: FakeHost, left: str, is_trace: bool) -> None:
    (host.root / left).mkdir(parents=True, exist_ok=True)
    query = KUBLR.host_query(inventory_host(host))
    facts = host.facts(query.file, **{**query.values, "manifests": f"{host.root}/kubernetes/manifests"})
    assert bool(facts.get("control_plane_traces")) is is_trace


def test_host_without_manifests_is_not_a_master(host: FakeHost) -> None:
    query = KUBLR.host_query(inventory_host(host))
    facts = host.facts(query.file, **query.values)
    assert not [name for name in facts if name.startswith("static_pod_")]
    assert facts["clock_first"] <= facts["clock_last"]


def test_proof_of_stopped_member_is_no(host: FakeHost) -> None:
    host.write_member()
    data = host.root / "data"
    (data / "restore.db").touch()
    result = host.look("start/is_restored.sh", **verification_values(host))
    output = read_restore_output(Output(0, result.stdout.encode()))
    assert sorted(line.split(" ", 4)[4] for line in output.files.splitlines()) == sorted(
        str(path) for path in host.member.rglob("*") if path.is_file()
    )
    assert output.armed == "restore.db\n"
    assert (output.old_files, output.hashkv_now, output.cluster_id) == ("", "", "")
    assert evaluate_member("master-1", output, RestoredState(5, 1, 7)).answer is ProbeAnswer.NO
    (host.folder / "kept").write_text("none\n")
    assert (
        read_restore_output(
            Output(0, host.look("start/is_restored.sh", **verification_values(host)).stdout.encode())
        ).old_files
        == "none\n"
    )


def test_binary_must_be_executable_file(host: FakeHost) -> None:
    host.program("put-back", "")
    (host.root / "plain").write_text("#!/bin/sh\n")
    executable = {"put-back", str(host.programs / "put-back")}
    for name in (*executable, "absent-program", str(host.root / "absent"), str(host.root / "plain"), str(host.root)):
        assert (host.look("observe/is_program.sh", program=name).returncode == 0) is (name in executable), name
    assert host.calls == [], "the binary must not be run"


@WITHOUT_APPLETS
def test_unresponsive_member_is_queried_once_per_port(host: FakeHost) -> None:
    """A member that started without quorum accepts connections but never responds. All queries would take 30 s."""
    host.write_member()
    host.program("curl", "exit 28")
    values = volume_values(host.member.parent, host.member, "https://127.0.0.1:2380", "https://127.0.0.1:2379")
    facts = host.facts("observe/volume.sh", **values)
    assert parse_live_member(facts) is None
    assert [call.rpartition(" ")[2] for call in host.calls if call.startswith("curl")] == [
        "https://127.0.0.1:2380/version",
        "https://127.0.0.1:2379/version",
    ]


@pytest.mark.parametrize(("functions", "code"), [("whole whole", 0), ("whole cut", 1), ("cut whole", 1)])
def test_query_fails_if_one_of_its_halves_is_cut_short(host: FakeHost, functions: str, code: int) -> None:
    library = "".join(read_templates()[f"host/lib/facts/{name}.sh"] for name in ("facts", "side_by_side"))
    text = f"{library}whole() {{ fact a echo 1; }}\ncut() {{ whole; exit 2; }}\nside_by_side {functions}"
    assert subprocess.run((*host.shell, "-c", text), check=False).returncode == code


def test_missing_data_directory_has_a_disk_unless_its_own_is_not_mounted(host: FakeHost) -> None:
    data = host.root / "disk/lib/etcd"
    values = volume_values(data, data / "member", "http://127.0.0.1:1", "http://127.0.0.1:1")
    host.program("findmnt", "echo /")
    assert host.facts("observe/volume.sh", **values)["parent_disk"].strip()
    host.program("findmnt", f"echo '{host.root}/disk'")
    assert not host.facts("observe/volume.sh", **values).get("parent_disk", "").strip()


@pytest.mark.parametrize("remains", ["snap/db", "wal/0.wal", "."])
def test_member_in_a_subdirectory_is_found_by_any_remains(host: FakeHost, remains: str) -> None:
    data = host.root / "volume"
    (data / "db/member" / remains).mkdir(parents=True)
    values = volume_values(data, data / "member", "http://127.0.0.1:1", "http://127.0.0.1:1")
    assert f"member {data}/db/member\n" in host.facts("observe/volume.sh", **values | {"seek": "yes"})["real_paths"]


def test_empty_file_does_not_count_as_installed(host: FakeHost) -> None:
    paths = [host.root / name for name in ("a key", "empty", "absent")]
    paths[0].write_text("key")
    paths[1].touch()
    assert host.look("observe/existing.sh", paths=paths).stdout == f"{paths[0]}\n"
