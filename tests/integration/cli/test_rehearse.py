"""`rehearse` with a real etcd: its verdict, and its cleanup after being killed."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness import snapshots
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import is_running, started, wait_until


def argv(*words: str | Path) -> list[str]:
    return [sys.executable, "-m", "orchestrator", "rehearse", *map(str, words), "--etcd", str(snapshots.BINARIES)]


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=300, value_bytes=2000)


def test_good_snapshot_serves_expected_revision_and_hash(path: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    words = [*argv(path, "--json")[:-1], snapshots.BINARIES.name]  # a relative path
    result = subprocess.run(
        words, env=environment(home), capture_output=True, text=True, check=False, cwd=snapshots.BINARIES.parent
    )
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert report["is_good"]
    assert {"revision": report["revision"], "hash_kv": report["hash_kv"]} == report["expected"]
    assert leftover_files(home) == []


def test_report_has_the_verdict_and_an_estimate_of_the_outage(path: Path, tmp_path: Path) -> None:
    directory, named = tmp_path / "report", tmp_path / "<b>.db"
    named.hardlink_to(path)
    result = subprocess.run(
        argv("--snapshot", named, "--report", directory), env=environment(tmp_path), capture_output=True, check=True
    )
    assert f"{directory}/report.html".encode() in result.stdout
    report = json.loads((directory / "report.json").read_text())
    assert report["aided_outage_s"] >= report["manual_outage_s"] > report["start_s"]
    for name in ("report.html", "report.md"):
        assert "good: etcd restored the file" in (directory / name).read_text()
        assert "in a real restore" in (directory / name).read_text()
    assert "<b>" not in (directory / "report.html").read_text()


def test_file_without_kubernetes_objects_is_not_good(tmp_path: Path) -> None:
    other = Path(__file__).parents[2] / "fuzz/corpus/pages.db"
    result = subprocess.run(argv(other, "--json"), env=environment(tmp_path), capture_output=True, check=False)
    report = json.loads(result.stdout)
    assert (result.returncode, report["is_good"]) == (3, False)
    assert "no Kubernetes objects" in report["findings"][0]["what"]


def test_keys_are_not_sent_to_a_host(path: Path, tmp_path: Path) -> None:
    words = argv(path, "--on", "master-1", "--encryption-config", "master-2:/etc/keys.yml")
    result = subprocess.run(words, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (result.returncode, "--encryption-config master-1:PATH" in result.stderr) == (64, True)


def test_restore_tool_error_is_quoted(path: Path, tmp_path: Path) -> None:
    binaries = tmp_path / "programs"
    binaries.mkdir()
    (binaries / "etcd").symlink_to(snapshots.ETCD)
    tool = binaries / "etcdutl"
    tool.write_text("#!/bin/sh\necho 'Error: no such thing' >&2\nexit 1\n")
    tool.chmod(0o755)
    home = tmp_path / "home"
    words = [*argv(path)[:-1], str(binaries)]
    result = subprocess.run(words, env=environment(home), capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert "error: etcd rejected the snapshot: Error: no such thing" in result.stderr
    assert leftover_files(home) == []


def test_etcd_settings_and_a_tmpdir_too_long_for_a_socket_do_no_harm(path: Path, tmp_path: Path) -> None:
    settings = {"ETCD_CONFIG_FILE": str(tmp_path / "real.yml"), "ETCD_NAME": "real"}
    result = subprocess.run(
        argv(path), env=environment(tmp_path / ("long" * 30)) | settings, capture_output=True, check=False
    )
    assert result.returncode == 0, result.stderr


def test_binaries_for_another_platform_are_refused(path: Path, tmp_path: Path) -> None:
    for name in ("etcd", "etcdutl"):
        (tmp_path / name).write_bytes(b"\xcf\xfa\xed\xfe a program for a Mac")
        (tmp_path / name).chmod(0o755)
    words = [*argv(path)[:-1], str(tmp_path)]
    result = subprocess.run(words, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (result.returncode, "etcd does not run here" in result.stderr) == (64, True), result.stderr


def test_nothing_is_left_if_the_command_is_killed(path: Path, tmp_path: Path) -> None:
    home = tmp_path / "home"
    words = [*argv(path)[:-1], str(snapshots.unresponsive_binaries(tmp_path / "programs"))]
    with started(words, env=environment(home)) as process:
        wait_until(lambda: list(home.rglob(snapshots.OTHER_SOCKET)))
        process.kill()
    wait_until(lambda: not any(home.glob("orchestrator-*")))
    wait_until(lambda: not is_running(home))
