"""`snapshot verify` and `snapshot inspect` as a user types them: exit codes, what is printed, and the JSON."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from orchestrator.adapters.stores.codec import compress_and_encrypt, make_codec_options
from tests.integration.cli.command import document, orchestrator
from tests.support import snapshots
from tests.support.age_keys import make_age_key
from tests.support.kubernetes_objects import lease_bytes, node_bytes, object_bytes

MOMENT = "2026-11-20T03:10:07+00:00"


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A store with two Nodes, a lease, and a few objects."""
    from datetime import datetime

    folder = tmp_path_factory.mktemp("kubernetes")
    at = datetime.fromisoformat(MOMENT)
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, folder / "data"):
        for name in ("node-a", "node-b"):
            snapshots.put(member, f"/registry/minions/{name}", node_bytes(name, True, at))
        snapshots.put(member, "/registry/leases/kube-node-lease/node-a", lease_bytes("node-a", "node-a", at))
        snapshots.put(
            member, "/registry/secrets/default/password", object_bytes("v1", "Secret", "default", "password", "")
        )
        snapshots.put(member, "/registry/secrets/default/hidden", b"k8s:enc:aescbc:v1:key1:x")
        for number in range(3):
            snapshots.put(member, f"/registry/configmaps/default/map-{number}", b"k8s\0")
        return snapshots.save(member, folder / "backup.db")


def test_a_whole_file(path: Path) -> None:
    ended = orchestrator("verify", path)
    assert ended.code == 0
    assert ended.out.splitlines()[0].split() == ["result", "intact"]
    found = document("verify", path)
    assert (found["is_whole"], found["trailer"], found["damages"]) == (True, "fits", [])


def test_a_damaged_file_says_what_is_next(path: Path, tmp_path: Path) -> None:
    damaged = tmp_path / "damaged.db"
    data = bytearray(path.read_bytes())
    data[-40] ^= 1
    damaged.write_bytes(data)
    ended = orchestrator("verify", damaged)
    assert ended.code == 3
    assert "NOT intact: do not restore it" in ended.out
    assert ended.err.splitlines()[-1].startswith(f"error: {damaged} is damaged or incomplete: take another backup")
    refused = orchestrator("inspect", damaged)
    assert refused.code == 3
    assert "was altered" in refused.err


def test_a_file_that_is_not_there(tmp_path: Path) -> None:
    for command in ("verify", "inspect"):
        ended = orchestrator(command, tmp_path / "absent.db")
        assert ended.code == 64
        assert f"next: ls -l {tmp_path}/absent.db" in ended.err


def test_inspect_tells_what_etcd_and_kubernetes_have_in_it(path: Path) -> None:
    ended = orchestrator("inspect", path)
    assert ended.code == 0
    status = snapshots.status(path)
    assert f"{status['hash']:x}, as `etcdutl snapshot status` prints it" in ended.out
    assert "2: node-a, node-b" in ended.out
    assert "2026-11-20 03:10:07 UTC" in ended.out
    assert any(line.split() == ["3", "configmaps", "default", "3"] for line in ended.out.splitlines())


def test_inspect_as_json(path: Path) -> None:
    urls = "etcd0=http://10.0.0.1:2380,etcd1=http://10.0.0.2:2380"
    found = document("inspect", path, "--initial-cluster", urls, "--token", "fresh", "--bump-revision", "1000")
    status = snapshots.status(path)
    assert (found["format"], found["kind"]) == (1, "snapshot")
    assert found["details"]["status_hash"] == status["hash"]
    assert found["snapshot"]["total_entries"] == status["totalKey"]
    assert found["contents"]["newest_renewal_utc"] == MOMENT
    assert sorted(found["ids"]["members"]) == ["etcd0", "etcd1"]
    assert found["bump"]["revision"] == found["snapshot"]["last_entry_revision"] + 1000


def test_a_wrong_initial_cluster(path: Path) -> None:
    ended = orchestrator("inspect", path, "--initial-cluster", "etcd0")
    assert ended.code == 64
    assert "is not NAME=URL" in ended.err


def test_without_the_extra_an_object_store_is_refused_with_the_way_to_get_it() -> None:
    text = "import sys; sys.modules['obstore'] = None; from orchestrator.cli.main import main; main()"
    argv = [sys.executable, "-c", text, "snapshot", "verify", "s3://bucket/x.db"]
    ended = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert ended.returncode == 64
    assert "not installed: obstore" in ended.stderr
    assert ended.stderr.splitlines()[-1] == "next: pipx inject etcd-orchestrator obstore"
    assert "pip install obstore" in ended.stderr


def test_an_encrypted_file_needs_its_key(path: Path, tmp_path: Path) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    file = tmp_path / "backup.db.age"
    file.write_bytes(path.read_bytes())
    compress_and_encrypt(file, make_codec_options("", [recipient]))
    refused = orchestrator("verify", file)
    assert refused.code == 64
    assert f"error: {file} is encrypted: name the file with your secret key, with --identity FILE" in refused.err
    assert document("verify", file, "--identity", key)["is_whole"]


def test_a_file_on_a_master_needs_the_inventory() -> None:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", "verify", "master-1:/backup.db"]
    ended = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert ended.returncode == 64
    assert "name one with -i" in ended.stderr


def test_objects_are_listed_and_printed(path: Path) -> None:
    assert document("ls", path)["resources"][0] == {"resource": "configmaps", "namespace": "default", "objects": 3}
    nodes = document("ls", path, "no")["objects"]
    assert [(it["resource"], it["name"]) for it in nodes] == [("nodes", "node-a"), ("nodes", "node-b")]
    ended = orchestrator("get", path, "node/node-a", "-o", "json")
    assert ended.code == 0, ended
    assert json.loads(ended.out)["metadata"] == {"name": "node-a", "resourceVersion": str(nodes[0]["revision"])}
    assert orchestrator("get", path, "node/node-a").out.startswith("apiVersion: v1\nkind: Node\nmetadata:\n")


def test_secrets_need_a_word(path: Path) -> None:
    ended = orchestrator("get", path, "secret/password", "-n", "default", "-o", "raw")
    assert (ended.code, ended.out, ended.err) == (64, "", "error: this is a Secret: add --show-secrets\n")


def test_an_object_that_cannot_be_read_hides_no_other(path: Path) -> None:
    ended = orchestrator("get", path, "secrets", "--show-secrets", "--quiet")
    assert (ended.code, ended.out.splitlines()[-2:]) == (3, ["  namespace: default", ended.out.splitlines()[-1]])
    assert "error: cannot read 1 object: secrets default/hidden: the object is encrypted at rest" in ended.err


def test_an_object_that_is_not_there(path: Path) -> None:
    ended = orchestrator("get", path, "node/node-c")
    assert (ended.code, ended.out, ended.err) == (64, "", "error: the snapshot has no nodes/node-c\n")


def test_difference_of_two_files(path: Path, tmp_path: Path) -> None:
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
