"""A real etcd 3.2 in Kublr's layout. It reports no HashKV, so every proof is computed from the members' snapshots.

OLD_ETCD selects another of conda-forge's versions.
"""

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.commands import wait
from harness.lab.hosts import MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from tests.e2e.lab import truth
from tests.e2e.lab.divergence import change_value

VERSION = os.environ.get("OLD_ETCD", "3.2.21")
KEY = "/registry/configmaps/default/story"
CONFIRM = ("--confirm", "lab")


@dataclass(frozen=True)
class Story:
    lab: Lab
    laptop: Laptop
    inventory: Path

    def run(self, *arguments: str | Path) -> Any:
        ended = self.laptop.run(*arguments, "-i", self.inventory, "--json")
        assert ended.code == 0, ended
        return json.loads(ended.out)

    def abandon_at(self, words: str, *arguments: str | Path) -> None:
        self.laptop.crash_at(words, *arguments, "-i", self.inventory)
        truth.expire_heartbeat(self.lab)

    def write_and_compact(self, value: str) -> None:
        self.lab.etcdctl("compact", "--physical", str(self.lab.put(KEY, value)))

    def assert_everywhere(self, value: str) -> None:
        assert [self.lab.range(KEY, master.name) for master in MASTERS] == [{KEY: value.encode()}] * 3

    def assert_verified(self, result: Any) -> None:
        hashes = {int(result["proof"][f"{master.name} hash_kv"]) for master in MASTERS}
        assert hashes == {int(result["expected"]["hash_kv"])}

    def has_first_snapshots(self) -> list[bool]:
        return [self.lab.succeeds(master.name, ["sh", "-c", f"ls {truth.STATE}/*/first.db"]) for master in MASTERS]


def test_backup_restores_undos_and_join(fresh: Lab, laptop: Laptop, without_bump: Path, tmp_path: Path) -> None:
    lab = fresh
    lab.reset_to_old_etcd(VERSION)
    story = Story(lab, laptop, without_bump)
    story.write_and_compact("in the backup")
    assert "data-differs" not in json.dumps(story.run("check"))
    story.run("backup", "--to", tmp_path / "backups")
    restore = ("restore", "--snapshot", f"{tmp_path}/backups/", "--override", "quorum-healthy", *CONFIRM)
    lab.put(KEY, "after the backup")

    story.abandon_at("commit.schedule done", *restore)
    story.run("abort", *CONFIRM)
    story.assert_everywhere("after the backup")

    story.assert_verified(story.run(*restore, "--strategy", "manual"))
    story.assert_everywhere("in the backup")
    story.run("rollback", *CONFIRM)
    story.assert_everywhere("after the backup")

    # While the laptop is away, the restored revision is compacted. Only the members' first snapshots still have it.
    story.abandon_at("start.services done", *restore, "--strategy", "aided")
    wait(lambda: all(story.has_first_snapshots()), "the first snapshots")
    story.assert_everywhere("in the backup")
    story.write_and_compact("after the restore")
    story.assert_verified(story.run("resume", *CONFIRM))
    assert not any(story.has_first_snapshots())

    divergent = MASTERS[1].name
    change_value(lab, divergent, "after the restore")
    checked = laptop.run("check", "-i", story.inventory)
    assert f"On {divergent}, the data differs" in " ".join((checked.out + checked.err).split()), checked
    story.run("join", divergent, "--override", "member-healthy", *CONFIRM)
    story.assert_everywhere("after the restore")

    story.run("backup", "--to", tmp_path / "backups")
    lab.put(KEY, "only in the WAL")
    story.assert_verified(story.run(*restore, "--at", "end"))
    story.assert_everywhere("only in the WAL")
    assert truth.leftovers(lab) == []
