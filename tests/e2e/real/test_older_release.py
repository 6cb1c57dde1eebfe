"""Release 0.6.0 holds a worker's kubelet during the outage. This build takes over such a run, and ends the hold."""

import pytest

from harness.laptop import Laptop, with_release
from harness.real.applications import WORKER, Applications
from harness.real.scene import Scene

RELEASE = "876a0ad1"


@pytest.fixture(scope="module")
def apps(real):
    apps = Applications(real)
    apps.deploy()
    yield apps
    apps.remove()


@pytest.fixture(scope="module")
def scene(apps, shared_scene, tmp_path_factory):
    shared_scene.known.clear()  # its objects are replaced, so later tests need a new backup
    folder = tmp_path_factory.mktemp("day")
    scene = Scene(apps.real)
    scene.begin()
    scene.back_up(Laptop(folder / "laptop", None), folder / "backup")
    apps.work(scene.change_after_backup, apps.replace_database, apps.move_queue, apps.roll_out_web)
    return scene


@pytest.fixture
def _held_by_older_release(scene, laptop):
    scene.abandon_in("commit", with_release(laptop, RELEASE), *scene.restore, "-v")
    scene.real.wait(lambda: not kubelet_runs(scene), "held kubelet")


def kubelet_runs(scene):
    return scene.real.machines.succeeds(WORKER, ["systemctl", "is-active", "kubelet"])


def assert_hold_has_ended(scene):
    assert kubelet_runs(scene)
    assert scene.real.machines.shell(WORKER, "find /run/systemd/system -path '*/kubelet.service.d/*'") == ""


@pytest.mark.usefixtures("_held_by_older_release")
def test_run_with_a_held_kubelet_is_aborted(scene, apps, laptop):
    laptop.json("abort", *scene.confirmed)
    assert_hold_has_ended(scene)
    scene.assert_as_before()
    apps.wait_as_after_work()
    apps.assert_stopped_properly()


@pytest.mark.usefixtures("_held_by_older_release")
def test_run_with_a_held_kubelet_is_resumed(scene, apps, laptop):
    laptop.json("resume", *scene.confirmed, "--require-healthy")
    assert_hold_has_ended(scene)
    scene.assert_restored()
    apps.wait_as_in_backup()
    apps.assert_stopped_properly()
