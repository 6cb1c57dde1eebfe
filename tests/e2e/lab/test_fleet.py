"""`fleet` against live hosts, run locally and on Dask workers."""

import json
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.lab.lab import Lab
from harness.laptop import Laptop
from tests.e2e.lab.truth import Backup
from tests.support.dask_workers import dask_workers

VERDICTS = {"check": "unconfirmed", "backup": "good", "verify": "good", "status": "good"}
"""The lab's API servers are stand-ins, on which `check` can test no reads or writes."""


@pytest.fixture(scope="module", autouse=True)
def _reset_once(lab: Lab, backup: Backup) -> None:
    """No test here changes the cluster."""
    lab.reset()


@pytest.mark.parametrize("by", ["this machine", "Dask"])
def test_live_cluster_is_checked_and_backed_up(
    by: str, laptop: Laptop, inventory: Callable[..., Path], tmp_path: Path
) -> None:
    fleet = tmp_path / "fleet" / "fleet.yml"
    fleet.parent.mkdir()
    inventory(lambda _: None).rename(fleet.with_name("lab.yml"))
    fleet.write_text(f"format: 1\nclusters: [{{inventories: [lab.yml], backups: {tmp_path}/backups}}]\n")
    with ExitStack() as stack:
        options = ["--json"]
        if by == "Dask":
            scheduler = stack.enter_context(dask_workers(tmp_path, fleet.parent, ("lab",), laptop.environment()))
            laptop.variables = scheduler.environment
            options += ["--scheduler", scheduler.address]
        for action, verdict in VERDICTS.items():
            ended = laptop.run("fleet", action, fleet, *options)
            assert ended.code == 0, ended
            (cluster,) = json.loads(ended.out)["clusters"]
            assert cluster["verdict"] == verdict, ended
    assert len(list(tmp_path.glob("backups/*.db"))) == 1


def test_check_describes_a_blocker(laptop: Laptop, inventory: Callable[..., Path], tmp_path: Path) -> None:
    blocked = inventory(lambda document: document["policies"].update(volumes={"hook": ["/opt/absent"], "on": "laptop"}))
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(f"format: 1\nclusters: [{{inventories: [{blocked.name}]}}]\n")
    ended = laptop.run("fleet", "check", fleet, "--json")
    assert ended.code and "is not an executable program" in ended.out, ended
