"""The queries for evidence, on real keys and on the files of a real, stopped etcd."""

import os
import subprocess
from pathlib import Path

from harness import snapshots
from harness.kubernetes_objects import pod_bytes
from orchestrator.app.check.evidence import read_mirrored_pods
from orchestrator.core.diagnosis.observations.file_states import read_file_states
from tests.integration.templates.host import FakeHost


def test_flaws_are_found_in_named_files_and_in_those_of_a_stopped_kubelet(host: FakeHost, tmp_path: Path) -> None:
    folder = tmp_path / "files"
    folder.mkdir()
    for name in "ab":
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a"
        subprocess.run([*request.split(), "-keyout", f"{name}.key", "-out", f"{name}.crt"], cwd=folder, check=True)
    (folder / "cut.crt").write_text((folder / "a.crt").read_text()[:200])
    (folder / "flags.env").touch()
    (folder / "kubelet.conf").write_text(f"    client-certificate: {folder}/current.pem\n")
    command = f"argv[]=kubelet --config={folder}/config.yaml --kubeconfig={folder}/kubelet.conf"
    unit = f"ExecStart={{ path=/nowhere ; {command} }}\nEnvironmentFiles={folder}/flags.env (ignore_errors=yes)"
    host.program("systemctl", f"echo '{unit}'")

    facts = host.facts(
        "observe/file_states.sh",
        state=f"{folder}/none",
        manifests=f"{folder}/none",
        kubelet="kubelet.service",
        units="etcd.service",
        pairs=f"{folder}/a.crt {folder}/a.key\n{folder}/a.crt {folder}/b.key",
        files=tuple(f"{folder}/{name}" for name in ("a.crt", "a.key", "cut.crt", "gone.key")),
    )

    states = read_file_states(facts)
    assert {Path(path).name: file.condition for path, file in states.files.items() if str(folder) in path} == {
        **dict.fromkeys(("a.crt", "a.key", "kubelet.conf"), "present"),
        **dict.fromkeys(("gone.key", "config.yaml", "current.pem"), "missing"),
        "cut.crt": "malformed",
        "flags.env": "empty",
    }
    assert states.mismatches == ((f"{folder}/a.crt", f"{folder}/b.key"),)
    assert states.age_s(f"{folder}/gone.key") < 60


def test_neither_a_move_by_a_run_nor_a_spelling_is_a_change(host: FakeHost, tmp_path: Path) -> None:
    moved = tmp_path / "moved"
    moved.write_text("socket: /run/a.sock\n")
    os.utime(moved, (1000, 1000))
    respelled = tmp_path / "respelled"
    respelled.write_text("# a remark\n\nsocket: /var/run/a.sock\n")
    step = tmp_path / "runs/run/steps/api.start/1"
    step.mkdir(parents=True)
    (step / "started").touch()
    moved = moved.rename(tmp_path / "back")
    (step / "exit").touch()
    host.program("systemctl", "true")

    values = {"state": f"{tmp_path}/runs", "manifests": f"{tmp_path}/none", "kubelet": "kubelet", "units": "etcd"}
    states = read_file_states(host.facts("observe/file_states.sh", files=(str(moved), str(respelled)), **values))

    assert states.files[str(moved)].changed_s == 1000
    assert states.sha256(str(moved)) == states.sha256(str(respelled))


def test_last_versions_of_a_mirror_pod_are_read_from_the_database_and_the_wal(host: FakeHost, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "etcd"):
        for node, day in (("m1", 1), ("m1", 2), ("m1", 3), ("m1", 4), ("m1", 4), ("m10", 5)):
            pod = pod_bytes("kube-scheduler", node, f"v1.34.{day}", seen=f"2026-01-0{day}T10:00:00.123456789+01:00")
            snapshots.put(member, f"/registry/pods/kube-system/kube-scheduler-{node}", pod)
        snapshots.commit(member)
    for directory in ("snap", "wal"):
        facts = host.facts("observe/mirror_pods.sh", node="m1", directories=(f"{tmp_path}/etcd/member/{directory}",))
        images = [pod.image for _, pod in read_mirrored_pods(facts)]
        assert images == [f"kube-scheduler:v1.34.{day}" for day in (2, 3, 4)]
