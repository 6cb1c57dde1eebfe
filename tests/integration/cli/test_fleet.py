"""`fleet` with real processes: a failure in one cluster does not affect the results of the others."""

import gzip
import hashlib
import json
import os
import signal
import subprocess
from pathlib import Path
from xml.etree import ElementTree as Xml

import pytest

from harness import snapshots
from tests.integration.cli.fleet_command import argv
from tests.support.fleets import backup_of, make_fleet
from tests.support.json_schemas import assert_matches_schema
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import started, wait_until


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=300, value_bytes=100)


def hang(file: Path, name: str) -> None:
    """Replace the cluster's backup with a FIFO, so that reading it blocks forever."""
    backup = backup_of(file.parent, name)
    metadata = json.loads(backup.with_suffix(".json").read_text())
    metadata["snapshot"]["size_bytes"] = 0
    backup.with_suffix(".json").write_text(json.dumps(metadata))
    backup.unlink()
    os.mkfifo(backup)


def test_each_cluster_reports_its_own_failure(snapshot: Path, tmp_path: Path) -> None:
    file = make_fleet(tmp_path / "fleet", ("good", "damaged", "gone"), snapshot)
    damaged = backup_of(file.parent, "damaged")
    content = bytearray(damaged.read_bytes())
    content[len(content) // 2] ^= 1
    damaged.unlink()
    damaged.write_bytes(content)
    backup_of(file.parent, "gone").unlink()
    (file.parent / "clusters" / "broken.yml").write_text("format: 1\n")
    workspace = backup_of(file.parent, "good").parent
    workspace.chmod(0o777)
    home, junit = tmp_path / "home", tmp_path / "junit.xml"
    words = argv("verify", file, "--json", "--junit", junit)
    result = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert result.stdout, result.stderr
    report = json.loads(result.stdout)
    assert_matches_schema("fleet", report)
    assert {row["cluster"]: (row["verdict"], row["exit_code"]) for row in report["clusters"]} == {
        "good": ("good", 0),
        "damaged": ("bad", 3),
        "gone": ("failed", 64),
        "broken.yml": ("failed", 64),
    }
    (good,) = (row for row in report["clusters"] if row["cluster"] == "good")
    assert f"{workspace} has owner uid {os.getuid()}, mode 777" in good["what"]
    assert result.returncode == 64
    assert "(3 of 4 clusters)" in result.stderr
    assert leftover_files(home) == []
    suite = Xml.parse(junit).getroot()
    assert (suite.get("tests"), suite.get("failures"), suite.get("errors")) == ("4", "1", "2")


@pytest.mark.parametrize("action", ["verify", "rehearse"])
def test_newest_backup_must_be_what_was_stored(snapshot: Path, tmp_path: Path, action: str) -> None:
    names = ("cut", "cut-newest", "replaced", "packed")
    file, content = make_fleet(tmp_path / "fleet", names, snapshot), snapshot.read_bytes()
    cut, older, replaced, packed = (backup_of(file.parent, name) for name in names)
    newest = older.with_name("cut-newest-20261123t000000z.db")
    newest.with_suffix(".json").write_bytes(older.with_suffix(".json").read_bytes())
    for path in (cut, newest):
        path.unlink(missing_ok=True)
        path.write_bytes(content[:8192])
    change_metadata(replaced, snapshot={"size_bytes": len(content), "sha256": "0" * 64})
    packed.unlink()
    compressed = gzip.compress(content)
    packed.with_suffix(".db.gz").write_bytes(compressed[:-8] + bytes(8))
    change_metadata(
        packed,
        packed={"size_bytes": len(compressed), "sha256": hashlib.sha256(compressed).hexdigest(), "ending": ".gz"},
    )
    words = argv(action, file, "--json", "--etcd", snapshots.BINARIES)
    result = subprocess.run(words, env=environment(tmp_path / "home"), capture_output=True, text=True, check=False)
    assert {row["cluster"]: row["verdict"] for row in json.loads(result.stdout)["clusters"]} == dict.fromkeys(
        names, "bad"
    )
    assert result.returncode == 3


def change_metadata(backup: Path, **metadata: object) -> None:
    path = backup.with_suffix(".json")
    path.write_text(json.dumps(json.loads(path.read_text()) | metadata))


@pytest.mark.parametrize(
    ("change", "backups", "verdict"),
    [
        ("port: 2", "backups/", "bad"),
        ("port: 2", "elsewhere", "good"),
        ("port: 1, user: other", "backups", "good"),
        ("port: [", "backups", "good"),
    ],
    ids=["another cluster", "another location", "the same masters", "unreadable"],
)
def test_namesake_outside_the_selection_makes_a_cluster_bad(snapshot, tmp_path, change, backups, verdict):
    file = make_fleet(tmp_path / "fleet", ("a",), snapshot)
    file.with_name("copy.yml").write_text((file.parent / "clusters/a.yml").read_text().replace("port: 1", change))
    file.write_text(f"{file.read_text()}  - {{inventories: [copy.yml], backups: {backups}}}\n")
    result = subprocess.run(argv("verify", file, "--label", "stage=test", "--json"), capture_output=True, check=False)
    (cluster,) = json.loads(result.stdout)["clusters"]
    assert cluster["verdict"] == verdict
    assert ("copy.yml" in cluster["what"]) == (verdict == "bad")


def test_two_values_of_one_label_are_refused(snapshot: Path, tmp_path: Path) -> None:
    words = argv("verify", make_fleet(tmp_path, ("a",), snapshot), "--label=stage=prod", "--label=stage=test")
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    assert (result.returncode, "no cluster has both" in result.stderr) == (64, True)


@pytest.mark.full
def test_hung_cluster_stops_at_time_limit(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("hung",), snapshot), tmp_path / "home"
    hang(file, "hung")
    words = argv("verify", file, "--time-limit", "3s")
    result = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert result.returncode == 4
    assert "no response within 3s" in result.stdout
    assert "clusters/hung.yml" in result.stdout
    assert leftover_files(home) == []


@pytest.mark.full
def test_backups_are_rehearsed_with_etcd(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("a", "b"), snapshot), tmp_path / "home"
    words = argv("rehearse", file, "--etcd", snapshots.BINARIES, "--quiet")
    result = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
    assert [line.split()[:2] for line in result.stdout.splitlines()[1:]] == [
        ["a", "good"],
        ["b", "good"],
        ["2", "clusters:"],
    ]
    assert leftover_files(home) == []


@pytest.mark.full
def test_ctrl_c_leaves_nothing(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("hung",), snapshot), tmp_path / "home"
    hang(file, "hung")
    with started(argv("verify", file), env=environment(home), stderr=subprocess.PIPE) as process:
        wait_until(lambda: list(home.rglob("spool-*")))
        process.send_signal(signal.SIGINT)
        _, stderr = process.communicate()
    assert process.returncode == 128 + signal.SIGINT
    assert "error: interrupted" in stderr
    assert leftover_files(home) == []


def test_unreachable_hosts_are_reported(snapshot: Path, tmp_path: Path) -> None:
    file = make_fleet(tmp_path / "fleet", ("a",), snapshot)
    result = subprocess.run(argv("check", file, "--quiet"), capture_output=True, text=True, check=False)
    assert result.returncode == 4, result
    assert "a        failed" in result.stdout
