"""Undoing a run: before anything was stopped, before the point of no return, and after the workers restarted."""

from dataclasses import replace
from pathlib import Path

from harness.lab.hosts import DATA, MASTERS, WORKERS
from harness.lab.lab import Lab
from tests.e2e.lab import truth
from tests.e2e.lab.disks import data_behind_symlink
from tests.e2e.lab.scene import KNOWN, Scene, verified_hash_of
from tests.e2e.lab.truth import STATE

HEAD, MIDDLE, LAST = (master.name for master in MASTERS)
CONFIRM = ("--confirm", "lab")
FIND_FILES_LEFT = f"find /mnt/master-pd {STATE} -mindepth 1 ! -path '{DATA}/member*' ! -path '*/steps*'"


def test_runs_are_unlocked_aborted_and_rolled_back(scene: Scene, pausing: Path) -> None:
    """One master's data is behind a symlink, and another's disk is missing at first. The laptop dies in both undos."""
    with data_behind_symlink(scene.lab, HEAD):
        unlock_run_that_stopped_nothing(scene)
        abort_after_commit(replace(scene, inventory=pausing))
        roll_back_after_workers(replace(scene, inventory=scene.lab.inventory))
        assert_finish_matches_dry_run(scene)
        scene.assert_as_before()


def files_left(lab: Lab, host: str) -> set[str]:
    """Return what runs have left on a master, except the evidence of their steps."""
    return set(lab.exec(host, ["sh", "-c", FIND_FILES_LEFT]).splitlines())


def any_master_has(lab: Lab, name: str) -> bool:
    return any(name in path for master in MASTERS for path in files_left(lab, master.name))


def unlock_run_that_stopped_nothing(scene: Scene) -> None:
    unlock = ("unlock", "-i", scene.inventory, *CONFIRM)
    scene.laptop.crash_at(f"{HEAD} stage.push done", *scene.restore)
    assert any_master_has(scene.lab, "/snapshot.db")
    scene.other.assert_waits_for_holder(*unlock)
    truth.expire_heartbeat(scene.lab)

    scene.other.json(*unlock)

    assert truth.leftovers(scene.lab) == []
    assert not any_master_has(scene.lab, "/snapshot.db")


def abort_after_commit(scene: Scene) -> None:
    lab = scene.lab
    paused = scene.laptop.run(*scene.restore)
    assert paused.code == 10, paused
    run = max(truth.runs(lab))
    early = scene.other.run("rollback", "-i", scene.inventory, *CONFIRM)
    assert (early.code, early.next_step) == (3, f"orchestrator abort -i {scene.inventory} {run}")
    assert scene.other.json("abort", "-i", scene.inventory, "--dry-run")["plan"]["undoes"] == run
    assert max(truth.runs(lab)) == run, "a plan that is only shown leaves nothing on a host"
    abort = ("abort", "-i", scene.inventory, *CONFIRM, "--volumes-done")
    assert_refused_without_data_disk(scene, *abort)

    scene.laptop.crash_at("commit.putback acting", *abort)
    aborted = scene.resume(max(truth.runs(lab)), "--volumes-done", "--json")

    assert verified_hash_of(aborted)["cluster_id"] == scene.old_id
    paths = files_left(lab, LAST)
    assert f"{DATA}.kr-{run}" not in paths, "the copy of data that never moved"
    assert f"{DATA}/restore.db.kr-{run}" in paths, "restore.db is renamed, not removed"
    assert not any_master_has(lab, "/snapshot.db")
    assert any_master_has(lab, f"{run}/safety.db")
    gone = scene.laptop.run("resume", "-i", scene.inventory, run)
    assert (gone.code, "was undone by" in gone.error) == (11, True), gone
    scene.assert_as_before()


def assert_refused_without_data_disk(scene: Scene, *arguments: str | Path) -> None:
    disk = str(Path(DATA).parent)
    scene.lab.exec(MIDDLE, ["mount", "-t", "tmpfs", "empty", disk])
    try:
        refused = scene.laptop.run(*arguments)
    finally:
        scene.lab.exec(MIDDLE, ["umount", disk])
    assert (refused.code, f"{MIDDLE}: etcd's data has disappeared" in refused.error) == (3, True), refused


def roll_back_after_workers(scene: Scene) -> None:
    lab = scene.lab
    scene.laptop.json(*scene.restore)
    run = max(truth.runs(lab))
    assert truth.value_digests(lab, KNOWN) == scene.known
    lab.put(f"{KNOWN}namespace-since/object", "written since the restore")
    boots = truth.boots(lab)

    scene.laptop.crash_at("commit.swap acting", "rollback", "-i", scene.inventory, *CONFIRM)
    for master in MASTERS:
        assert truth.active(lab, master.name) == ["inactive"] * 3, f"{master.name} is held down"
    rollback = max(truth.runs(lab))
    rolled_back = scene.resume(rollback, "--json")

    assert verified_hash_of(rolled_back)["cluster_id"] == scene.old_id
    rebooted = {host for host, boot in truth.boots(lab).items() if boot != boots[host]}
    assert rebooted == {worker.name for worker in WORKERS}
    again = scene.laptop.run("rollback", "-i", scene.inventory, run, *CONFIRM)
    assert (again.code, rollback in again.next_step) == (3, True), again


def assert_finish_matches_dry_run(scene: Scene) -> None:
    lab = scene.lab
    foreign = f"{DATA}.kr-mine"
    lab.exec(LAST, ["touch", foreign])
    steps = scene.laptop.json("finish", "-i", scene.inventory, "--dry-run")["plan"]["phases"][-1]["steps"]
    named = {step["title"].split()[1] for step in steps if step["host"] == LAST and "release.remove" in step["id"]}
    before = files_left(lab, LAST)

    scene.laptop.json("finish", "-i", scene.inventory, *CONFIRM)

    gone = before - files_left(lab, LAST)
    assert named and named <= gone
    assert all(any(Path(path).is_relative_to(name) for name in named) for path in gone)
    assert foreign not in gone
    assert any_master_has(lab, "/safety.db")
    lab.exec(LAST, ["rm", foreign])
