"""`reinit`: a member that has lost its data rejoins while the other members keep serving."""

import json
import time

from harness.commands import LabError, wait
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from tests.e2e.lab import truth

FAILED = MASTERS[1].name
SINCE = "/registry/configmaps/default/since"


def put_once_leader_exists(lab: Lab, key: str) -> None:
    """Write a key once there is a leader: the damaged member may have been the leader."""
    deadline = time.monotonic() + 60
    while True:
        try:
            lab.put(key, "written without it")
        except LabError:
            assert time.monotonic() < deadline, "the others find no leader"
        else:
            return


def test_reinit_survives_master_reboot(fresh: Lab, laptop: Laptop, other_laptop: Laptop) -> None:
    """The laptop crashes after ordering the pod to discard its data, and then that master loses power.

    Another laptop resumes, and the other members keep serving throughout.
    """
    lab, arguments = fresh, (FAILED, "-i", fresh.inventory)
    lab.damage(FAILED)
    put_once_leader_exists(lab, SINCE)
    others = [master.name for master in MASTERS if master.name != FAILED]
    cluster_id, before = lab.hashkv(others[0]).cluster_id, truth.boots(lab)
    shown = laptop.run("reinit", *arguments, "--dry-run", "--steps")
    assert (shown.code, "reinitialize" in shown.out) == (0, True), shown
    assert not lab.succeeds(FAILED, ["test", "-e", truth.STATE]), "a plan leaves nothing on a host"

    with laptop.start("reinit", *arguments, "--confirm", "lab") as process:
        wait(lambda: lab.succeeds(FAILED, ["test", "-e", f"{DATA}/command"]), "order to the pod")
        process.kill()
    lab.reboot(FAILED)
    lab.put(SINCE, "written while it is away", others[0])
    truth.expire_heartbeat(lab)
    resumed = other_laptop.run("resume", "--confirm", "lab", "-i", lab.inventory, "--json")

    assert resumed.code == 0, resumed
    assert json.loads(resumed.out)["proof"]["cluster_id"] == cluster_id
    (hashkv,) = truth.hashes(lab)
    assert hashkv.cluster_id == cluster_id
    assert lab.range(SINCE, FAILED) == {SINCE: b"written while it is away"}
    changed = {host for host, boot in truth.boots(lab).items() if boot != before[host]}
    assert changed == {FAILED}, "the others serve all the while"
    assert truth.leftovers(lab) == []
    for master in MASTERS:
        assert lab.exec(master.name, ["sh", "-c", "find /mnt/master-pd -name '*kr-*'"]) == "", master.name
    unneeded = laptop.run("finish", "-i", lab.inventory, "--confirm", "lab")
    assert (unneeded.code, "has nothing left to delete" in unneeded.error) == (3, True), unneeded
