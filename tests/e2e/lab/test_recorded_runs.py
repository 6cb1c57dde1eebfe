"""This build resumes and undoes the recorded runs of old releases, from a laptop that has only the inventory."""

import pytest

from harness.lab.hosts import MASTERS
from tests.e2e.lab import truth
from tests.e2e.lab.recorded_runs import Moment, load
from tests.e2e.lab.scene import KNOWN

# a8fcae3c is the oldest release whose runs can be resumed: see the upgrade notes of 0.1.0.
pytestmark = pytest.mark.parametrize("release", ["a8fcae3c", "0.13.0"])


@pytest.fixture
def interrupted(lab, laptop, quick, release):
    loaded = load(lab, laptop, quick, release, Moment.INTERRUPTED)
    for master in MASTERS:
        loaded.assert_down(master.name)
    return loaded


@pytest.fixture
def complete(lab, laptop, quick, release):
    loaded = load(lab, laptop, quick, release, Moment.COMPLETE)
    assert truth.value_digests(loaded.lab, KNOWN) == loaded.known
    return loaded


def succeeds(scene, *arguments):
    return scene.other.json(*arguments, "-i", scene.inventory)


def test_interrupted_run_is_resumed_and_finished(interrupted):
    assert "etcd" in succeeds(interrupted, "status")["down"]["master-1"]
    resumed = interrupted.resume()
    assert resumed.code == 0, resumed
    assert succeeds(interrupted, "report")["is_complete"]
    interrupted.assert_restored()


def test_interrupted_run_is_aborted(interrupted):
    succeeds(interrupted, "abort", "--confirm", "lab")
    interrupted.assert_as_before()


def test_complete_run_is_rolled_back(complete):
    assert succeeds(complete, "report")["is_complete"]
    succeeds(complete, "rollback", "--confirm", "lab")
    complete.assert_as_before()
