"""`fleet --scheduler` with a real scheduler and real workers over TLS, each in a folder of its own."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cli.fleet_command import argv
from tests.support import snapshots
from tests.support.dask_workers import Scheduler, dask_workers
from tests.support.fleets import make_fleet
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import started, wait_until

CLUSTERS = 60
"""More than three workers do in the time that it takes to notice a lost one."""


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("fleet")
    snapshot = snapshots.make_snapshot(folder, keys=300, value_bytes=100)
    return make_fleet(folder / "fleet", (f"cluster-{number}" for number in range(CLUSTERS)), snapshot)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("tcp://127.0.0.1:1",), "is not encrypted"),
        (("tls://127.0.0.1",), "has no port"),
        (("tls://127.0.0.1:1",), "no certificate for tls://127.0.0.1:1: set DASK_DISTRIBUTED__COMM__TLS__CA_FILE"),
        (("tls://127.0.0.1:1", "--identity", "key"), "--identity stays on this machine"),
    ],
)
def test_scheduler_needs_tls(words: tuple[str, ...], said: str, fleet: Path, tmp_path: Path) -> None:
    typed = argv("verify", fleet, "--scheduler", *words)
    ended = subprocess.run(typed, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout) == (64, "")
    assert said in ended.stderr
    assert ("next: orchestrator fleet verify" in ended.stderr) == ("not encrypted" in said)


@pytest.fixture
def scheduler(fleet: Path, tmp_path: Path) -> Iterator[Scheduler]:
    with dask_workers(tmp_path, fleet.parent, ("lab",) * 3, environment(tmp_path / "home")) as found:
        yield found


@pytest.mark.parametrize(("action", "words"), [("verify", ()), ("rehearse", ("--etcd", snapshots.BINARIES))])
def test_a_lost_worker_costs_no_cluster(
    action: str, words: tuple[str | Path, ...], fleet: Path, scheduler: Scheduler, tmp_path: Path
) -> None:
    typed = argv(action, fleet, "--scheduler", scheduler.address, "--json", *words)
    with started(typed, env=scheduler.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stderr
        next(line for line in process.stderr if f"{CLUSTERS // 4}/{CLUSTERS}" in line)
        scheduler.kill(1)
        found, told = process.communicate()
    assert process.returncode == 0, told
    assert [it["verdict"] for it in json.loads(found)["clusters"]] == ["good"] * CLUSTERS
    wait_until(lambda: leftover_files(tmp_path / "home") == [])


def test_zone_chooses_the_worker(fleet: Path, tmp_path: Path) -> None:
    folder = tmp_path / "fleet"
    shutil.copytree(fleet.parent, folder, copy_function=os.link)
    (folder / "zoned.yml").write_text(fleet.read_text() + "    zone: dmz\n")
    with dask_workers(tmp_path, folder, ("lab", "dmz"), environment(tmp_path / "home")) as scheduler:
        shutil.rmtree(tmp_path / "worker-0" / "backups")  # who works there finds none
        typed = argv("verify", folder / "zoned.yml", "--scheduler", scheduler.address, "--shard", "0/6")
        ended = subprocess.run(typed, env=scheduler.environment, capture_output=True, text=True, check=False)
    assert "10 clusters: 10 good" in ended.stdout, ended.stderr
