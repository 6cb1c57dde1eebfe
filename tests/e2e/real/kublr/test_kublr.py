"""Kublr's layout on containerd, with an inventory that specifies no units, paths or Node names."""

import json
import time

import pytest
import yaml

from tests.e2e.lab.commands import each
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.kublr import ADMIN
from tests.e2e.real.observers import outlived


@pytest.fixture(autouse=True)
def _is_kublr(real):
    assert real.layout.name == "kublr", "run with LAYOUT=kublr"


@pytest.fixture
def without_admin_kubeconfig(scene):
    masters, machines = scene.real.hosts.masters, scene.real.machines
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


def succeeds(laptop, *arguments):
    ended = laptop.run(*arguments, "--json")
    assert ended.code == 0, ended
    return json.loads(ended.out)


def test_aided_restore_and_its_rollback(scene, laptop, without_admin_kubeconfig):
    inventory, started_s = with_other_names(scene.real.inventory), time.time()
    restored = succeeds(laptop, *scene.restore_by(inventory), "--strategy", "aided")
    assert (restored["down"], restored["api"]["failures"]) == ({}, [])
    assert [answer["host"] for answer in restored["api"]["answers"]] == [f"ssh-master-{n}" for n in (1, 2, 3)]
    scene.assert_restored()
    scene.assert_new_containers(started_s)

    succeeds(laptop, "rollback", "-i", inventory, "--confirm", scene.real.machines.name)
    scene.assert_as_before()


def test_manual_restore_takes_over_from_a_rollback_without_a_quorum(scene, laptop, tmp_path):
    # Removing the data directory would be racy: the refusal depends on whether kubelet has recreated it by then.
    each(scene.real.hosts.masters[:2], lambda host: scene.real.damage_database(host.name))
    succeeds(laptop, *scene.restore, "--strategy", "manual")
    scene.assert_restored()

    refused = laptop.run("rollback", *scene.confirmed)
    assert (refused.code, "--override old-quorum" in refused.error) == (3, True), refused
    scene.crash_at("start", laptop, "rollback", *scene.confirmed, "--override", "old-quorum")
    other = Laptop(tmp_path / "other", None)
    (printed,) = [
        line.split("orchestrator ", 1)[1].split("  ")[0].split()
        for line in other.run("status", "-i", scene.real.inventory).out.splitlines()
        if "--take-over" in line
    ]
    succeeds(other, *printed, "--confirm", scene.real.machines.name)
    scene.assert_restored()


def test_abort_starts_the_old_cluster(scene, laptop):
    scene.crash_at("commit", laptop, *scene.restore)
    succeeds(laptop, "abort", *scene.confirmed)
    scene.assert_as_before()
    assert outlived(scene.real) == []


def test_master_without_data_joins(scene, laptop):
    scene.real.destroy_data("master-3")
    scene.real.wait(lambda: scene.texts() == scene.later, "the others' answer")
    succeeds(laptop, "join", "master-3", *scene.confirmed)
    scene.assert_as_before()
    assert len(scene.real.etcdctl("member", "list")["members"]) == 3


def test_scheduled_backup_is_written(scene, laptop):
    succeeds(laptop, "backup", "schedule", *scene.confirmed, "--on", "3")
    scene.real.machines.shell("master-2", f"systemctl start orchestrator-backup-{scene.real.machines.name}")
    (master,) = [
        master
        for master in json.loads(laptop.run("backup", "status", "-i", scene.real.inventory, "--json").out)["masters"]
        if master["host"] == "master-2"
    ]
    assert master["size_bytes"] > 0, master
    succeeds(laptop, "backup", "schedule", *scene.confirmed, "--remove")
