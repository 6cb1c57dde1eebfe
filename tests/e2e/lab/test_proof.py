"""What follows the proof: neither the agent nor a used plan may restore a second time."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from tests.e2e.lab import truth
from tests.e2e.lab.commands import each, wait
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop
from tests.e2e.lab.truth import Backup

LATER = "/registry/configmaps/default/later"


def test_leftover_restore_db_is_renamed(
    fresh: Lab, laptop: Laptop, backup: Backup, inventory: Callable[..., Path]
) -> None:
    """A leftover restore.db would restore again at each start of the pod, and lose newer writes."""
    each(MASTERS, lambda master: fresh.switch(master.name, "restore_db", "left"))
    without_workers = inventory(lambda document: document["policies"]["workers"].update(restart="none"))
    plan = laptop.home.with_name("saved.plan")
    planned = laptop.run(
        "plan", "-i", without_workers, "--snapshot", backup.path, "--override", "quorum-healthy", "-o", plan
    )
    assert planned.code == 0, planned

    applied = laptop.run("apply", plan, "-i", without_workers, "--confirm", "lab")

    assert applied.code == 0, applied
    (run,) = truth.runs(fresh)
    for master in MASTERS:
        left = fresh.exec(master.name, ["sh", "-c", f"cd {DATA} && ls -d restore.db*"]).split()
        assert left == [f"restore.db.kr-{run}"], master.name
    assert truth.leftovers(fresh) == []

    fresh.put(LATER, "acknowledged")
    each(MASTERS, lambda master: restart_etcd(fresh, master.name))
    wait(fresh.is_healthy, "a healthy cluster after each etcd pod was started again")
    assert fresh.range(LATER) == {LATER: b"acknowledged"}

    again = laptop.run("apply", plan, "-i", without_workers, "--confirm", "lab")
    assert again.code == 5, again
    assert "used" in again.error


def restart_etcd(lab: Lab, host: str) -> None:
    """Stop the etcd container, and wait until kubelet has started a new one."""
    old = lab.exec(host, ["docker", "ps", "-q", "--filter", "name=k8s_etcd_"]).strip()
    lab.exec(host, ["docker", "stop", "-t", "10", old])
    wait(lambda: lab.exec(host, ["docker", "ps", "-q", "--filter", "name=k8s_etcd_"]).strip() not in ("", old), "pod")
