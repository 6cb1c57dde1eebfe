"""The manual strategy on Kublr masters, which restores with etcd's own tool instead of Kublr's agent."""

import json
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.commands import each, wait
from harness.lab.hosts import DATA, MASTERS
from harness.lab.lab import Lab
from tests.e2e.lab import truth
from tests.e2e.lab.disks import data_behind_symlink
from tests.e2e.lab.scene import KNOWN, Scene, verified_hash_of

MANUAL = ("--strategy", "manual")


@pytest.fixture
def behind_symlink(scene: Scene) -> Iterator[None]:
    with data_behind_symlink(scene.lab, MASTERS[0].name):
        yield


@pytest.mark.usefixtures("behind_symlink")
def test_manual_restore_is_staged_beside_live_etcd_and_resumed(scene: Scene, without_bump: Path) -> None:
    """It gives the same keys, values and HashKV as an aided restore, but another cluster ID."""
    scene.inventory = without_bump
    lab = scene.lab
    first, damaged, last = (master.name for master in MASTERS)
    lab.damage(damaged)  # no etcd runs there, so the tool is taken from the image
    plan = scene.laptop.json("plan", *scene.restore[1:-2], *MANUAL)["plan"]
    titles = {step["id"]: step["title"] for phase in plan["phases"] for step in phase["steps"]}
    assert "from etcd's container" in titles[f"stage.tool/{first}"]

    before = term(lab, first)
    scene.laptop.crash_at("stage.restore done", *scene.restore, *MANUAL)
    assert term(lab, first) == term(lab, last) == before, "staging causes no election"

    scene.laptop.crash_at("commit.place acting", *scene.resuming())
    for master in MASTERS:
        scene.assert_down(master.name)
    resumed = scene.resume("--json")
    assert verified_hash_of(resumed)["cluster_id"] == json.loads(resumed.out)["expected"]["cluster_id"] != scene.old_id
    for host in (first, last):
        assert not lab.succeeds(host, ["sh", "-c", f"ls -d {DATA}/.kr-*"]), "nothing is left in the volume"
    scene.assert_restored()


def term(lab: Lab, host: str) -> int:
    return int(lab.etcdctl("get", "any", host=host)["header"]["raft_term"])


def test_single_restored_master_rejects_old_member_until_it_joins(scene: Scene) -> None:
    """Two masters are declared destroyed, but one of them later starts on its old disk. Then both join."""
    lab = scene.lab
    survivor, returning, last = (master.name for master in MASTERS)
    each(MASTERS[1:], lambda master: lab.kill(master.name))
    without_lost = [word for master in MASTERS[1:] for word in ("--without", master.name, "--destroyed", master.name)]
    aided = scene.laptop.run(*scene.restore, *without_lost)
    assert (aided.code, "--strategy manual" in aided.next_step) == (3, True), aided
    scene.laptop.json(*shlex.split(aided.next_step)[1:])
    restored = scene.laptop.run(*scene.restore, *without_lost, *MANUAL, "--json")
    verified_hash = verified_hash_of(restored)

    def members() -> list[str]:
        return [member["name"] for member in lab.etcdctl("member", "list", host=survivor)["members"]]

    assert members() == [MASTERS[0].member]
    assert truth.value_digests(lab, KNOWN) == scene.known
    lab.wake(returning)
    container = "docker ps --quiet --filter name=k8s_etcd_k8s-etcd- | head -n 1"
    refused = f"docker logs $({container}) 2>&1 | grep -qi 'cluster id mismatch'"
    wait(lambda: lab.succeeds(returning, ["sh", "-c", refused]), f"{returning} refused by {survivor}")
    assert lab.hashkv(returning).cluster_id == scene.old_id != verified_hash["cluster_id"]
    assert members() == [MASTERS[0].member]
    lab.put(f"{KNOWN}after", "written beside the old member", survivor)

    hosts_file = lab.exec(returning, ["cat", "/etc/hosts"])
    joined = scene.laptop.run("join", returning, "-i", scene.inventory, "--confirm", "lab")
    assert joined.code == 0, joined
    assert lab.exec(returning, ["cat", "/etc/hosts"]) == hosts_file
    lab.wake(last)
    wait(lambda: lab.succeeds(last, ["sh", "-c", refused]), f"{last} refused by the others")
    joined = scene.laptop.run("join", last, "-i", scene.inventory, "--confirm", "lab")
    assert joined.code == 0, joined
    listed = lab.etcdctl("member", "list", host=survivor)["members"]
    assert [member.get("isLearner", False) for member in listed] == [False] * 3
    assert len(truth.hashes(lab)) == 1
    assert lab.range(f"{KNOWN}after", last) == {f"{KNOWN}after": b"written beside the old member"}
