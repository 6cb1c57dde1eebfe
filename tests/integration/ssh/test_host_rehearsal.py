"""`rehearse --on HOST` with a real etcd behind a real sshd: the verdict, and what is left if anything dies."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.integration.ssh.sshd import Sshd, login_name
from tests.support import snapshots
from tests.support.watching import WITHIN_S, started, wait_until

MARKERS = {"attempt", "reserve", "steps"}
"""What stays on a host: a few lines about the last rehearsal."""


@dataclass(frozen=True)
class Site:
    """A worker, and a laptop whose files are below ``home``."""

    home: Path
    state: Path
    inventory: Path

    def argv(self, *words: str | Path) -> list[str]:
        options = ("-i", self.inventory, *(() if "--on" in words else ("--on", "worker-1")), "--quiet")
        return [sys.executable, "-m", "orchestrator", "rehearse", *map(str, (*options, *words))]

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "HOME": str(self.home), "TMPDIR": str(self.home)}

    def run(self, *words: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.argv(*words), env=self.environment, capture_output=True, text=True, check=False)

    def begin(self, *words: str | Path) -> AbstractContextManager[subprocess.Popen[str]]:
        return started(self.argv(*words), env=self.environment)

    @property
    def left(self) -> set[str]:
        return {path.name for path in (self.state / "rehearsal").iterdir()} - MARKERS

    def running(self) -> list[int]:
        """The processes that work in this host's state folder, or are called with it."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                words = (process / "cmdline").read_bytes().decode("utf-8", "replace")
                if str(self.state) in f"{(process / 'cwd').readlink()}{words}":
                    found.append(int(process.name))
        return found


@pytest.fixture
def site(sshd: Sshd, tmp_path: Path) -> Site:
    made = Site(tmp_path / "home", tmp_path / "state", tmp_path / "cluster.yml")
    made.home.mkdir()
    made.inventory.write_text(
        "format: 1\ncluster: prod-1\ndistribution: kubeadm\n"
        f"defaults: {{config: none, user: {login_name()}, key: {sshd.key}, known_hosts: [{sshd.known_hosts}],"
        f" paths: {{state: {made.state}}}}}\n"
        "masters: {hosts: {master-1: {address: 127.0.0.1, port: 1}}}\n"  # it is down
        f"workers: {{hosts: {{worker-1: {{address: 127.0.0.1, port: {sshd.port}}}}}}}\n"
    )
    return made


@pytest.fixture(scope="module")
def path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return snapshots.make_snapshot(tmp_path_factory.mktemp("snapshot"), keys=3000, value_bytes=10_000)


def test_host_serves_the_backup_as_it_was_saved(site: Site, path: Path) -> None:
    done = site.run(path, "--etcd", snapshots.BINARIES, "--json")
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert (found["is_good"], found["host"]) == (True, "worker-1")
    assert {"revision": found["revision"], "hash_kv": found["hash_kv"]} == found["expected"]
    assert site.left == set()
    wait_until(lambda: not site.running(), 20)  # the wrapper syncs its marker after the answer


def test_host_without_etcd_gets_no_backup(site: Site, path: Path) -> None:
    done = site.run(path)
    assert done.returncode == 3, done.stderr
    assert "no rehearsal on worker-1: there is no etcd with its restore tool here" in done.stderr
    assert site.left == set()


def test_silent_host_is_named(site: Site, path: Path) -> None:
    done = site.run(path, "--on", "master-1")
    assert done.returncode == 4, done.stderr
    assert "master-1 (127.0.0.1:1): connection refused; repair the connection, or choose another host" in done.stderr


def test_interrupted_copy_is_deleted(site: Site, path: Path) -> None:
    with site.begin(path, "--etcd", snapshots.BINARIES) as laptop:
        wait_until(lambda: any(site.state.glob("rehearsal/snapshot.db.part.*")))
        laptop.send_signal(signal.SIGINT)
        assert laptop.wait(WITHIN_S) == 128 + signal.SIGINT
    wait_until(lambda: not site.left)


def test_host_ends_alone_if_the_laptop_dies(site: Site, path: Path) -> None:
    with site.begin(path, "--etcd", snapshots.BINARIES) as laptop:
        wait_until((site.state / "rehearsal/throwaway").exists)
        laptop.kill()
    wait_until(lambda: not site.left and not site.running())


def test_next_rehearsal_removes_what_a_reboot_has_left(site: Site, path: Path, tmp_path: Path) -> None:
    with site.begin(path, "--etcd", snapshots.unanswering_programs(tmp_path / "programs")) as laptop:
        wait_until((site.state / "rehearsal/throwaway" / snapshots.OTHER_SOCKET).exists)
        laptop.kill()
    while running := site.running():
        for process in running:
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
    assert site.left == {"throwaway"}
    assert site.run(path).returncode == 3  # even one that is refused
    assert site.left == set()
