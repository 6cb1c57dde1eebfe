"""The laptop crashes repeatedly during a restore, and another laptop that has only the inventory resumes."""

from __future__ import annotations

import json
from pathlib import Path

from tests.e2e.lab import truth
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import FinishedCommand, Laptop
from tests.e2e.lab.truth import Backup
from tests.support.snapshots import key_of

LATER = "/registry/configmaps/default/later"


def test_resume_from_other_laptop_after_repeated_crashes(
    fresh: Lab, laptop: Laptop, other_laptop: Laptop, backup: Backup
) -> None:
    fresh.put(LATER, "written after the backup")
    first_copy, second_copy = (Path(f"{owner.home}.db") for owner in (laptop, other_laptop))
    first_copy.write_bytes(backup.path.read_bytes())
    arguments = ("--snapshot", first_copy, "--override", "quorum-healthy", "--confirm", "lab")
    crash_at(laptop, "stage.push acting", "restore", "-i", fresh.inventory, *arguments)
    first_copy.rename(second_copy)  # the first laptop and its files are gone
    (run,) = truth.runs(fresh)

    assert_status_shows_run(other_laptop, fresh, run)
    with other_laptop.start("resume", "--confirm", "lab", "-i", fresh.inventory) as process:
        process.until("unless another arrives")
        truth.expire_heartbeat(fresh)
        without_snapshot = process.end()
    assert without_snapshot.code == 64, without_snapshot
    assert "--snapshot" in without_snapshot.error

    truth.expire_heartbeat(fresh)
    crash_at(
        other_laptop, "keep.copy acting", "resume", "--confirm", "lab", "-i", fresh.inventory, "--snapshot", second_copy
    )
    for master in MASTERS:
        assert truth.active(fresh, master.name) == ["inactive"] * 3, f"{master.name} is held down"
    truth.expire_heartbeat(fresh)
    crash_at(laptop, "commit.schedule acting", "resume", "-i", fresh.inventory)
    truth.expire_heartbeat(fresh)
    crash_at(other_laptop, "start.services acting", "resume", "--confirm", "lab", "-i", fresh.inventory)
    truth.expire_heartbeat(fresh)
    resumed = laptop.run("resume", "-i", fresh.inventory, "--json")

    assert_restored(fresh, backup, resumed)
    assert truth.runs(fresh) == [run]
    assert truth.leaked_secrets(fresh, (laptop.home, other_laptop.home)) == []
    (laptop.home / "note").write_text((fresh.folder / "sudo-password").read_text())
    assert len(truth.leaked_secrets(fresh, (laptop.home,))) == 1, "a secret would have been found"


def crash_at(laptop: Laptop, words: str, *arguments: str | Path) -> None:
    with laptop.start(*arguments) as process:
        process.until(words)
        process.kill()


def assert_status_shows_run(laptop: Laptop, lab: Lab, run: str) -> None:
    status = laptop.run("status", "-i", lab.inventory, "--json")
    assert status.code == 0, status
    result = json.loads(status.out)
    assert result["run"] == run
    assert set(result["holders"]) == {master.name for master in MASTERS}


def assert_restored(lab: Lab, backup: Backup, resumed: FinishedCommand) -> None:
    assert resumed.code == 0, resumed
    result = json.loads(resumed.out)
    assert result["proof"]["hash_kv"] == str(backup.hash)
    assert {hashkv.hash for hashkv in truth.hashes(lab, backup.revision)} == {backup.hash}
    assert len(truth.hashes(lab)) == 1
    assert lab.range(LATER) == {}
    assert key_of(0) in lab.range(key_of(0))
    assert truth.leftovers(lab) == []
