"""A round trip on real Kubernetes: back up, make changes, restore, and verify that the backup's state is back."""

import json
import re
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from harness.laptop import FinishedCommand, Laptop
from harness.real.cluster import RealCluster
from harness.real.observers import informers, probe, unsettled
from harness.real.outage import Summary
from harness.real.scene import Scene

OUTAGE_FACTOR, OUTAGE_SLACK_S = 1.2, 5.0
"""How much longer than reported an outage may be: a factor, plus seconds of slack for a busy machine."""


@dataclass(frozen=True, slots=True)
class RoundTrip:
    """One restore and what the observers saw.

    ``start_s`` is the wall-clock time when the start phase began. ``unsettled`` has the differences from etcd for two
    informers: one kept running, and one was paused for the whole restore.
    """

    real: RealCluster
    scene: Scene
    restored: FinishedCommand
    start_s: float
    summary: Summary
    unsettled: dict[str, list[str]]

    @property
    def reported_s(self) -> float:
        return float(json.loads(self.restored.out)["outage_s"])


@pytest.fixture(scope="module")
def round_trip(real: RealCluster, shared_scene: Scene, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RoundTrip]:
    laptop = Laptop(tmp_path_factory.mktemp("laptop"), None)
    shared_scene.prepare(laptop, tmp_path_factory.mktemp("backup"))
    with informers(real, *(host.name for host in real.hosts.servers[-2:])) as (running, paused):
        paused.stop()
        restore = (*shared_scene.restore, "--json")
        with probe(real, f"restore-{real.layout.name}") as probed, laptop.start(*restore) as process:
            process.until(" start: ")
            start_s = time.time()
            restored = process.end()
            (probed.folder / "restore.txt").write_text(str(restored))
            if restored.code == 0:
                real.wait_healthy()
        paused.resume()
        assert probed.summary
        mismatches = {"paused": unsettled(paused), "running": unsettled(running)}
        yield RoundTrip(real, shared_scene, restored, start_s, probed.summary, mismatches)


def test_restore_recovers_backup_contents(round_trip: RoundTrip) -> None:
    assert round_trip.restored.code == 0, round_trip.restored
    round_trip.scene.assert_restored()


def test_every_api_server_shows_exactly_the_backup_objects(round_trip: RoundTrip) -> None:
    mismatches = {
        host.name: round_trip.scene.differences_from_backup(host.name) for host in round_trip.real.hosts.servers
    }
    assert not any(mismatches.values()), mismatches


def test_running_informer_converges_with_etcd(round_trip: RoundTrip) -> None:
    assert round_trip.unsettled["running"] == []


def test_paused_informer_converges_with_etcd(round_trip: RoundTrip) -> None:
    assert round_trip.unsettled["paused"] == []


def test_no_api_server_outlives_its_etcd(round_trip: RoundTrip) -> None:
    assert round_trip.summary.lingering() == (), round_trip.summary.text()


def test_old_control_plane_exits_before_new_one_starts(round_trip: RoundTrip) -> None:
    assert round_trip.summary.outlived(round_trip.start_s - round_trip.summary.zero) == (), round_trip.summary.text()


def test_every_api_server_is_queried_and_proven(round_trip: RoundTrip) -> None:
    api = json.loads(round_trip.restored.out)["api"]
    assert [answer["host"] for answer in api["answers"]] == [host.name for host in round_trip.real.hosts.servers]
    assert (api["failures"], api["uncounted"]) == ([], [])
    assert api["counted"] >= 10


def test_outage_is_not_longer_than_reported(round_trip: RoundTrip) -> None:
    observed_s = max(round_trip.summary.longest.values())
    print(f"outage: told {round_trip.reported_s:.1f} s, seen {observed_s:.1f} s", file=sys.stderr)
    assert 0 < observed_s <= OUTAGE_FACTOR * round_trip.reported_s + OUTAGE_SLACK_S


def test_next_plan_counts_the_writes_since_the_restore(round_trip: RoundTrip, laptop: Laptop) -> None:
    """The backup's revision is of another history, so the count must start at the restored revision."""
    real = round_trip.real
    restored = json.loads(round_trip.restored.out)["expected"]["revision"]

    def count_writes() -> int:
        return real.etcdctl("get", "any-key")["header"]["revision"] - restored

    before = count_writes()
    options = ("--snapshot", round_trip.scene.backup, "--override", "quorum-healthy")
    plan = laptop.json("plan", "-i", real.inventory, *options)["plan"]

    (count,) = re.findall(r"at least the ([\d,]+) revisions since the restore", " ".join(plan["lost"]))
    assert before <= int(count.replace(",", "")) <= count_writes()
