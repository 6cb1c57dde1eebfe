"""Faults during an undo: the laptop is killed in the middle, and another continues."""

from __future__ import annotations

import pytest

from tests.e2e.lab import truth
from tests.e2e.lab.fault_table import TAKEN_BACK
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.scene import Scene, assert_at_most_one_error

pytestmark = pytest.mark.faults


@pytest.mark.parametrize("step", TAKEN_BACK["abort"])
def test_abort_killed(step: str, scene: Scene) -> None:
    """The laptop is killed at this step of an abort."""
    scene.dies_at("commit.schedule done", *scene.restore)
    truth.fall_silent(scene.lab)
    scene.dies_at(f"{step} acting", "abort", "-i", scene.inventory, "--confirm", "lab")
    resumed = scene.resumes()
    assert resumed.code == 0, resumed
    assert_at_most_one_error(resumed)
    scene.ends_as_before()


@pytest.mark.parametrize("step", TAKEN_BACK["rollback"])
def test_rollback_killed(step: str, scene: Scene) -> None:
    """The laptop is killed at this step of a rollback."""
    assert scene.laptop.run(*scene.restore).code == 0
    scene.dies_at(f"{step} acting", "rollback", "-i", scene.inventory, "--confirm", "lab")
    if step == "commit.swap":
        for master in MASTERS:
            assert truth.active(scene.lab, master.name) == ["inactive"] * 3
    resumed = scene.resumes(max(truth.runs(scene.lab)))
    assert resumed.code == 0, resumed
    assert_at_most_one_error(resumed)
    scene.ends_as_before()


def test_finish_killed(scene: Scene) -> None:
    """The laptop is killed while `finish` removes what a run has left."""
    assert scene.laptop.run(*scene.restore).code == 0
    (run,) = truth.runs(scene.lab)
    scene.dies_at("release.remove.1 acting", "finish", "-i", scene.inventory, run, "--confirm", "lab")
    resumed = scene.resumes(max(truth.runs(scene.lab)))
    assert resumed.code == 0, resumed
    assert truth.remains(scene.lab) == []
    assert truth.leftovers(scene.lab) == []
    shown = {scene.lab.hashkv(master.name, scene.backup.revision) for master in MASTERS}
    assert {answer.hash for answer in shown} == {scene.backup.hash}
    assert_at_most_one_error(resumed)
