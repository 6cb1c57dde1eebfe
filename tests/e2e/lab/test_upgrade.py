"""This build takes over the last release's runs, plans and schedules, from a laptop that has only the inventory."""

import json

from harness.lab.hosts import MASTERS
from harness.laptop import with_release
from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from tests.e2e.lab import truth
from tests.e2e.lab.releases import BACKUPS, REMOVE_SCHEDULE, STATE

LAST_RELEASE = "04188747"  # 0.14.0
LAST_SCHEDULE_FORMAT = 6


def abandoned_run(scene):
    with_release(scene.laptop, LAST_RELEASE).crash_at("keep.copy acting", *scene.restore, "-v")
    truth.expire_heartbeat(scene.lab)
    (run,) = truth.runs(scene.lab)
    return run


def succeeds(scene, *arguments):
    ended = scene.other.run(*arguments, "-i", scene.inventory, "--json")
    assert ended.code == 0, ended
    return json.loads(ended.out)


def on_masters(scene, command):
    return {scene.lab.exec(master.name, ["sh", "-c", command]) for master in MASTERS}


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


def test_run_is_resumed_unless_its_plan_is_forged(scene):
    run = abandoned_run(scene)
    plan = f"{STATE}/{run}/plan.json"
    on_masters(scene, f"cp {plan} /root/plan && sed -i 's|umask 077|touch /root/forged|' {plan}")
    forged = scene.resume()
    assert forged.code == 10, forged
    assert "not from this program" in forged.error
    on_masters(scene, f"test ! -e /root/forged && mv /root/plan {plan}")

    assert_resumed(scene, run)
    scene.assert_restored()


def test_interrupted_run_is_aborted(scene):
    abandoned_run(scene)
    succeeds(scene, "abort", "--confirm", "lab")
    scene.assert_as_before()


def test_complete_run_is_rolled_back(scene):
    restored = with_release(scene.laptop, LAST_RELEASE).run(*scene.restore)
    assert restored.code == 0, restored
    succeeds(scene, "rollback", "--confirm", "lab")
    scene.assert_as_before()


def test_saved_plan_is_applied(scene, tmp_path):
    saved = tmp_path / "restore.plan"
    planned = with_release(scene.laptop, LAST_RELEASE).run("plan", *scene.restore[1:-2], "-o", saved)
    assert planned.code == 0, planned
    applied = scene.other.run("apply", saved, "--confirm", "lab")
    assert applied.code == 0, applied
    scene.assert_restored()


def test_schedule_is_read_and_renewed(scene):
    older = with_release(scene.laptop, LAST_RELEASE)
    schedule = ("backup", "schedule", "--folder", BACKUPS, "--confirm", "lab")
    first = MASTERS[0].name
    read_format = ["grep", "^# format:", f"{STATE}/backup-lab.sh"]
    try:
        installed = older.run(*schedule, "-i", scene.inventory)
        assert installed.code == 0, installed
        assert scene.lab.exec(first, read_format).strip() == f"# format: {LAST_SCHEDULE_FORMAT}"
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
