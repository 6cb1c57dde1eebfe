"""`backup` of a running cluster: it is complete, falls back to the next master, and leaves nothing on the hosts."""

import json
import shlex
from pathlib import Path

from harness.commands import each
from harness.lab.hosts import MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop
from orchestrator.core.backups.catalog import BackupMetadata
from tests.e2e.lab import truth
from tests.e2e.lab.divergence import change_value, stopped
from tests.support.age_keys import make_age_key

AGENT = "/opt/kublr/bin/kublr"
KEY = "/registry/configmaps/default/precious"
ORIGINAL_VALUE = "what all members hold"
FAILING_AGENT = f'#!/bin/sh\n[ "$2" != backup ] || {{ echo disk failure; exit 1; }}\nexec {AGENT}.real "$@"\n'


def test_backups_of_a_cluster_that_falls_apart(fresh: Lab, laptop: Laptop, tmp_path: Path) -> None:
    assert_keep_one_deletes_the_first_backup(fresh, laptop, tmp_path)
    assert_backup_falls_back_to_next_master(fresh, laptop, tmp_path / "fallback")
    assert_diverged_member_is_detected(fresh, laptop, tmp_path / "compared")
    assert_advice_of_check_repairs_diverged_member(fresh, laptop)
    assert_survivor_is_backed_up_without_quorum(fresh, laptop, tmp_path / "survivor")


def assert_keep_one_deletes_the_first_backup(lab: Lab, laptop: Laptop, folder: Path) -> None:
    lab.put(KEY, "to be in the backup")
    arguments = ("-i", lab.inventory, "--to", folder / "backups", "--json")

    key, recipient = make_age_key(folder / "key.txt")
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
    assert truth.hashes(lab, metadata.snapshot.revision).pop().hash == metadata.snapshot.hash_kv
    assert metadata.member in {master.member for master in MASTERS}
    assert laptop.run("snapshot", "verify", saved).code == 0
    assert KEY.encode() in saved.read_bytes()
    assert_no_snapshot_left(lab)


def assert_backup_falls_back_to_next_master(lab: Lab, laptop: Laptop, folder: Path) -> None:
    broken = [master.name for master in MASTERS[:2]]
    try:
        for name in broken:
            lab.exec(name, ["mv", AGENT, f"{AGENT}.real"])
            lab.exec(name, ["sh", "-c", f"cat >{AGENT} && chmod 755 {AGENT}"], stdin=FAILING_AGENT.encode())
        ended = laptop.run("backup", "-i", lab.inventory, "--to", folder, "--json")
        assert ended.code == 0, ended
        result = json.loads(ended.out)
        assert result["facts"]["host"] == MASTERS[2].name
        assert all("disk failure" in reason for reason in result["failed"].values())
        assert_no_snapshot_left(lab)
    finally:
        for name in broken:
            lab.exec(name, ["mv", f"{AGENT}.real", AGENT])


def assert_diverged_member_is_detected(lab: Lab, laptop: Laptop, folder: Path) -> None:
    """One value differs in one member's database. etcd keeps serving, and each snapshot is valid on its own."""
    lab.put(KEY, ORIGINAL_VALUE)
    arguments = ("backup", "-i", lab.inventory, "--to", folder, "--all-masters", "--json")
    equal = laptop.run(*arguments)
    assert equal.code == 0, equal
    assert json.loads(equal.out)["compared"]["equal"] == [master.name for master in MASTERS]

    diverged_host = MASTERS[1].name
    change_value(lab, diverged_host, ORIGINAL_VALUE)
    diverged = laptop.run(*arguments)
    assert diverged.code == 20, diverged
    result = json.loads(diverged.out)
    assert list(result["compared"]["differing"]) == [diverged_host]
    assert "HashKV" in diverged.error
    assert diverged_host in diverged.error
    assert result["facts"]["host"] != diverged_host, "the majority's snapshot is kept"
    assert_no_snapshot_left(lab)

    with stopped(lab, diverged_host):
        missing = laptop.run(*arguments)
    assert missing.code == 20, missing
    assert json.loads(missing.out)["compared"]["missing"] == [diverged_host]
    assert len(list(folder.glob("*.db"))) == 3


def assert_advice_of_check_repairs_diverged_member(lab: Lab, laptop: Laptop) -> None:
    checked = json.loads(laptop.run("check", "-i", lab.inventory, "--json").out)
    assert f"On {MASTERS[1].name}, the data differs" in checked["diagnosis"], json.dumps(checked["findings"])
    joined = laptop.run(*shlex.split(checked["next"])[1:], "--confirm", "lab")
    assert joined.code == 0, joined
    assert len(truth.hashes(lab)) == 1
    assert lab.range(KEY, MASTERS[1].name) == {KEY: ORIGINAL_VALUE.encode()}


def assert_survivor_is_backed_up_without_quorum(lab: Lab, laptop: Laptop, folder: Path) -> None:
    each(MASTERS[:2], lambda master: lab.damage(master.name))
    ended = laptop.run("backup", "-i", lab.inventory, "--to", folder, "--json")
    assert ended.code == 0, ended
    facts = json.loads(ended.out)["facts"]
    assert (facts["host"], facts["has_quorum"]) == (MASTERS[2].name, False)


def assert_no_snapshot_left(lab: Lab) -> None:
    for master in MASTERS:
        paths = lab.exec(master.name, ["sh", "-c", f"find {truth.STATE} -name '*.db*' 2>/dev/null || true"])
        assert paths.strip() == "", master.name
