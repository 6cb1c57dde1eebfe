"""What a restore does to applications that have had a working day since the backup. Their own logs are the judge.

The tests share one backup and one day. Only the last test does not return the cluster to the end of that day.
They apply saved plans, which revert even the pods that have only restarted.
"""

import json
import time
from dataclasses import replace

import pytest

from harness.commands import LabError, each
from harness.laptop import Laptop
from harness.real.applications import MASTER, WORKER, Applications
from harness.real.applications.delicate import MEMBERS, MOVED_DISK, DelicateApplications
from harness.real.applications.logs import now_s
from harness.real.applications.manifests import GUARDED, image
from harness.real.contents import contents
from harness.real.observers import outlived
from harness.real.scene import EVERYWHERE, Scene
from harness.real.witnesses import watch_mounts
from orchestrator.core.model.applications import describe_subject
from tests.e2e.real.evaluators import BACK_WITHIN_S, Evaluators, Timeline
from tests.e2e.real.new_worker import assert_node_is_kept, new_worker
from tests.e2e.real.other_cluster import paste
from tests.e2e.real.verdict import Verdict

PREVENTED = {
    ("disk-deleted", "volume archive-disk"),
    ("disk-unreserved", "volume spare-disk"),
    ("runs-again", "Job office/invoice"),
    ("runs-again", "CronJob office/report"),
}
UNAVOIDABLE = {
    ("older-image", "Deployment office/wiki"),
    ("all-replicas-stop", "StatefulSet office/db"),
    ("all-replicas-stop", "StatefulSet office/queue"),
    ("all-replicas-stop", "Deployment office/web"),
    ("webhook-returns", "webhook doorman"),
}


@pytest.fixture(scope="module")
def apps(real):
    apps = Applications(real, flush_s=25)
    # A real worker shares no CPU with the masters. Here, their start can delay its pods by more than the judges allow.
    with real.machines.half_of_the_cpus(WORKER):
        apps.deploy()
        yield apps
        apps.remove()


@pytest.fixture(scope="module")
def scene(apps, shared_scene, tmp_path_factory):
    shared_scene.known.clear()  # its objects are replaced, so later tests need a new backup
    folder = tmp_path_factory.mktemp("day")
    scene = Scene(apps.real)
    delicate = DelicateApplications(apps)
    apps.work(scene.begin, delicate.deploy)
    apps.install_webhook()
    apps.schedule_report()
    scene.back_up(Laptop(folder / "laptop", None), folder / "backup")
    with new_worker(apps.real) as grown:
        apps.work(scene.change_after_backup, apps.move_queue, apps.roll_out_web, delicate.replace_all_members)
        apps.work(apps.upgrade_wiki, apps.finish_invoice, apps.rescue_and_bind_volumes, apps.uninstall_webhook)
        apps.work(delicate.move_store, delicate.move_mailer, delicate.replace_ledger, delicate.begin_next_migration)
        apps.work(apps.replace_database, delicate.roll_out_ingress, delicate.finish_one_shard, delicate.finish_sync)
        apps.wait_for_report()
        scene.wait_pods(EVERYWHERE, len(grown.hosts.nodes))
        scene.objects = contents(grown)  # with the new worker's pod, which a rollback must keep
        yield replace(scene, real=grown)


def test_plan_names_every_effect(scene, laptop):
    assert_plan_names_every_effect(scene, laptop)
    planned = laptop.run(*plan_command(scene), "--diff")
    assert planned.code == 0, planned
    for _, subject in UNAVOIDABLE:
        assert describe_subject(subject) in planned.out, planned


def test_restore_and_its_rollback_are_resumed_from_fresh_laptops(scene, apps, laptop, tmp_path):
    """The laptop dies twice in the outage, once while pods are parked, and in two phases of the rollback."""
    saved = tmp_path / "plan.json"
    planned = laptop.json(*plan_command(scene), "-o", saved)
    resume = ("resume", *scene.confirmed)

    with Verdict() as verdict:
        with verdict.requires("the plan keeps only the effects that it cannot prevent"):
            assert effects(planned) & (PREVENTED | UNAVOIDABLE) == UNAVOIDABLE
        with watch_mounts(scene.real, MOVED_DISK, (WORKER, MASTER)) as mounts:
            timeline = Timeline()
            scene.abandon_in("stop", laptop, "apply", saved, "--confirm", scene.real.machines.name)
            with Laptop(tmp_path / "second", None).start(*resume) as process:
                process.until(" down: ")
                down_s = now_s()
                process.until(" commit: ")
                process.kill()
            timeline.outage.append((down_s, now_s()))
            scene.expire_heartbeat()
            with Laptop(tmp_path / "third", None).start(*resume) as process:
                follow_outage(scene, process, "start", timeline)
                scene.crash_when_api_is_back(process)
            with verdict.requires("the command that status prints releases a parked pod"):
                release_queue_by_hand(scene, apps, laptop)
            restored = Laptop(tmp_path / "fourth", None).run(*resume, "-v")
            assert restored.code == 21, restored
            evaluators = Evaluators(apps, timeline, mounts, effects(planned))
            evaluators.evaluate(verdict)
        evaluate_protection(verdict, scene, apps, timeline.began_s)
        with verdict.requires("the result lists what is not ready"):
            screen = " ".join(restored.out.split())
            assert "but 1 workload is not ready and 1 webhook blocks writes" in screen, restored
            assert "Deployment office/wiki, 0 of 1 ready" in screen, restored
        with verdict.requires("the printed commands work, and repeat no Job"):
            assert_printed_commands_work(apps, restored.out + restored.err)
            apps.assert_no_job_ran(timeline.began_s)
        with verdict.requires("the printed commands repeat no shard"):
            evaluators.finished_shard_repeats_only_if_the_plan_says_so()
        with verdict.requires("the rollback returns to the end of the day"):
            assert_rolled_back(scene, apps, planned["run"], tmp_path / "rollback")


def test_the_survivors_data_protects_without_a_quorum(scene, apps, laptop, tmp_path):
    each(scene.real.hosts.masters[:2], lambda host: scene.real.damage_database(host.name))
    saved = tmp_path / "plan.json"

    with Verdict() as verdict:
        with verdict.requires("the plan names every effect"):
            assert_plan_names_every_effect(scene, laptop)
        planned = laptop.json(*plan_command(scene), "-o", saved)
        apply = ("apply", saved, "--confirm", scene.real.machines.name, "--require-healthy", "--json")
        with watch_mounts(scene.real, MOVED_DISK, (WORKER, MASTER)) as mounts:
            timeline = Timeline()
            with laptop.start(*apply) as process:
                follow_outage(scene, process, "stop", timeline)
                restored = process.end()
            assert restored.code == 20, restored
            evaluators = Evaluators(apps, timeline, mounts, effects(planned))
            evaluators.evaluate(verdict)
        evaluate_protection(verdict, scene, apps, timeline.began_s)
        with verdict.requires("the result lists what is not ready"):
            result = json.loads(restored.out)
            assert [workload["name"] for workload in result["applications"]["not_back"]] == ["wiki"]
            assert [webhook["name"] for webhook in result["applications"]["failing_webhooks"]] == ["doorman.office.lab"]
            assert result.get("parked_pods") == []


def plan_command(scene):
    return ("plan", "-i", scene.real.inventory, "--snapshot", scene.backup, "--override", "quorum-healthy")


def effects(planned):
    return {(effect["kind"], effect["subject"]) for effect in planned["plan"]["applications"]["effects"]}


def assert_plan_names_every_effect(scene, laptop):
    planned = laptop.json(*plan_command(scene))
    named = effects(planned)
    assert named & (PREVENTED | UNAVOIDABLE) == UNAVOIDABLE
    writes = {(write["kind"], write["name"]) for write in planned["plan"]["protection"]["writes"]}
    assert ("retain-volume", "archive-disk") in writes
    placed = {(write["kind"], write["name"]) for write in planned["plan"]["placement"]["writes"]}
    assert ("carry-node", "worker-2") in placed
    assert ("node-forgotten", "Node worker-2") not in named
    assert [subject for _, subject in named if "cache" in subject] == []


def follow_outage(scene, process, phase, timeline):
    """Record the time from that phase to the API's return."""
    process.until(f" {phase}: ")
    start_s = now_s()
    timeline.api_return_s = scene.wait_for_api(process)
    timeline.outage.append((start_s, timeline.api_return_s))


def release_queue_by_hand(scene, apps, laptop):
    """Act as an operator without a running laptop: wait for the end of the newer pod, and type the command."""
    since_s = now_s()
    parked = scene.parked_pods(laptop, scene.real.inventory)
    assert "office/queue-0" in parked, f"status names only {sorted(parked)}"
    assert parked["office/queue-0"]["node"] == MASTER
    assert "nodeName" not in apps.get("pod/queue-0")["spec"]
    scene.real.wait(lambda: apps.logs().logged("queue", "flushed", since_s), "end of the newer pod", BACK_WITHIN_S)
    type_command(scene.real, parked["office/queue-0"]["command"])
    assert apps.get("pod/queue-0")["spec"].get("nodeName") == MASTER


def type_command(real, line):
    paste(real, line, BACK_WITHIN_S)


def evaluate_protection(verdict, scene, apps, since_s):
    with verdict.requires("the backup's objects and pods are back"):
        scene.assert_restored()
        apps.wait_as_in_backup()
        apps.assert_stopped_properly()
    with verdict.requires("volumes and the newer Node are kept"):
        apps.assert_volumes_are_kept()
        assert_node_is_kept(scene.real)
    with verdict.requires("a finished Job has its status, and is not held back"):
        apps.assert_no_job_ran(since_s)
        invoice = apps.get("job/invoice")
        assert not invoice["spec"]["suspend"], "it is suspended"
        assert "Complete" in [condition["type"] for condition in invoice["status"]["conditions"]]
    with verdict.requires("an unchanged pod keeps running"):
        apps.wait_working("cache")
        assert apps.logs().logged("cache", "started", since_s) == []
    with verdict.requires("the older wiki crashes, which nothing can prevent"):
        assert apps.logs().logged("wiki", "crashed", since_s)


def assert_printed_commands_work(apps, screen):
    """Run the result's commands, which release the volume, and let pods pass the webhook."""
    real = apps.real
    create_pod = ("run", "guest", f"--image={image(1)}", "--namespace", GUARDED, "--dry-run=server")
    with pytest.raises(LabError, match="failed calling webhook"):
        real.kubectl(*create_pod)
    for line in screen.splitlines():
        command = line.strip()
        if command.startswith("ssh "):
            type_command(real, command)
    real.wait(lambda: real.kubectl(*create_pod), "pod that passes the webhook")
    real.wait(lambda: "/archive-disk" not in real.objects("pv"), "deletion of the released volume")


def assert_rolled_back(scene, apps, run_id, homes):
    """Kill a plain rollback in two phases, and each time resume from a new laptop that has only the inventory."""
    since_s = now_s()
    started_s = time.time()
    resume = ("resume", *scene.confirmed)
    plainly = ("-i", scene.without_bump("services"), "--confirm", scene.real.machines.name)
    scene.abandon_in("down", Laptop(homes / "first", None), "rollback", run_id, *plainly)
    scene.abandon_in("start", Laptop(homes / "second", None), *resume)
    ended = Laptop(homes / "third", None).run(*resume, "--require-healthy")
    assert ended.code == 0, ended
    scene.assert_as_before()
    scene.assert_new_containers(started_s)
    assert outlived(scene.real) == []
    apps.wait_as_after_work()
    for app in ("wiki", "ingress", "migration"):
        apps.wait_working(app, version=2)
    for app in ("store", "mailer", "ledger", "shards-1", *MEMBERS):
        apps.wait_working(app)
    apps.assert_stopped_properly()
    apps.assert_no_job_ran(since_s)
