"""`fleet --scheduler` with a real scheduler and workers over TLS, each in its own directory."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import snapshots
from harness.next_steps import assert_next_steps
from tests.integration.cli.fleet_command import argv
from tests.support.dask_workers import Scheduler, dask_workers
from tests.support.fleets import make_fleet
from tests.support.laptop_home import environment, leftover_files
from tests.support.watching import started, wait_until

CLUSTERS = 60
"""More clusters than three workers finish before a lost worker is detected."""


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("fleet")
    snapshot = snapshots.make_snapshot(directory, keys=300, value_bytes=100)
    return make_fleet(directory / "fleet", (f"cluster-{number}" for number in range(CLUSTERS)), snapshot)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("tcp://127.0.0.1:1",), "is not encrypted"),
        (("tls://127.0.0.1",), "has no port"),
        (("tls://127.0.0.1:1",), "no certificate for tls://127.0.0.1:1: set DASK_DISTRIBUTED__COMM__TLS__CA_FILE"),
        (("tls://127.0.0.1:1", "--identity", "key"), "--identity is not sent to Dask workers"),
    ],
)
@pytest.mark.full
def test_scheduler_needs_tls(words: tuple[str, ...], message: str, fleet: Path, tmp_path: Path) -> None:
    command = argv("verify", fleet, "--scheduler", *words)
    result = subprocess.run(command, env=environment(tmp_path), capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (64, "")
    assert message in result.stderr
    assert ("next: orchestrator fleet verify" in result.stderr) == ("not encrypted" in message)
    assert_next_steps(command[3:], result.returncode, result.stdout, result.stderr)


@pytest.fixture
def scheduler(fleet: Path, tmp_path: Path) -> Iterator[Scheduler]:
    with dask_workers(tmp_path, fleet.parent, ("lab",) * 3, environment(tmp_path / "home")) as running:
        yield running


@pytest.mark.parametrize(("action", "words"), [("verify", ()), ("rehearse", ("--etcd", snapshots.BINARIES))])
@pytest.mark.full
def test_lost_worker_loses_no_cluster(
    action: str, words: tuple[str | Path, ...], fleet: Path, scheduler: Scheduler, tmp_path: Path
) -> None:
    command = argv(action, fleet, "--scheduler", scheduler.address, "--json", *words)
    with started(command, env=scheduler.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stderr
        next(line for line in process.stderr if f"{CLUSTERS // 4}/{CLUSTERS}" in line)
        scheduler.kill(1)
        stdout, stderr = process.communicate()
    assert process.returncode == 0, stderr
    assert [row["verdict"] for row in json.loads(stdout)["clusters"]] == ["good"] * CLUSTERS
    wait_until(lambda: leftover_files(tmp_path / "home") == [])


@pytest.mark.full
def test_zone_chooses_the_worker(fleet: Path, tmp_path: Path) -> None:
    directory = tmp_path / "fleet"
    shutil.copytree(fleet.parent, directory, copy_function=os.link)
    (directory / "zoned.yml").write_text(fleet.read_text() + "    zone: dmz\n")
    with dask_workers(tmp_path, directory, ("lab", "dmz"), environment(tmp_path / "home")) as scheduler:
        shutil.rmtree(tmp_path / "worker-0" / "backups")  # this worker would find no backups
        command = argv("verify", directory / "zoned.yml", "--scheduler", scheduler.address, "--shard", "0/6")
        result = subprocess.run(command, env=scheduler.environment, capture_output=True, text=True, check=False)
    assert "10 clusters: 10 good" in result.stdout, result.stderr


@pytest.mark.full
def test_missing_worker_is_awaited_and_reported_once(fleet: Path, tmp_path: Path) -> None:
    with dask_workers(tmp_path, fleet.parent, (), environment(tmp_path / "home")) as scheduler:
        command = argv("verify", fleet, "--scheduler", scheduler.address, "--jobs", "2")
        result = subprocess.run(command, env=scheduler.environment, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout.count("there is no Dask worker")) == (1, 1), result.stderr
    assert result.stderr.count("waiting up to 1m") == 1
    assert f"/{CLUSTERS}" not in result.stderr
