"""The manual strategy on Kublr masters, which restores with etcd's own tool instead of Kublr's agent."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.e2e.lab import truth
from tests.e2e.lab.commands import each, wait
from tests.e2e.lab.hosts import DATA, MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop
from tests.e2e.lab.scene import KNOWN, Scene, proof_of
from tests.e2e.lab.truth import Backup
from tests.support.snapshots import ETCDUTL, PREFIX

MANUAL = ("--strategy", "manual")


def test_resumed_manual_restore_matches_aided_restore(scene: Scene, without_bump: Path) -> None:
    """Both strategies give the same keys, values and HashKV from one snapshot, but different cluster IDs."""
    scene.inventory = without_bump
    lab = scene.lab
    scene.write_after_backup()
    lab.damage(MASTERS[1].name)  # no etcd runs there, so the tool is taken from the image
    plan = json.loads(scene.laptop.run("plan", *scene.restore[1:-2], *MANUAL, "--json").out)["plan"]
    titles = {step["id"]: step["title"] for phase in plan["phases"] for step in phase["steps"]}
    assert "from etcd's container" in titles[f"stage.tool/{MASTERS[0].name}"]
    scene.crash_at("commit.place acting", *scene.restore, *MANUAL)
    for master in MASTERS:
        scene.assert_down(master.name)
    resumed = scene.resume("--json")
    assert resumed.code == 0, resumed
    proof = json.loads(resumed.out)["proof"]
    assert proof["cluster_id"] != scene.old_id
    assert proof["cluster_id"] == json.loads(resumed.out)["expected"]["cluster_id"]
    manual = truth.value_digests(lab, f"{PREFIX}configmaps/")
    scene.assert_restored()

    aided = scene.laptop.run(*scene.restore)
    assert aided.code == 0, aided
    assert truth.value_digests(lab, f"{PREFIX}configmaps/") == manual
    assert {hashkv.hash for hashkv in truth.hashes(lab, scene.backup.revision)} == {scene.backup.hash}


def test_manual_restore_is_aborted_and_rolled_back(scene: Scene) -> None:
    """The laptop crashes during the restore, the abort and the rollback. Another laptop resumes both undos."""
    scene.write_after_backup()
    scene.crash_at("commit.place done", *scene.restore, *MANUAL)
    truth.expire_heartbeat(scene.lab)
    scene.crash_at("commit.unplace acting", "abort", "-i", scene.inventory, "--confirm", "lab")
    aborted = scene.resume(max(truth.runs(scene.lab)))
    assert aborted.code == 0, aborted
    scene.assert_as_before()

    restored = scene.laptop.run(*scene.restore, *MANUAL, "--etcdutl", ETCDUTL)
    assert restored.code == 0, restored
    scene.crash_at("commit.swap acting", "rollback", "-i", scene.inventory, "--confirm", "lab")
    rolled = scene.resume(max(truth.runs(scene.lab)))
    assert rolled.code == 0, rolled
    scene.assert_as_before()


def test_staging_does_not_starve_live_etcd(
    fresh: Lab, laptop: Laptop, other_laptop: Laptop, backup: Backup, without_bump: Path
) -> None:
    """No election happens while the new data is restored next to the live etcd, even when the laptop crashes.

    After another laptop has resumed the run, no temporary files remain in the volume.
    """
    plan = Path(laptop.home.parent / "restore.plan")
    arguments = ("-i", without_bump, "--snapshot", backup.path, "--override", "quorum-healthy")
    planned = laptop.run("plan", *arguments, *MANUAL, "-o", plan)
    assert planned.code == 0, planned
    terms = {term(fresh, master.name) for master in MASTERS}
    with laptop.start("apply", plan, "--confirm", "lab") as process:
        process.until("stage.restore done")
        assert {term(fresh, master.name) for master in MASTERS} == terms, "no election meanwhile"
        process.kill()
    assert {term(fresh, master.name) for master in MASTERS} == terms, "no election after the crash"
    truth.expire_heartbeat(fresh)
    resumed = other_laptop.run("resume", "--confirm", "lab", "-i", without_bump)
    assert resumed.code == 0, resumed
    assert {hashkv.hash for hashkv in truth.hashes(fresh, backup.revision)} == {backup.hash}
    for master in MASTERS:
        assert not fresh.succeeds(master.name, ["sh", "-c", f"ls -d {DATA}/.kr-*"]), "nothing is left in the volume"


def term(lab: Lab, host: str) -> int:
    return int(lab.etcdctl("get", "any", host=host)["header"]["raft_term"])


@pytest.mark.full
def test_single_restored_master_rejects_old_member_until_it_joins(scene: Scene) -> None:
    """Two masters are declared destroyed, but one of them later starts on its old disk. Then both join."""
    lab = scene.lab
    survivor, returning, last = (master.name for master in MASTERS)
    each(MASTERS[1:], lambda master: lab.kill(master.name))
    without_lost = [word for master in MASTERS[1:] for word in ("--without", master.name, "--destroyed", master.name)]
    aided = scene.laptop.run(*scene.restore, *without_lost)
    assert (aided.code, "--strategy manual" in aided.error) == (3, True), aided
    restored = scene.laptop.run(*scene.restore, *without_lost, *MANUAL, "--json")
    proof = proof_of(restored)

    def members() -> list[str]:
        return [member["name"] for member in lab.etcdctl("member", "list", host=survivor)["members"]]

    assert members() == [MASTERS[0].member]
    assert truth.value_digests(lab, KNOWN) == scene.known
    lab.wake(returning)
    container = "docker ps --quiet --filter name=k8s_etcd_k8s-etcd- | head -n 1"
    refused = f"docker logs $({container}) 2>&1 | grep -qi 'cluster id mismatch'"
    wait(lambda: lab.succeeds(returning, ["sh", "-c", refused]), f"{returning} refused by {survivor}")
    assert lab.hashkv(returning).cluster_id == scene.old_id != proof["cluster_id"]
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
