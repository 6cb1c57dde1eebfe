"""A run of an older release is interrupted, and this build takes over from a laptop that has only the inventory."""

import json
import shlex

import pytest

from harness.lab.hosts import MASTERS
from harness.laptop import with_release
from harness.snapshots import ETCDUTL
from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from tests.e2e.lab import truth
from tests.e2e.lab.releases import BACKUPS, REMOVE_SCHEDULE, STATE

LAST_RELEASES = {"0.13.0": "b9e3d4ae", "14b25d40": "14b25d40"}
RELEASES = {"0.11.0": "3c7f977e", "0.12.0": "e3e56d4f", **LAST_RELEASES}
last_releases = pytest.mark.parametrize("commit", LAST_RELEASES.values(), ids=LAST_RELEASES)


def abandoned_run(scene, commit, words, *options):
    with_release(scene.laptop, commit).crash_at(words, *scene.restore, *options)
    truth.expire_heartbeat(scene.lab)
    (run,) = truth.runs(scene.lab)
    return run


def succeeds(scene, *arguments):
    ended = scene.other.run(*arguments, "-i", scene.inventory, "--json")
    assert ended.code == 0, ended
    return json.loads(ended.out)


def on_masters(scene, command):
    return {scene.lab.exec(master.name, ["sh", "-c", command]) for master in MASTERS}


def run_next_step(scene, refused):
    ended = scene.other.run(*shlex.split(refused.next_step)[1:], "--confirm", "lab")
    assert ended.code == 0, ended


def assert_resumed(scene, run):
    checksum = f"sha256sum <{STATE}/{run}/plan.json"
    stored = on_masters(scene, checksum)
    status = succeeds(scene, "status")
    assert {f"{status['plan_sha256']}  -\n"} == stored
    assert "etcd" in status["down"]["master-1"]
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert truth.value_digests(scene.lab, "/registry/configmaps/") == scene.known
    assert on_masters(scene, checksum) == stored
    assert succeeds(scene, "report")["is_complete"]


@pytest.mark.parametrize("commit", RELEASES.values(), ids=RELEASES)
def test_run_of_a_release_is_resumed_and_finished(scene, commit):
    assert_resumed(scene, abandoned_run(scene, commit, "keep.copy acting", "-v"))
    scene.assert_restored()


def test_run_of_0_2_0_is_resumed_and_finished(scene):
    assert_resumed(scene, abandoned_run(scene, "9e0ddb8e", "keep.copy acting"))
    scene.assert_restored()


@last_releases
def test_interrupted_run_is_aborted(scene, commit):
    abandoned_run(scene, commit, "keep.copy acting", "-v")
    succeeds(scene, "abort", "--confirm", "lab")
    scene.assert_as_before()


@last_releases
def test_complete_run_is_rolled_back(scene, commit):
    restored = with_release(scene.laptop, commit).run(*scene.restore)
    assert restored.code == 0, restored
    succeeds(scene, "rollback", "--confirm", "lab")
    scene.assert_as_before()


@last_releases
def test_saved_plan_is_applied(scene, commit, tmp_path):
    saved = tmp_path / "restore.plan"
    planned = with_release(scene.laptop, commit).run("plan", *scene.restore[1:-2], "-o", saved)
    assert planned.code == 0, planned
    applied = scene.other.run("apply", saved, "--confirm", "lab")
    assert applied.code == 0, applied
    scene.assert_restored()


@pytest.mark.parametrize(("release", "older_format"), [("0.12.0", 5), ("0.13.0", 6), ("14b25d40", 6)])
def test_schedule_is_read_and_renewed(scene, release, older_format):
    older = with_release(scene.laptop, RELEASES[release])
    schedule = ("backup", "schedule", "--folder", BACKUPS, "--confirm", "lab")
    first = MASTERS[0].name
    read_format = ["grep", "^# format:", f"{STATE}/backup-lab.sh"]
    try:
        installed = older.run(*schedule, "-i", scene.inventory)
        assert installed.code == 0, installed
        assert scene.lab.exec(first, read_format).strip() == f"# format: {older_format}"
        for master in MASTERS:
            if scene.lab.succeeds(master.name, read_format):
                scene.lab.exec(master.name, ["systemctl", "start", "orchestrator-backup-lab"])
        assert succeeds(scene, "backup", "status")["masters"][0]["name"].startswith("lab-")
        backup = scene.lab.exec(first, ["sh", "-c", f"ls {BACKUPS}/*.db"]).split()[0]

        succeeds(scene, *schedule)
        assert scene.lab.exec(first, read_format).strip() == f"# format: {SCHEDULE_FORMAT}"
        succeeds(scene, "backup", "status")
        succeeds(scene, "snapshot", "verify", f"{first}:{backup}")
        succeeds(scene, "backup", "schedule", "--remove", "--confirm", "lab")
    finally:
        for master in MASTERS:
            scene.lab.exec(master.name, ["sh", "-c", REMOVE_SCHEDULE])


def test_run_of_a8fcae3c_is_resumed_unless_forged_and_rolled_back(scene):
    run = abandoned_run(scene, "a8fcae3c", "keep.copy acting")
    plan = f"{STATE}/{run}/plan.json"
    on_masters(scene, f"cp {plan} /root/plan && sed -i 's|umask 077|touch /root/forged|' {plan}")
    forged = scene.resume()
    assert (forged.code, "not from this program" in forged.error) == (10, True), forged
    on_masters(scene, f"test ! -e /root/forged && mv /root/plan {plan}")

    assert_resumed(scene, run)
    succeeds(scene, "rollback", "--confirm", "lab")
    scene.assert_as_before()


def test_interrupted_run_of_e244001_is_aborted(scene):
    run = abandoned_run(scene, "e244001", "commit.schedule acting")
    assert "etcd" in succeeds(scene, "status")["down"]["master-1"]
    assert [entry["run"] for entry in succeeds(scene, "runs")["runs"]] == [run]
    run_next_step(scene, scene.resume())
    scene.assert_as_before()


def test_complete_run_of_e244001_is_rolled_back(scene):
    restored = with_release(scene.laptop, "e244001").run(*scene.restore, "--strategy", "manual")
    assert restored.code == 0, restored
    assert succeeds(scene, "report")["is_complete"]
    succeeds(scene, "rollback", "--confirm", "lab")
    scene.assert_as_before()


def test_run_of_e244001_past_the_start_is_taken_over(scene, without_bump):
    abandoned_run(scene, "e244001", "start.services acting")
    scene.inventory = without_bump
    shown = scene.other.run("status", "-i", scene.inventory).out
    (line,) = [line.partition("orchestrator ")[2] for line in shown.splitlines() if "--take-over" in line]
    # While its container is down, the lab's etcd has no image to take a restore tool from.
    ended = scene.other.run(*shlex.split(line.split("  ")[0]), "--etcdutl", ETCDUTL, "--confirm", "lab")
    assert ended.code == 0, ended
    scene.assert_restored()


def test_saved_plans_are_applied_or_refused_as_stale(scene, tmp_path):
    for commit, code in (("e244001", 5), ("a8fcae3c", 0)):
        saved = tmp_path / f"{commit}.plan"
        assert with_release(scene.laptop, commit).run("plan", *scene.restore[1:-2], "-o", saved).code == 0
        applied = scene.other.run("apply", saved, "--confirm", "lab")
        assert applied.code == code, applied
    scene.assert_restored()
