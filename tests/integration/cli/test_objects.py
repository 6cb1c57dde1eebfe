"""`snapshot get`, `ls`, `diff` and `recover` as subprocesses: nothing is dropped without a warning."""

import gzip
import json
import signal
import subprocess
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import pytest
import yaml

from harness import snapshots
from harness.kubernetes_objects import newer_bytes, object_bytes
from orchestrator.adapters.stores.codec import compress_and_encrypt, make_codec_options
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from tests.integration.cli.command import CommandResult, document, orchestrator
from tests.support.age_keys import make_age_key
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import started, wait_until

_WITH_EMPTY_CLUSTER = f"""
from orchestrator.adapters.objects import kubectl
from orchestrator.cli.main import main
from {__name__} import EmptyCluster
kubectl.Kubectl = EmptyCluster
main()
"""


class EmptyCluster:
    """A fake ``Kubectl`` that has no objects and accepts every new one."""

    cluster = "empty"
    context = "empty"

    def __init__(self, _: Path) -> None:
        pass

    def __enter__(self) -> EmptyCluster:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    async def send_requests(self, requests: Sequence[ApiRequest]) -> tuple[ApiResponse, ...]:
        return tuple(ApiResponse(404 if request.method == "GET" else 201) for request in requests)


def recover(path: Path, *words: str) -> CommandResult:
    argv = [
        sys.executable,
        "-c",
        _WITH_EMPTY_CLUSTER,
        "recover",
        "--kubeconfig=x",
        f"--snapshot={path}",
        "-nshop",
        "-q",
    ]
    process = subprocess.run([*argv, *words], capture_output=True, text=True, check=False, timeout=60)
    return CommandResult(process.returncode, process.stdout, process.stderr)


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A snapshot with fields of a newer Kubernetes. `later.db` in the same directory has different values."""
    directory = tmp_path_factory.mktemp("shop")
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, directory / "data"):
        snapshots.put(member, "/registry/namespaces/shop", object_bytes("v1", "Namespace", "", "shop", ""))
        snapshots.put(member, "/registry/secrets/shop/hidden", b"k8s:enc:aescbc:v1:key1:x")
        for name, text in (("backup.db", "old"), ("later.db", "new")):
            snapshots.put(member, "/registry/configmaps/shop/flags", newer_bytes("ConfigMap", "shop", "flags", text))
            snapshots.put(member, "/registry/secrets/shop/login", newer_bytes("Secret", "shop", "login", text))
            snapshots.put(member, "/calico/x", json.dumps({"a": text}).encode())
            snapshots.save(member, directory / name)
    return directory / "backup.db"


def test_namespace_comes_before_its_objects(path: Path) -> None:
    result = orchestrator("get", path, "-n", "shop", "--for-apply", "--quiet")
    assert [item["kind"] for item in yaml.safe_load_all(result.out)] == ["Namespace", "ConfigMap"]
    assert "warning: 2 Secrets omitted" in result.err


def test_pod_that_was_parked_gets_the_scheduler_of_its_controller(tmp_path: Path) -> None:
    kind = {"apiVersion": "apps/v1", "kind": "StatefulSet"}
    controller = {**kind, "metadata": {"name": "db"}, "spec": {"template": {"spec": {"schedulerName": "stork"}}}}
    owner = {**kind, "name": "db", "uid": "1", "controller": True}
    metadata = {"name": "db-0", "namespace": "shop", "ownerReferences": [owner]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"schedulerName": "orchestrator-parked"}}
    path = tmp_path / "backup.db"
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, tmp_path / "data"):
        snapshots.put(member, "/registry/namespaces/shop", object_bytes("v1", "Namespace", "", "shop", ""))
        snapshots.put(member, "/registry/statefulsets/shop/db", json.dumps(controller).encode())
        snapshots.put(member, "/registry/pods/shop/db-0", json.dumps(pod).encode())
        snapshots.save(member, path)

    assert "schedulerName: orchestrator-parked" in orchestrator("get", path, "pod/db-0").out
    assert "schedulerName: stork" in orchestrator("get", path, "pod/db-0", "--for-apply").out
    assert "schedulerName: stork" in recover(path, "pod/db-0", "-o", "yaml").out


def test_unknown_fields_are_kept_as_comments(path: Path) -> None:
    result = orchestrator("get", path, "cm/flags", "--quiet")
    assert result.out.startswith('# unknown field 77: ["b2xk"]\napiVersion: v1\n')
    assert result.err.startswith("warning: configmaps shop/flags: unknown fields")
    assert "b2xk" not in orchestrator("get", path, "secret/login").out


def test_encrypted_objects_are_listed_as_such(path: Path) -> None:
    assert [item["is_encrypted"] for item in document("ls", path, "secrets")["objects"]] == [True, False]
    assert orchestrator("ls", path, "secrets").out.splitlines()[1].endswith("aescbc key1")


def test_diff_shows_unknown_fields_and_foreign_keys(path: Path) -> None:
    result = orchestrator("diff", path, path.with_name("later.db"), "--values", "-i", "not-needed.yml")
    assert '~ other keys /calico/x\n    a: "old" -> "new"\n' in result.out, result
    assert '~ configmaps shop/flags\n    (unknown).77[0]: "b2xk" -> "bmV3"\n' in result.out
    assert result.out.count("b2xk") == 1, "a Secret's value is shown"


def test_recovery_reports_omitted_fields(path: Path) -> None:
    result = recover(path, "cm/flags", "--confirm=empty")
    for output in (result.err, result.out):  # the plan, and the result
        assert "configmaps shop/flags: 77\n" in output, result
    objects = json.loads(recover(path, "cm/flags", "--dry-run", "--json").out)["objects"]
    assert [item["unknown_fields"] for item in objects] == [[], ["77"]]


def test_manifests_without_an_unreadable_object_are_an_error(path: Path) -> None:
    result = recover(path, "secret/hidden", "-o", "yaml", "--show-secrets")
    assert (result.code, "error: 1 object not recovered: secrets shop/hidden" in result.err) == (3, True), result


def test_nothing_is_recovered_from_a_file_that_is_not_proven_intact(path: Path, tmp_path: Path) -> None:
    altered, unhashed = tmp_path / "altered.db", tmp_path / "unhashed.db"
    altered.write_bytes(path.read_bytes().replace(b"\x03old", b"\x03odd"))
    unhashed.write_bytes(path.read_bytes()[:-32])
    result = recover(altered, "cm/flags", "--confirm=empty", "--override=unhashed")
    assert (result.code, "was altered" in result.err, "`snapshot get`" in result.err) == (3, True, True), result
    assert orchestrator("get", altered, "cm/flags").code == 0
    assert recover(unhashed, "cm/flags", "--dry-run").code == 3
    assert recover(unhashed, "cm/flags", "--dry-run", "--override=unhashed").code == 0


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_no_signal_leaves_a_decrypted_snapshot(path: Path, tmp_path: Path, number: int) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    file, home, etcd = tmp_path / "backup.db.age", tmp_path / "home", tmp_path / "etcd"
    file.write_bytes(path.read_bytes())
    compress_and_encrypt(file, make_codec_options("", [recipient]))
    etcd.symlink_to(snapshots.ETCD)
    (tmp_path / "etcdutl").write_text("#!/bin/sh\n: >begun\nexec sleep 60\n")
    (tmp_path / "etcdutl").chmod(0o755)
    argv = [sys.executable, "-m", "orchestrator", "rehearse", str(file), f"--identity={key}", f"--etcd={tmp_path}"]
    without_nohup = partial(signal.signal, signal.SIGHUP, signal.SIG_DFL)
    with started(argv, env=environment(home), preexec_fn=without_nohup) as process:
        wait_until(lambda: any(home.glob("*/begun")))
        process.send_signal(number)
        assert process.wait() == (-number if number == signal.SIGKILL else 128 + number)
    wait_until(lambda: not any(home.glob("orchestrator-*")) and not any(home.glob("orchestrator/spool-*")))
    assert leftover_files(home) == []


def test_readable_part_of_a_damaged_file_is_listed(tmp_path):
    intact = snapshots.make_snapshot(tmp_path, keys=300, value_bytes=200)
    content = without_page_of(intact, snapshots.key_of(150))
    database = tmp_path / "data/member/snap/db"
    database.parent.mkdir(parents=True)
    database.write_bytes(content)
    result = orchestrator("ls", tmp_path / "data", "configmaps")
    assert (result.code, "damaged page" in result.err) == (0, True), result
    everything = len(orchestrator("ls", intact, "configmaps").out.splitlines())
    assert everything * 250 / 300 < len(result.out.splitlines()) < everything


@pytest.fixture(scope="module")
def database_backup(tmp_path_factory):
    """A namespace with a StatefulSet. Each object fills its own pages."""
    directory = tmp_path_factory.mktemp("database")
    pod = {"volumes": [{"name": "a", "configMap": {"name": "tuning"}}]}
    spec = {"template": {"spec": pod}, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    objects = {
        "statefulsets/shop/db": {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": spec},
        "configmaps/shop/tuning": {"apiVersion": "v1", "kind": "ConfigMap"},
        "persistentvolumeclaims/shop/data-db-0": {"apiVersion": "v1", "kind": "PersistentVolumeClaim"},
    }
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, directory / "data"):
        snapshots.put(member, "/registry/namespaces/shop", object_bytes("v1", "Namespace", "", "shop", ""))
        for key, value in objects.items():
            for number in range(8):
                snapshots.put(member, f"/padding/{key.replace('/', '-')}-{number}", bytes(1000))
            metadata = {"namespace": "shop", "name": key.rpartition("/")[2], "labels": {"tier": "gold"}}
            snapshots.put(member, f"/registry/{key}", json.dumps({**value, "metadata": metadata}).encode())
        return snapshots.save(member, directory / "backup.db")


def without_page_of(intact: Path, key: str) -> bytearray:
    content = bytearray(intact.read_bytes())
    while (offset := content.find(key.encode())) >= 0:  # freed pages have copies
        page = offset // 4096 * 4096
        content[page : page + 4096] = bytes(4096)
    return content


def kinds(result: CommandResult) -> list[str]:
    return [value["kind"] for value in yaml.safe_load_all(result.out)]


@pytest.mark.parametrize(
    ("lost", "printed"),
    [
        ("persistentvolumeclaims/shop/data-db-0", ["Namespace", "ConfigMap"]),
        ("configmaps/shop/tuning", ["Namespace", "PersistentVolumeClaim", "StatefulSet"]),
    ],
)
def test_export_of_a_damaged_file_fails_and_has_no_stateful_set_without_its_pvc(
    database_backup, tmp_path, lost, printed
):
    (tmp_path / "a.db").write_bytes(without_page_of(database_backup, f"/registry/{lost}"))
    result = orchestrator("get", tmp_path / "a.db", "-n", "shop", "--for-apply")
    assert (result.code, kinds(result)) == (3, printed), result
    assert f"{lost.replace('/', ' ', 1)} is referenced, but missing" in result.err


def test_export_notices_an_altered_value(database_backup, tmp_path):
    (tmp_path / "a.db").write_bytes(database_backup.read_bytes().replace(b"gold", b"gole"))
    result = orchestrator("get", tmp_path / "a.db", "-n", "shop", "--for-apply")
    assert (result.code, len(kinds(result))) == (3, 4), result


def test_stateful_set_alone_is_held_back_only_if_the_cluster_is_known_to_lack_its_pvc(database_backup):
    result = orchestrator("get", database_backup, "sts/db", "--for-apply")
    assert (result.code, kinds(result)) == (0, ["StatefulSet"]), result
    assert "data-db-0" in result.err
    result = recover(database_backup, "sts/db", "-o", "yaml")
    assert (result.code, kinds(result)) == (3, ["Namespace"]), result


def test_error_names_the_compressed_file_and_not_its_copy(path, tmp_path):
    compressed = tmp_path / "cut.db.gz"
    compressed.write_bytes(gzip.compress(path.read_bytes()[:-5000]))
    result = orchestrator("ls", compressed)
    assert (result.code, f"snapshot {compressed}: " in result.err, "spool" in result.err) == (3, True, False), result
