"""`rehearse --on HOST` with a real etcd behind a real sshd: the verdict, and the cleanup after failures."""

import json
import os
import signal
import subprocess
import sys
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness import snapshots
from harness.sshd import Sshd, login_name
from tests.support.watching import TIMEOUT_S, started, wait_until

MARKERS = {"attempt", "reserve", "steps"}
"""The small files that stay on a host to record the last rehearsal."""


@dataclass(frozen=True)
class Site:
    """A worker, and a laptop whose files are below ``home``."""

    home: Path
    state: Path
    inventory: Path

    def argv(self, *args: str | Path) -> list[str]:
        options = ("-i", self.inventory, *(() if "--on" in args else ("--on", "worker-1")), "--quiet")
        return [sys.executable, "-m", "orchestrator", "rehearse", *map(str, (*options, *args))]

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "HOME": str(self.home), "TMPDIR": str(self.home)}

    def run(self, *args: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.argv(*args), env=self.environment, capture_output=True, text=True, check=False)

    def start(self, *args: str | Path) -> AbstractContextManager[subprocess.Popen[str]]:
        return started(self.argv(*args), env=self.environment)

    @property
    def leftovers(self) -> set[str]:
        return {path.name for path in (self.state / "rehearsal").iterdir()} - MARKERS

    def running_pids(self) -> list[int]:
        """Return the pids of processes whose working directory or command line contains the state directory."""
        pids = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                command_line = (process / "cmdline").read_bytes().decode("utf-8", "replace")
                if str(self.state) in f"{(process / 'cwd').readlink()}{command_line}":
                    pids.append(int(process.name))
        return pids


@pytest.fixture
def site(sshd: Sshd, tmp_path: Path) -> Site:
    new_site = Site(tmp_path / "home", tmp_path / "state", tmp_path / "cluster.yml")
    new_site.home.mkdir()
    new_site.inventory.write_text(
        "format: 1\ncluster: prod-1\ndistribution: kubeadm\n"
        f"defaults: {{config: none, user: {login_name()}, key: {sshd.key}, known_hosts: [{sshd.known_hosts}],"
        f" paths: {{state: {new_site.state}}}}}\n"
        "masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}\n"  # this master is down
        f"workers: {{hosts: {{worker-1: {{address: 127.0.0.1, port: {sshd.port}}}}}}}\n"
    )
    return new_site


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=3000, value_bytes=10_000)


def test_rehearsal_on_host_matches_snapshot(site: Site, snapshot: Path) -> None:
    result = site.run(snapshot, "--etcd", snapshots.BINARIES, "--json")
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert (report["is_good"], report["host"]) == (True, "worker-1")
    assert {"revision": report["revision"], "hash_kv": report["hash_kv"]} == report["expected"]
    assert site.leftovers == set()
    wait_until(lambda: not site.running_pids(), 20)  # the wrapper syncs its marker after it responds


def test_snapshot_is_not_sent_to_host_without_etcd(site: Site, snapshot: Path) -> None:
    result = site.run(snapshot)
    assert result.returncode == 3, result.stderr
    assert "cannot rehearse on worker-1: cannot find etcd and its restore tool on this host" in result.stderr
    assert site.leftovers == set()


def test_unreachable_host_is_reported(site: Site, snapshot: Path) -> None:
    result = site.run(snapshot, "--on", "master-1")
    assert result.returncode == 4, result.stderr
    assert "master-1 (127.0.0.1:1): connection refused; repair the connection, or choose another host" in result.stderr


@pytest.mark.full
def test_interrupted_copy_is_deleted(site: Site, snapshot: Path) -> None:
    with site.start(snapshot, "--etcd", snapshots.BINARIES) as laptop:
        wait_until(lambda: any(site.state.glob("rehearsal/snapshot.db.part.*")))
        laptop.send_signal(signal.SIGINT)
        assert laptop.wait(TIMEOUT_S) == 128 + signal.SIGINT
    wait_until(lambda: not site.leftovers)


def test_host_cleans_up_if_laptop_dies(site: Site, snapshot: Path) -> None:
    with site.start(snapshot, "--etcd", snapshots.BINARIES) as laptop:
        wait_until((site.state / "rehearsal/throwaway").exists)
        laptop.kill()
    wait_until(lambda: not site.leftovers and not site.running_pids())


@pytest.mark.full
def test_next_rehearsal_removes_leftovers_of_reboot(site: Site, snapshot: Path, tmp_path: Path) -> None:
    with site.start(snapshot, "--etcd", snapshots.unresponsive_binaries(tmp_path / "programs")) as laptop:
        wait_until((site.state / "rehearsal/throwaway" / snapshots.OTHER_SOCKET).exists)
        laptop.kill()
    while running_pids := site.running_pids():
        for process in running_pids:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
    assert site.leftovers == {"throwaway"}
    assert site.run(snapshot).returncode == 3  # even a refused rehearsal cleans up
    assert site.leftovers == set()
