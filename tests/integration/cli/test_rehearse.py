"""`rehearse` with a real etcd: the verdict, and what is left when it is killed."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import snapshots
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import is_running, paths_below, started, wait_until


def argv(*words: str | Path) -> list[str]:
    return [sys.executable, "-m", "orchestrator", "rehearse", *map(str, words), "--etcd", str(snapshots.BINARIES)]


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=300, value_bytes=2000)


def test_a_good_snapshot_is_served_as_it_was_saved(path: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    words = [*argv(path, "--json")[:-1], snapshots.BINARIES.name]  # the folder's name alone: it is relative
    done = subprocess.run(
        words, env=environment(home), capture_output=True, text=True, check=False, cwd=snapshots.BINARIES.parent
    )
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert found["is_good"]
    assert {"revision": found["revision"], "hash_kv": found["hash_kv"]} == found["expected"]
    assert leftover_files(home) == []


def test_report_has_the_verdict_and_an_estimate_of_the_outage(path: Path, tmp_path: Path) -> None:
    folder, named = tmp_path / "report", tmp_path / "<b>.db"
    named.hardlink_to(path)
    done = subprocess.run(argv(named, "--report", folder), env=environment(tmp_path), capture_output=True, check=True)
    assert f"{folder}/report.html".encode() in done.stdout
    found = json.loads((folder / "report.json").read_text())
    assert found["aided_outage_s"] >= found["manual_outage_s"] > found["start_s"]
    for name in ("report.html", "report.md"):
        assert "good: etcd has restored the file" in (folder / name).read_text()
        assert "in a real restore" in (folder / name).read_text()
    assert "<b>" not in (folder / "report.html").read_text()


def test_keys_are_not_sent_to_a_host(path: Path, tmp_path: Path) -> None:
    words = argv(path, "--on", "master-1", "--encryption-config", "master-2:/etc/keys.yml")
    done = subprocess.run(words, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (done.returncode, "--encryption-config master-1:PATH" in done.stderr) == (64, True)


def test_a_tool_that_refuses_the_file_is_quoted(path: Path, tmp_path: Path) -> None:
    programs = tmp_path / "programs"
    programs.mkdir()
    (programs / "etcd").symlink_to(snapshots.ETCD)
    tool = programs / "etcdutl"
    tool.write_text("#!/bin/sh\necho 'Error: no such thing' >&2\nexit 1\n")
    tool.chmod(0o755)
    home = tmp_path / "home"
    words = [*argv(path)[:-1], str(programs)]
    done = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "error: etcd does not take the snapshot: Error: no such thing" in done.stderr
    assert leftover_files(home) == []


def test_etcd_takes_no_settings_from_the_environment(path: Path, tmp_path: Path) -> None:
    settings = {"ETCD_CONFIG_FILE": str(tmp_path / "real.yml"), "ETCD_NAME": "real"}
    done = subprocess.run(argv(path), env=environment(tmp_path) | settings, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr


def test_programs_for_another_machine_are_refused(path: Path, tmp_path: Path) -> None:
    for name in ("etcd", "etcdutl"):
        (tmp_path / name).write_bytes(b"\xcf\xfa\xed\xfe a program for a Mac")
        (tmp_path / name).chmod(0o755)
    words = [*argv(path)[:-1], str(tmp_path)]
    done = subprocess.run(words, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (done.returncode, "etcd does not run here" in done.stderr) == (64, True), done.stderr


def test_nothing_is_left_if_the_command_is_killed(path: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    words = [*argv(path)[:-1], str(snapshots.unresponsive_binaries(tmp_path / "programs"))]
    with started(words, env=environment(home)) as process:
        wait_until(lambda: paths_below(home, snapshots.OTHER_SOCKET))
        process.kill()
    wait_until(lambda: not any(home.glob("orchestrator-*")))
    wait_until(lambda: not is_running(home))
