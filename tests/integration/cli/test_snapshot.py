"""The `snapshot` commands as subprocesses: exit codes, text output and JSON."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness import snapshots
from harness.kubernetes_objects import lease_bytes, node_bytes, object_bytes, pod_bytes
from harness.laptop import Laptop
from harness.terminal import Terminal
from orchestrator.adapters.stores.codec import compress_and_encrypt, make_codec_options
from tests.integration.cli.command import document, orchestrator
from tests.support.age_keys import make_age_key

RENEWED_AT = "2026-11-20T03:10:07+00:00"


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A store with two Nodes, a lease, and a few objects."""
    from datetime import datetime

    directory = tmp_path_factory.mktemp("kubernetes")
    at = datetime.fromisoformat(RENEWED_AT)
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, directory / "data"):
        for name in ("node-a", "node-b"):
            snapshots.put(member, f"/registry/minions/{name}", node_bytes(name, True, at))
        snapshots.put(member, "/registry/leases/kube-node-lease/node-a", lease_bytes("node-a", "node-a", at))
        snapshots.put(
            member, "/registry/secrets/default/password", object_bytes("v1", "Secret", "default", "password", "")
        )
        snapshots.put(member, "/registry/secrets/default/hidden", b"k8s:enc:aescbc:v1:key1:x")
        for number in range(3):
            snapshots.put(member, f"/registry/configmaps/default/map-{number}", b"k8s\0")
        return snapshots.save(member, directory / "backup.db")


def test_intact_file_is_verified(path: Path) -> None:
    result = orchestrator("verify", path)
    assert result.code == 0
    assert result.out.splitlines()[0].split() == ["result", "intact"]
    report = document("verify", path)
    assert (report["is_whole"], report["trailer"], report["damages"]) == (True, "fits", [])


def test_inspection_shows_the_versions_of_kubernetes(path: Path, tmp_path: Path) -> None:
    assert "unknown: no API server" in orchestrator("inspect", path).out
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        for node, tag in (("a", "v1.34.3"), ("b", "v1.33.4")):
            snapshots.put(member, f"/registry/pods/kube-system/{node}", pod_bytes("kube-apiserver", node, tag))
        halfway = snapshots.save(member, tmp_path / "halfway.db")
    assert document("inspect", halfway)["kubernetes_versions"] == ["1.33.4", "1.34.3"]


def test_damaged_file_is_refused_with_advice(path: Path, tmp_path: Path) -> None:
    damaged = tmp_path / "damaged.db"
    data = bytearray(path.read_bytes())
    data[-40] ^= 1
    damaged.write_bytes(data)
    result = orchestrator("verify", damaged)
    assert result.code == 3
    assert "NOT intact: do not restore it" in result.out
    assert result.err.splitlines()[-1].startswith(f"error: {damaged} is damaged or incomplete: take another backup")
    refused = orchestrator("inspect", damaged)
    assert refused.code == 3
    assert "was altered" in refused.err


def test_inspect_prints_etcd_and_kubernetes_details(path: Path) -> None:
    result = orchestrator("inspect", path)
    assert result.code == 0
    status = snapshots.status(path)
    assert f"{status['hash']:x}, as `etcdutl snapshot status` prints it" in result.out
    assert "2: node-a, node-b" in result.out
    assert "2026-11-20 03:10:07 UTC" in result.out
    assert any(line.split() == ["3", "configmaps", "default", "3"] for line in result.out.splitlines())


def test_inspect_as_json(path: Path) -> None:
    urls = "etcd0=http://10.0.0.1:2380,etcd1=http://10.0.0.2:2380"
    report = document("inspect", path, "--initial-cluster", urls, "--token", "fresh", "--bump-revision", "1000")
    status = snapshots.status(path)
    assert (report["format"], report["kind"]) == (1, "snapshot")
    assert report["details"]["status_hash"] == status["hash"]
    assert report["snapshot"]["total_entries"] == status["totalKey"]
    assert report["contents"]["newest_renewal_utc"] == RENEWED_AT
    assert sorted(report["ids"]["members"]) == ["etcd0", "etcd1"]
    assert report["bump"]["revision"] == report["snapshot"]["last_entry_revision"] + 1000


def test_malformed_initial_cluster_is_usage_error(path: Path) -> None:
    result = orchestrator("inspect", path, "--initial-cluster", "etcd0")
    assert result.code == 64
    assert "is not NAME=URL" in result.err


def test_missing_obstore_extra_prints_install_command() -> None:
    text = "import sys; sys.modules['obstore'] = None; from orchestrator.cli.main import main; main()"
    argv = [sys.executable, "-c", text, "snapshot", "verify", "s3://bucket/x.db"]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.returncode == 64
    assert "not installed: obstore" in result.stderr
    assert result.stderr.splitlines()[-1] == "next: pipx inject etcd-orchestrator obstore"
    assert "pip install obstore" in result.stderr


def test_encrypted_file_needs_identity(path: Path, tmp_path: Path) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    file = tmp_path / "backup.db.age"
    file.write_bytes(path.read_bytes())
    compress_and_encrypt(file, make_codec_options("", [recipient]))
    refused = orchestrator("verify", file)
    assert refused.code == 64
    assert f"error: {file} is encrypted: pass your secret key with --identity FILE" in refused.err
    assert refused.err.endswith(f"next: orchestrator snapshot verify {file} --identity FILE\n")
    assert document("verify", file, "--identity", key)["is_whole"]

    with Terminal(Laptop(tmp_path / "laptop", None), "snapshot", "verify", "--", file) as terminal:
        terminal.until("your secret key")
        terminal.type("AGE-SECRET-KEY-1\n")
        terminal.until("There is no such file")
        terminal.type(f"{key}\n")
        assert terminal.end() == 0
    assert terminal.seen.count(b"AGE-SECRET-KEY-1") == 1, "only the terminal's echo"

    with Terminal(Laptop(tmp_path / "script", None), "snapshot", "verify", "--json", file) as terminal:
        assert terminal.end() == 64
    assert b"Path of the file" not in terminal.seen


def test_file_on_master_needs_inventory() -> None:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", "verify", "master-1:/backup.db"]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.returncode == 64
    assert "specify one with -i" in result.stderr


def test_objects_are_listed_and_printed(path: Path) -> None:
    assert document("ls", path)["resources"][0] == {"resource": "configmaps", "namespace": "default", "objects": 3}
    nodes = document("ls", path, "no")["objects"]
    assert [(node["resource"], node["name"]) for node in nodes] == [("nodes", "node-a"), ("nodes", "node-b")]
    result = orchestrator("get", path, "node/node-a", "-o", "json")
    assert result.code == 0, result
    assert json.loads(result.out)["metadata"] == {"name": "node-a", "resourceVersion": str(nodes[0]["revision"])}
    assert orchestrator("get", path, "node/node-a").out.startswith("apiVersion: v1\nkind: Node\nmetadata:\n")


def test_secrets_need_show_secrets_option(path: Path) -> None:
    result = orchestrator("get", path, "secret/password", "-n", "default", "-o", "raw")
    assert (result.code, result.out, result.err) == (64, "", "error: this is a Secret: add --show-secrets\n")


def test_unreadable_object_does_not_hide_others(path: Path) -> None:
    result = orchestrator("get", path, "secrets", "--show-secrets", "--quiet")
    assert (result.code, result.out.splitlines()[-2:]) == (3, ["  namespace: default", result.out.splitlines()[-1]])
    assert "error: cannot read 1 object: secrets default/hidden: the object is encrypted at rest" in result.err


def test_missing_object_is_usage_error(path: Path) -> None:
    result = orchestrator("get", path, "node/node-c")
    assert (result.code, result.out, result.err) == (64, "", "error: the snapshot has no nodes/node-c\n")


def test_diff_lists_changed_objects(path: Path, tmp_path: Path) -> None:
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.put(member, "/registry/configmaps/default/map-0", b"k8s\0")
        snapshots.put(member, "/registry/configmaps/default/map-1", b"k8s\0changed")
        snapshots.put(member, "/registry/configmaps/shop/new", b"k8s\0")
        other = snapshots.save(member, tmp_path / "other.db")
    assert orchestrator("diff", path, other).out.splitlines() == [
        "~ configmaps default/map-1",
        "- configmaps default/map-2",
        "+ configmaps shop/new",
        "- leases kube-node-lease/node-a",
        "- nodes node-a",
        "- nodes node-b",
        "- secrets default/password",
        "- secrets default/hidden",
    ]
    assert "~ configmaps default/map-1\n    cannot be read: " in orchestrator("diff", path, other, "--values").out
