"""The pause for the volumes, and a worker that does not become ready after its restart."""

import json
from collections.abc import Callable
from pathlib import Path

from harness.lab.hosts import MASTERS, WORKERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from tests.e2e.lab import truth
from tests.e2e.lab.truth import Backup

POLICIES = {"volumes": "pause", "workers": {"batch": 2, "restart": "services", "ready_timeout_s": 30}}


def test_run_stays_open_until_failed_worker_is_restarted(
    fresh: Lab, laptop: Laptop, backup: Backup, inventory: Callable[..., Path]
) -> None:
    custom_inventory = inventory(lambda document: document.update(policies=POLICIES))
    healthy, broken = (worker.name for worker in WORKERS)
    fresh.switch(broken, "lease", "off")
    before = truth.kubelets(fresh)

    paused = laptop.run(
        "restore", "-i", custom_inventory, "--snapshot", backup.path, "--override", "quorum-healthy", "--confirm", "lab"
    )
    assert paused.code == 10, paused
    assert paused.next_step.endswith("--volumes-done")
    for master in MASTERS:
        assert truth.active(fresh, master.name) == ["inactive"] * 3, f"{master.name} is held down"
    (run,) = truth.runs(fresh)
    unanswered = laptop.run("resume", "-i", custom_inventory)
    assert (unanswered.code, unanswered.next_step) == (10, paused.next_step), unanswered

    partial = laptop.run("resume", "-i", custom_inventory, "--volumes-done")
    assert partial.code == 10, partial
    assert broken in partial.error
    assert healthy not in partial.error
    truth.assert_hash_is_restored(fresh, backup)
    status = json.loads(laptop.run("status", "-i", custom_inventory, "--json").out)
    assert set(status["holders"]) == {master.name for master in MASTERS}, "the run stays open"

    fresh.switch(broken, "lease", "on")
    midway = truth.kubelets(fresh)
    rebooting = {**POLICIES, "workers": {**POLICIES["workers"], "restart": "reboot"}}
    other_inventory = inventory(lambda document: document.update(policies=rebooting))
    restarted = laptop.run("restart-workers", "-i", other_inventory, "--restart", "services")
    assert restarted.code == 0, restarted
    assert "planning their restart again" not in restarted.err, "the option overrides the inventory's policy"
    after = truth.kubelets(fresh)
    assert before[healthy] != midway[healthy] == after[healthy], "the healthy worker was restarted once"
    assert before[broken] != after[broken]
    assert truth.leftovers(fresh) == []
    assert truth.runs(fresh) == [run]
