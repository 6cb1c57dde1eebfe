"""Recovery from interrupted runs and lost members on real Kubernetes: resume and abort."""

import json
import time
from pathlib import Path

from harness.commands import each
from harness.laptop import Laptop
from harness.real.observers import outlived
from harness.real.scene import Scene


def test_aborted_restore_leaves_everything_as_before(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    scene.abandon_in("commit", laptop, *scene.restore)
    aborted = Laptop(tmp_path / "other", None).run("abort", *scene.confirmed)
    assert aborted.code == 0, aborted
    scene.assert_as_before()
    assert outlived(scene.real) == []


def test_restore_after_two_of_three_lost_their_data(scene: Scene, laptop: Laptop) -> None:
    """Without a revision bump, pods on the worker keep stale watches. The suggested command restarts those pods."""
    each(scene.real.hosts.masters[:2], lambda host: scene.real.destroy_data(host.name))
    started_s, inventory = time.time(), scene.without_bump("services")
    restored = laptop.run(*scene.restore_by(inventory))
    if scene.real.layout.name == "kublr":  # on Kublr, restarting the services restarts every container
        assert restored.code == 0, restored
    else:
        assert (restored.code, "on worker-1 kept watches" in restored.error) == (10, True), restored
        assert restored.next_step == f"orchestrator restart-workers -i {inventory} --restart pods"
        ended = laptop.run(*restored.next_step.split()[1:], "--confirm", scene.real.machines.name)
        assert ended.code == 0, ended
    scene.assert_restored()
    scene.assert_new_containers(started_s)


def test_controllers_run_although_a_worker_is_switched_off(scene: Scene, laptop: Laptop) -> None:
    machines, worker = scene.real.machines, scene.real.hosts.workers[0].name
    try:
        with laptop.start(*scene.restore) as process:
            process.until(" keep: ")
            machines.kill(worker)
            process.until(" workers: ")
            for host in scene.real.hosts.servers:
                assert machines.shell(host.name, "pgrep -cx 'kube-controller|kube-scheduler'").strip() == "2"
            process.kill()
        scene.expire_heartbeat()
        resumed = laptop.run("resume", *scene.confirmed, "--without", worker, "--json")
        assert (resumed.code, json.loads(resumed.out)["down"]) == (0, {}), resumed
    finally:
        machines.wake(worker)
    scene.assert_restored()
