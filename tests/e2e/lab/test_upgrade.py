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

RELEASE_0_12_0 = "e3e56d4f"
RELEASE_0_13_0 = "b9e3d4ae"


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


@pytest.mark.parametrize(
    ("commit", "options"),
    [("9e0ddb8e", ()), ("3c7f977e", ("-v",)), (RELEASE_0_12_0, ("-v",)), (RELEASE_0_13_0, ("-v",))],
    ids=["0.2.0", "0.11.0", "0.12.0", "0.13.0"],
)
def test_run_of_a_numbered_release_is_resumed_and_finished(scene, commit, options):
    assert_resumed(scene, abandoned_run(scene, commit, "keep.copy acting", *options))
    scene.assert_restored()


def test_interrupted_run_of_0_12_0_is_aborted(scene):
    abandoned_run(scene, RELEASE_0_12_0, "keep.copy acting", "-v")
    succeeds(scene, "abort", "--confirm", "lab")
    scene.assert_as_before()


def test_complete_run_of_0_12_0_is_rolled_back(scene):
    restored = with_release(scene.laptop, RELEASE_0_12_0).run(*scene.restore)
    assert restored.code == 0, restored
    succeeds(scene, "rollback", "--confirm", "lab")
    scene.assert_as_before()


def test_saved_plan_of_0_12_0_is_applied(scene, tmp_path):
    saved = tmp_path / "restore.plan"
    planned = with_release(scene.laptop, RELEASE_0_12_0).run("plan", *scene.restore[1:-2], "-o", saved)
    assert planned.code == 0, planned
    applied = scene.other.run("apply", saved, "--confirm", "lab")
    assert applied.code == 0, applied
    scene.assert_restored()


def test_schedule_of_0_12_0_is_read_and_renewed(scene):
    older = with_release(scene.laptop, RELEASE_0_12_0)
    schedule = ("backup", "schedule", "--folder", BACKUPS, "--confirm", "lab")
    first = MASTERS[0].name
    read_format = ["grep", "^# format:", f"{STATE}/backup-lab.sh"]
    try:
        installed = older.run(*schedule, "-i", scene.inventory)
        assert installed.code == 0, installed
        assert scene.lab.exec(first, read_format).strip() == "# format: 5"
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
