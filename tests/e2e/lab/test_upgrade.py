"""A run of an older release is interrupted, and this build takes over from a laptop that has only the inventory."""

import json
import shlex

import pytest

from harness.lab.hosts import MASTERS
from harness.laptop import with_release
from harness.snapshots import ETCDUTL
from tests.e2e.lab import truth
from tests.e2e.lab.releases import STATE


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


@pytest.mark.parametrize(("commit", "options"), [("9e0ddb8e", ()), ("3c7f977e", ("-v",))], ids=["oldest", "newest"])
def test_run_of_a_numbered_release_is_resumed_and_finished(scene, commit, options):
    assert_resumed(scene, abandoned_run(scene, commit, "keep.copy acting", *options))
    scene.assert_restored()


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
