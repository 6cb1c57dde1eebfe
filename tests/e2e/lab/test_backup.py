"""`backup` of a running cluster: it is complete, falls back to the next master, and leaves nothing on the hosts."""

from __future__ import annotations

import json
from pathlib import Path

from orchestrator.core.backups.catalog import BackupMetadata
from tests.e2e.lab import truth
from tests.e2e.lab.commands import each
from tests.e2e.lab.divergence import change_value, stopped
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop
from tests.support.age_keys import make_age_key

AGENT = "/opt/kublr/bin/kublr"
KEY = "/registry/configmaps/default/precious"
ORIGINAL_VALUE = "what all members hold"
FAILING_AGENT = f'#!/bin/sh\n[ "$2" != backup ] || {{ echo disk failure; exit 1; }}\nexec {AGENT}.real "$@"\n'


def test_second_backup_with_keep_one_deletes_the_first(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    fresh.put(KEY, "to be in the backup")
    arguments = ("-i", fresh.inventory, "--to", tmp_path / "backups", "--json")

    key, recipient = make_age_key(tmp_path / "key.txt")
    first = laptop.run("backup", *arguments, "--compress", "zstd", "--encrypt-to", recipient)
    encrypted = Path(json.loads(first.out)["path"])
    assert KEY.encode() not in encrypted.read_bytes()
    assert laptop.run("snapshot", "verify", encrypted, "--identity", key).code == 0
    second = laptop.run("backup", *arguments, "--keep", "1")

    assert (first.code, second.code) == (0, 0), f"{first}\n{second}"
    result = json.loads(second.out)
    assert result["removed"] == [encrypted.name.removesuffix(".db.zst.age")]
    saved = Path(result["path"])
    assert sorted(path.name for path in saved.parent.iterdir()) == [saved.name, saved.with_suffix(".json").name]
    metadata = BackupMetadata.model_validate_json(saved.with_suffix(".json").read_text())
    assert truth.hashes(fresh, metadata.snapshot.revision).pop().hash == metadata.snapshot.hash_kv
    assert metadata.member in {master.member for master in MASTERS}
    assert laptop.run("snapshot", "verify", saved).code == 0
    assert KEY.encode() in saved.read_bytes()
    assert_no_snapshot_left(fresh)


def test_backup_falls_back_to_next_master(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    broken = [master.name for master in MASTERS[:2]]
    try:
        for name in broken:
            fresh.exec(name, ["mv", AGENT, f"{AGENT}.real"])
            fresh.exec(name, ["sh", "-c", f"cat >{AGENT} && chmod 755 {AGENT}"], stdin=FAILING_AGENT.encode())
        ended = laptop.run("backup", "-i", fresh.inventory, "--to", tmp_path, "--json")
        assert ended.code == 0, ended
        result = json.loads(ended.out)
        assert result["facts"]["host"] == MASTERS[2].name
        assert all("disk failure" in reason for reason in result["failed"].values())
        assert_no_snapshot_left(fresh)
    finally:
        for name in broken:
            fresh.exec(name, ["mv", f"{AGENT}.real", AGENT])


def test_backup_from_surviving_master_without_quorum(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    each(MASTERS[:2], lambda master: fresh.damage(master.name))
    ended = laptop.run("backup", "-i", fresh.inventory, "--to", tmp_path, "--json")
    assert ended.code == 0, ended
    facts = json.loads(ended.out)["facts"]
    assert (facts["host"], facts["has_quorum"]) == (MASTERS[2].name, False)


def test_all_masters_backup_detects_diverged_member(
    fresh: Lab, laptop: Laptop, other_laptop: Laptop, tmp_path: Path
) -> None:
    """One value differs in one member's database. etcd keeps serving, and each snapshot is valid on its own.

    Restoring the kept backup makes that member match the others again, even though the laptop crashes midway.
    """
    fresh.put(KEY, ORIGINAL_VALUE)
    arguments = ("backup", "-i", fresh.inventory, "--to", tmp_path, "--all-masters", "--json")
    equal = laptop.run(*arguments)
    assert equal.code == 0, equal
    assert json.loads(equal.out)["compared"]["equal"] == [master.name for master in MASTERS]

    diverged_host = MASTERS[1].name
    change_value(fresh, diverged_host, ORIGINAL_VALUE)
    diverged = laptop.run(*arguments)
    assert diverged.code == 20, diverged
    result = json.loads(diverged.out)
    assert list(result["compared"]["differing"]) == [diverged_host]
    assert "HashKV" in diverged.error
    assert diverged_host in diverged.error
    assert result["facts"]["host"] != diverged_host, "the majority's snapshot is kept"
    assert_no_snapshot_left(fresh)

    with stopped(fresh, diverged_host):
        missing = laptop.run(*arguments)
    assert missing.code == 20, missing
    assert json.loads(missing.out)["compared"]["missing"] == [diverged_host]
    assert len(list(tmp_path.glob("*.db"))) == 3

    options = ("--override", "quorum-healthy", "--confirm", "lab")
    with laptop.start("restore", "-i", fresh.inventory, "--snapshot", result["path"], *options) as process:
        process.until("commit.schedule acting")
        process.kill()
    truth.expire_heartbeat(fresh)
    resumed = other_laptop.run("resume", "--confirm", "lab", "-i", fresh.inventory)
    assert resumed.code == 0, resumed
    assert fresh.range(KEY, diverged_host) == {KEY: ORIGINAL_VALUE.encode()}
    facts = result["facts"]["snapshot"]
    assert {str(hashkv.hash) for hashkv in truth.hashes(fresh, facts["revision"])} == {facts["hash_kv"]}


def assert_no_snapshot_left(lab: Lab) -> None:
    for master in MASTERS:
        paths = lab.exec(master.name, ["sh", "-c", f"find {truth.STATE} -name '*.db*' 2>/dev/null || true"])
        assert paths.strip() == "", master.name
