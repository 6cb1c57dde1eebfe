"""Kublr's layout on containerd, with an inventory that specifies no units, paths or Node names."""

import json

import pytest

from harness.commands import each
from harness.laptop import Laptop


@pytest.fixture(autouse=True)
def _is_kublr(real):
    assert real.layout.name == "kublr", "run with LAYOUT=kublr"


def test_manual_restore_takes_over_from_a_rollback_without_a_quorum(scene, laptop, tmp_path):
    # Removing the data directory would be racy: the refusal depends on whether kubelet has recreated it by then.
    each(scene.real.hosts.masters[:2], lambda host: scene.real.damage_database(host.name))
    laptop.json(*scene.restore, "--strategy", "manual")
    scene.assert_restored()

    refused = laptop.run("rollback", *scene.confirmed)
    assert (refused.code, "--override old-quorum" in refused.error) == (3, True), refused
    # A rollback through a copy would restore the quorum.
    plainly = ("-i", scene.without_bump("services"), "--confirm", scene.real.machines.name)
    scene.abandon_in("start", laptop, "rollback", *plainly, "--override", "old-quorum")
    other = Laptop(tmp_path / "other", None)
    (printed,) = [
        line.split("orchestrator ", 1)[1].split("  ")[0].split()
        for line in other.run("status", "-i", scene.real.inventory).out.splitlines()
        if "--take-over" in line
    ]
    other.json(*printed, "--confirm", scene.real.machines.name)
    scene.assert_restored()


def test_scheduled_backup_is_written(scene, laptop):
    laptop.json("backup", "schedule", *scene.confirmed, "--on", "3")
    (master,) = [
        master
        for master in json.loads(laptop.run("backup", "status", "-i", scene.real.inventory, "--json").out)["masters"]
        if master["host"] == "master-2"
    ]
    assert master["size_bytes"] > 0, master
    laptop.json("backup", "schedule", *scene.confirmed, "--remove")
