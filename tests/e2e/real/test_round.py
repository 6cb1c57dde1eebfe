"""The round of a restore on real Kubernetes: a backup, changes, a restore, and everything as in the backup."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.e2e.lab.laptop import Ended, Laptop
from tests.e2e.real.cluster import Real
from tests.e2e.real.onlookers import informers, probe, unsettled
from tests.e2e.real.outage import Summary
from tests.e2e.real.scene import Scene

TOLD_WITHIN, TOLD_WITHIN_S = 1.2, 5.0
"""How much longer an outage may be than the product tells: in parts of it, and in seconds on a busy machine."""


@dataclass(frozen=True, slots=True)
class Round:
    """One restore, and who has looked on: ``paused`` is an informer that was stopped for its whole time.

    ``start_s`` is the wall clock when the start phase began."""

    real: Real
    scene: Scene
    restored: Ended
    start_s: float
    summary: Summary
    unsettled: dict[str, list[str]]

    @property
    def told_s(self) -> float:
        return float(json.loads(self.restored.out)["outage_s"])


@pytest.fixture(scope="module")
def round_(real: Real, stage: Scene, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Round]:
    laptop = Laptop(tmp_path_factory.mktemp("laptop"), None)
    stage.prepare(laptop, tmp_path_factory.mktemp("backup"))
    with informers(real, *(host.name for host in real.hosts.servers[-2:])) as (running, paused):
        paused.stop()
        # By etcd's own tool on Kublr too: the agent cannot bump the revision, and clients would stay blind.
        restore = (*stage.restore, "--strategy", "manual", "--json")
        with probe(real, f"restore-{real.layout.name}") as probed, laptop.start(*restore) as process:
            process.until(" start: ")
            start_s = time.time()
            restored = process.end()
            (probed.folder / "restore.txt").write_text(str(restored))
            if restored.code == 0:
                real.wait_healthy()
        paused.go_on()
        assert probed.summary
        wrong = {"paused": unsettled(paused), "running": unsettled(running)}
        yield Round(real, stage, restored, start_s, probed.summary, wrong)


def test_restore_brings_back_what_the_backup_has(round_: Round) -> None:
    assert round_.restored.code == 0, round_.restored
    round_.scene.ends_restored()


def test_every_api_server_shows_the_objects_of_the_backup_and_no_other(round_: Round) -> None:
    wrong = {host.name: round_.scene.differs(host.name) for host in round_.real.hosts.servers}
    assert not any(wrong.values()), wrong


def test_running_informer_shows_what_etcd_holds(round_: Round) -> None:
    assert round_.unsettled["running"] == []


def test_informer_that_missed_the_outage_shows_what_etcd_holds(round_: Round) -> None:
    assert round_.unsettled["paused"] == []


def test_no_api_server_outlives_its_etcd(round_: Round) -> None:
    assert round_.summary.lingering() == (), round_.summary.text()


def test_nothing_of_the_old_control_plane_is_alive_when_the_new_one_starts(round_: Round) -> None:
    assert round_.summary.outlived(round_.start_s - round_.summary.zero) == (), round_.summary.text()


def test_every_api_server_is_asked_and_proven(round_: Round) -> None:
    api = json.loads(round_.restored.out)["api"]
    assert [answer["host"] for answer in api["answers"]] == [host.name for host in round_.real.hosts.servers]
    assert (api["failures"], api["uncounted"]) == ([], [])
    assert api["counted"] >= 10


def test_outage_is_not_longer_than_told(round_: Round) -> None:
    seen_s = max(round_.summary.longest.values())
    print(f"outage: told {round_.told_s:.1f} s, seen {seen_s:.1f} s", file=sys.stderr)
    assert 0 < seen_s <= TOLD_WITHIN * round_.told_s + TOLD_WITHIN_S
