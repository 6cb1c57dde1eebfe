"""Faults during an undo: the laptop is killed midway, and another laptop resumes."""

from __future__ import annotations

from tests.e2e.lab import truth
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.scene import Scene, assert_at_most_one_error


def test_abort_is_resumed_after_laptop_crash(scene: Scene) -> None:
    scene.crash_at("commit.schedule done", *scene.restore)
    truth.expire_heartbeat(scene.lab)
    scene.crash_at("commit.putback acting", "abort", "-i", scene.inventory, "--confirm", "lab")
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert_at_most_one_error(resumed)
    scene.assert_as_before()


def test_finish_is_resumed_after_laptop_crash(scene: Scene) -> None:
    """The laptop is killed while `finish` removes what a run has left."""
    assert scene.laptop.run(*scene.restore).code == 0
    (run,) = truth.runs(scene.lab)
    scene.crash_at("release.remove.1 acting", "finish", "-i", scene.inventory, run, "--confirm", "lab")
    resumed = scene.resume(max(truth.runs(scene.lab)))
    assert resumed.code == 0, resumed
    assert truth.remaining_data(scene.lab) == []
    assert truth.leftovers(scene.lab) == []
    hashes = {scene.lab.hashkv(master.name, scene.backup.revision) for master in MASTERS}
    assert {hashkv.hash for hashkv in hashes} == {scene.backup.hash}
    assert_at_most_one_error(resumed)
