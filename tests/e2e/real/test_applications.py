"""What a restore does to applications that have had a working day since the backup. Their own logs are the judge.

The tests share one backup and one day. Only the last test does not return the cluster to the end of that day.
"""

import json
import os
import shlex
import time
from dataclasses import replace

import pytest

from harness.commands import LabError, each
from harness.laptop import Laptop
from harness.real.applications import Applications
from harness.real.applications.logs import now_s
from harness.real.applications.manifests import GUARDED, image
from harness.real.contents import contents
from harness.real.observers import outlived
from harness.real.scene import EVERYWHERE, Scene
from tests.e2e.real.new_worker import assert_node_is_kept, new_worker

PREVENTABLE = {
    ("disk-deleted", "volume archive-disk"),
    ("disk-unreserved", "volume spare-disk"),
    ("runs-again", "Job office/invoice"),
    ("runs-again", "CronJob office/report"),
    ("node-forgotten", "Node worker-2"),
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
    apps.deploy()
    yield apps
    apps.remove()


@pytest.fixture(scope="module")
def scene(apps, shared_scene, tmp_path_factory):
    shared_scene.known.clear()  # its objects are replaced, so later tests need a new backup
    folder = tmp_path_factory.mktemp("day")
    scene = Scene(apps.real)
    scene.begin()
    apps.install_webhook()
    apps.schedule_report()
    scene.back_up(Laptop(folder / "laptop", None), folder / "backup")
    with new_worker(apps.real) as grown:
        apps.work(scene.change_after_backup, apps.replace_database, apps.move_queue, apps.roll_out_web)
        apps.work(apps.upgrade_wiki, apps.finish_invoice, apps.rescue_and_bind_volumes, apps.uninstall_webhook)
        apps.wait_for_report()
        scene.wait_pods(EVERYWHERE, len(grown.hosts.nodes))
        scene.objects = contents(grown)  # with the new worker's pod, which a rollback must keep
        yield replace(scene, real=grown)


def test_plan_names_every_effect_and_suggests_protection(scene, laptop):
    assert_plan_names_every_effect(scene, laptop)
    planned = laptop.run(*plan_command(scene), "--diff")
    assert planned.code == 0, planned
    assert "--protect" in planned.out.rpartition("next: ")[2], planned
    for _, subject in PREVENTABLE | UNAVOIDABLE:
        assert subject in planned.out, planned


def test_protected_restore_and_its_rollback_are_resumed_from_fresh_laptops(scene, apps, laptop, tmp_path):
    """The laptop dies in three phases of the restore, and in two of the rollback."""
    saved = tmp_path / "plan.json"
    planned = laptop.json(*plan_command(scene), "--protect", "-o", saved)
    assert effects(planned) & (PREVENTABLE | UNAVOIDABLE) == UNAVOIDABLE

    since_s = now_s()
    apply = ("apply", saved, "--confirm", scene.real.machines.name)
    restored = resume_elsewhere(scene, tmp_path / "restore", apply, ("stop", "commit", "api"))
    assert_harms_are_prevented(scene, apps, since_s)
    screen = " ".join(restored.out.split())
    assert "but 1 workload is not back and 1 webhook refuses writes" in screen, restored
    assert "Deployment office/wiki, 0 of 1 ready" in screen, restored
    assert_printed_commands_work(apps, restored.out)

    since_s = now_s()
    started_s = time.time()
    rollback = ("rollback", planned["run"], *scene.confirmed)
    resume_elsewhere(scene, tmp_path / "rollback", rollback, ("down", "start"), "--require-healthy")
    scene.assert_as_before()
    scene.assert_new_containers(started_s)
    assert outlived(scene.real) == []
    apps.wait_as_after_work()
    apps.wait_working("wiki", version=2)
    apps.assert_stopped_properly()
    apps.assert_no_job_ran(since_s)


def test_the_survivors_data_protects_without_a_quorum(scene, apps, laptop):
    each(scene.real.hosts.masters[:2], lambda host: scene.real.damage_database(host.name))
    assert_plan_names_every_effect(scene, laptop)

    since_s = now_s()
    restored = laptop.run(*scene.restore, "--protect", "--require-healthy", "--json")
    assert restored.code == 20, restored
    assert_harms_are_prevented(scene, apps, since_s)
    health = json.loads(restored.out)["applications"]
    assert [workload["name"] for workload in health["not_back"]] == ["wiki"]
    assert [webhook["name"] for webhook in health["failing_webhooks"]] == ["doorman.office.lab"]


def plan_command(scene):
    return ("plan", "-i", scene.real.inventory, "--snapshot", scene.backup, "--override", "quorum-healthy")


def effects(planned):
    return {(effect["kind"], effect["subject"]) for effect in planned["plan"]["applications"]["effects"]}


def assert_plan_names_every_effect(scene, laptop):
    named = effects(laptop.json(*plan_command(scene)))
    assert named >= PREVENTABLE | UNAVOIDABLE
    assert [subject for _, subject in named if "cache" in subject] == []


def resume_elsewhere(scene, homes, command, phases, *last_options):
    """Kill the command in each phase, and each time resume from a new laptop that has only the inventory."""
    for phase in phases:
        scene.crash_at(phase, Laptop(homes / phase, None), *command)
        command = ("resume", *scene.confirmed)
    ended = Laptop(homes / "last", None).run(*command, *last_options)
    assert ended.code == 0, ended
    return ended


def assert_harms_are_prevented(scene, apps, since_s):
    scene.assert_restored()
    apps.wait_as_in_backup()
    apps.assert_stopped_properly()
    apps.assert_volumes_are_kept()
    apps.assert_no_job_ran(since_s)
    assert_node_is_kept(scene.real)

    logs = apps.logs()
    api_started_s = min(api_server_start_s(scene.real, host.name) for host in scene.real.hosts.servers)
    for app in ("db", "queue", "wiki"):
        (newer,) = logs.logged(app, "flushed", since_s)
        assert newer.last_s < api_started_s, f"{app} ran beside the restored API"
    stateless = logs.logged("web", "flushed", api_started_s)
    assert [container.version for container in stateless] == [2, 2], "web was stopped early, or killed"
    apps.wait_working("cache")
    assert apps.logs().logged("cache", "started", since_s) == []
    assert logs.logged("wiki", "crashed", since_s), "nothing can prevent this, so the result has to name it"


def api_server_start_s(real, host):
    ticks = real.machines.shell(host, "cut -d ' ' -f 22 /proc/$(pgrep -x kube-apiserver)/stat")
    return int(ticks) / os.sysconf("SC_CLK_TCK")


def assert_printed_commands_work(apps, screen):
    """Run the result's commands, which release the Job and the volume, and let pods pass the webhook."""
    real = apps.real
    create_pod = ("run", "guest", f"--image={image(1)}", "--namespace", GUARDED, "--dry-run=server")
    with pytest.raises(LabError, match="failed calling webhook"):
        real.kubectl(*create_pod)
    since_s = now_s()
    for line in screen.splitlines():
        command = line.removeprefix("next:").strip()
        if command.startswith("kubectl "):
            real.kubectl(*shlex.split(command)[1:])
    real.wait(lambda: real.kubectl(*create_pod), "pod that passes the webhook")
    real.wait(lambda: apps.logs().logged("invoice", "finished", since_s), "run of the released Job")
    real.wait(lambda: "/archive-disk" not in real.objects("pv"), "deletion of the released volume")
