"""`fleet` as a user types it, with real processes: whatever happens to one cluster, the others have their lines."""

from __future__ import annotations

import gzip
import hashlib
import json
import os
import signal
import subprocess
from pathlib import Path
from xml.etree import ElementTree as Xml

import pytest

from tests.integration.cli.fleet_command import argv
from tests.support import snapshots
from tests.support.fleets import backup_of, make_fleet
from tests.support.json_schemas import assert_matches_schema
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import paths_below, started, wait_until


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=300, value_bytes=100)


def hang(file: Path, name: str) -> None:
    """Make the backup of that cluster a file that nobody can read to its end."""
    backup = backup_of(file.parent, name)
    facts = json.loads(backup.with_suffix(".json").read_text())
    facts["snapshot"]["size_bytes"] = 0
    backup.with_suffix(".json").write_text(json.dumps(facts))
    backup.unlink()
    os.mkfifo(backup)


def test_whatever_is_wrong_with_a_cluster_is_its_line(snapshot: Path, tmp_path: Path) -> None:
    file = make_fleet(tmp_path / "fleet", ("good", "damaged", "gone"), snapshot)
    damaged = backup_of(file.parent, "damaged")
    content = bytearray(damaged.read_bytes())
    content[len(content) // 2] ^= 1
    damaged.unlink()
    damaged.write_bytes(content)
    backup_of(file.parent, "gone").unlink()
    (file.parent / "clusters" / "broken.yml").write_text("format: 1\n")
    home, junit = tmp_path / "home", tmp_path / "junit.xml"
    words = argv("verify", file, "--json", "--junit", junit)
    ended = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert ended.stdout, ended.stderr
    found = json.loads(ended.stdout)
    assert_matches_schema("fleet", found)
    assert {it["cluster"]: (it["verdict"], it["exit_code"]) for it in found["clusters"]} == {
        "good": ("good", 0),
        "damaged": ("bad", 3),
        "gone": ("failed", 64),
        "broken.yml": ("failed", 64),
    }
    assert ended.returncode == 64
    assert "(3 of 4 clusters)" in ended.stderr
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
    change_facts(replaced, snapshot={"size_bytes": len(content), "sha256": "0" * 64})
    packed.unlink()
    small = gzip.compress(content)
    packed.with_suffix(".db.gz").write_bytes(small[:-8] + bytes(8))
    change_facts(
        packed, packed={"size_bytes": len(small), "sha256": hashlib.sha256(small).hexdigest(), "ending": ".gz"}
    )
    words = argv(action, file, "--json", "--etcd", snapshots.BINARIES)
    ended = subprocess.run(words, env=environment(tmp_path / "home"), capture_output=True, text=True, check=False)
    assert {it["cluster"]: it["verdict"] for it in json.loads(ended.stdout)["clusters"]} == dict.fromkeys(names, "bad")
    assert ended.returncode == 3


def change_facts(backup: Path, **facts: object) -> None:
    path = backup.with_suffix(".json")
    path.write_text(json.dumps(json.loads(path.read_text()) | facts))


def test_two_values_of_one_label_are_refused(snapshot: Path, tmp_path: Path) -> None:
    words = argv("verify", make_fleet(tmp_path, ("a",), snapshot), "--label=stage=prod", "--label=stage=test")
    ended = subprocess.run(words, capture_output=True, text=True, check=False)
    assert (ended.returncode, "no cluster has both" in ended.stderr) == (64, True)


def test_hung_cluster_ends_at_its_limit(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("hung",), snapshot), tmp_path / "home"
    hang(file, "hung")
    words = argv("verify", file, "--time-limit", "3s")
    ended = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert ended.returncode == 4
    assert "no answer within 3s" in ended.stdout
    assert leftover_files(home) == []


def test_backups_are_rehearsed_with_etcd(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("a", "b"), snapshot), tmp_path / "home"
    words = argv("rehearse", file, "--etcd", snapshots.BINARIES, "--quiet")
    ended = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stderr) == (0, "")
    assert [line.split()[:2] for line in ended.stdout.splitlines()[1:]] == [
        ["a", "good"],
        ["b", "good"],
        ["2", "clusters:"],
    ]
    assert leftover_files(home) == []


def test_ctrl_c_leaves_nothing(snapshot: Path, tmp_path: Path) -> None:
    file, home = make_fleet(tmp_path / "fleet", ("hung",), snapshot), tmp_path / "home"
    hang(file, "hung")
    with started(argv("verify", file), env=environment(home), stderr=subprocess.PIPE) as process:
        wait_until(lambda: paths_below(home, "spool-*"))
        process.send_signal(signal.SIGINT)
        _, told = process.communicate()
    assert process.returncode == 128 + signal.SIGINT
    assert "error: interrupted" in told
    assert leftover_files(home) == []


def test_hosts_that_do_not_answer_are_told(snapshot: Path, tmp_path: Path) -> None:
    file = make_fleet(tmp_path / "fleet", ("a",), snapshot)
    ended = subprocess.run(argv("check", file, "--quiet"), capture_output=True, text=True, check=False)
    assert ended.returncode == 4, ended
    assert "a        failed" in ended.stdout
