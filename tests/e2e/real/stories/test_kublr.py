"""CI's story on Kublr's layout, with an inventory that specifies no units, paths or Node names."""

import pytest
import yaml

from harness.commands import each
from harness.laptop import Laptop
from harness.real.applications import MASTER, WORKER, Applications
from harness.real.applications.logs import now_s
from harness.real.kublr import ADMIN
from harness.real.witnesses import kubelet_stop_times
from tests.e2e.real.verdict import Verdict

HELD = ("kublr", "kublr-kubelet", "kublr-seeder")
LEAST_BUMP = 1_000_000
"""Far more revisions than this cluster writes during the story."""


@pytest.fixture
def apps(shared_scene, laptop, tmp_path):
    """Applications that are in the scene's backup, and have changed since."""
    apps = Applications(shared_scene.real)
    apps.work(shared_scene.begin, apps.deploy)
    apps.schedule_report()
    shared_scene.back_up(laptop, tmp_path / "backup")
    apps.work(shared_scene.change_after_backup, apps.replace_database, apps.move_queue, apps.roll_out_web)
    apps.work(apps.finish_invoice, apps.wait_for_report, apps.rescue_and_bind_volumes)
    return apps


@pytest.fixture
def without_admin_kubeconfig(apps):
    masters = apps.real.hosts.masters
    machines = apps.real.machines
    each(masters, lambda host: machines.exec(host.name, ["mv", ADMIN, "/root/hidden"]))
    yield
    each(masters, lambda host: machines.exec(host.name, ["mv", "/root/hidden", ADMIN]))


def with_other_names(inventory):
    """Write an inventory whose host names all differ from the Node names."""
    document = yaml.safe_load(inventory.read_text())
    for group in ("masters", "workers"):
        document[group]["hosts"] = {f"ssh-{name}": host for name, host in document[group]["hosts"].items()}
    path = inventory.with_name("other-names.yml")
    path.write_text(yaml.safe_dump(document))
    return path


def revision(real):
    return real.etcdctl("get", "any-key")["header"]["revision"]


@pytest.mark.usefixtures("without_admin_kubeconfig")
def test_aided_restore_survives_dead_laptops_and_a_reboot_and_is_rolled_back(apps, scene, laptop, tmp_path):
    machines = scene.real.machines
    inventory = with_other_names(scene.real.inventory)
    old_revision = revision(scene.real)
    confirmed = ("-i", inventory, "--confirm", machines.name)
    since_s = now_s()
    scene.abandon_in("keep", laptop, *scene.restore_by(inventory), "--strategy", "aided")

    machines.kill("master-2")
    machines.wake("master-2")
    machines.succeeds("master-2", ["timeout", "60", "systemctl", "is-system-running", "--wait"])
    assert machines.shell("master-2", f"systemctl is-active {' '.join(HELD)} || true").split() == ["inactive"] * 3
    assert not machines.succeeds("master-2", ["pgrep", "-x", "etcd|kube-apiserver"])

    scene.expire_heartbeat()
    with Laptop(tmp_path / "second", None).start("resume", *confirmed) as process:
        api_return_s = scene.wait_for_api(process)
        scene.crash_when_api_is_back(process)

    with Verdict() as verdict:
        with verdict.requires("status names the parked pods"):
            parked = scene.parked_pods(laptop, inventory)
            nodes = {name: pod["node"] for name, pod in parked.items()}
            assert nodes == {"office/db-0": WORKER, "office/queue-0": MASTER}
            assert all("kubectl" in pod["command"] for pod in parked.values())
            assert "nodeName" not in apps.get("pod/db-0")["spec"]

        restored = Laptop(tmp_path / "third", None).json("resume", *confirmed, "--require-healthy")
        with verdict.requires("the revision has risen"):
            assert revision(scene.real) > old_revision + LEAST_BUMP
        with verdict.requires("resume releases the parked pods"):
            assert apps.get("pod/db-0")["spec"].get("nodeName") == WORKER
            assert restored.get("parked_pods") == []
        with verdict.requires("the worker serves through the outage, and only its services restart"):
            stops = [at_s for at_s in kubelet_stop_times(scene.real, WORKER) if at_s > since_s]
            assert stops, "kubelet was not restarted"
            assert min(stops) > api_return_s, "kubelet was held"
            assert apps.logs().logged("db", "working", since_s)[0].last_s > api_return_s, "db stopped in the outage"
            assert apps.logs().logged("cache", "started", since_s) == []
        with verdict.requires("the result reports the API servers and the controllers"):
            assert (restored["down"], restored["api"]["failures"]) == ({}, [])
            assert [answer["host"] for answer in restored["api"]["answers"]] == [f"ssh-master-{n}" for n in (1, 2, 3)]
            assert scene.released_leases(restored["run"]) == {"kube-controller-manager", "kube-scheduler"}
            assert restored["full_outage_s"] > restored["outage_s"]
        scene.assert_restored()
        assert machines.succeeds("master-2", ["systemctl", "is-active", "kublr-seeder"])
        apps.wait_as_in_backup()
        apps.assert_stopped_properly()
        apps.assert_volumes_are_kept()

        rolled_back = laptop.json("rollback", *confirmed, "--require-healthy")
        # A scheduler that is stopped gracefully releases its own Lease.
        assert "kube-controller-manager" in scene.released_leases(rolled_back["run"])
        scene.assert_as_before()
        apps.wait_as_after_work()
        apps.assert_stopped_properly()
        apps.assert_no_job_ran(since_s)


def test_master_without_data_joins(scene, laptop):
    scene.real.destroy_data("master-3")
    scene.real.wait(lambda: scene.texts() == scene.later, "the others' answer")
    laptop.json("join", "master-3", *scene.confirmed)
    scene.assert_as_before()
    assert len(scene.real.etcdctl("member", "list")["members"]) == 3
