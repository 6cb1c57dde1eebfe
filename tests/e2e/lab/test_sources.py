"""A restore from a snapshot that neither the laptop nor a master has."""

import json
from pathlib import Path

from harness.laptop import Laptop
from tests.e2e.lab import truth
from tests.e2e.lab.scene import Scene, verified_hash_of
from tests.e2e.lab.truth import STATE
from tests.integration.ssh.swift import Swift
from tests.support.watching import record_command_lines

LATER = "/registry/configmaps/default/later"


def test_backup_in_object_store_is_restored_by_another_laptop(scene: Scene, swift: Swift, tmp_path: Path) -> None:
    """The first laptop crashes during its backup, so the second takes one. The first crashes again in the transfer.

    The store's credentials never leave the laptops' environment.
    """
    for laptop in (scene.laptop, scene.other):
        laptop.variables.update(swift.environment)
    with record_command_lines() as lines:
        back_up_and_restore(f"s3://backups/{tmp_path.name}", scene)
    assert cache_is_empty(scene.laptop)
    assert cache_is_empty(scene.other)
    homes = (scene.laptop.home, scene.other.home)
    assert [line for line in lines if swift.secret in line] == []
    assert [line for line in lines if "--snapshot s3://" in line], "the laptops' commands were captured"
    assert [line for line in lines if f"{STATE}/" in line], "the hosts' commands were captured"
    assert truth.leaked_secrets(scene.lab, homes, swift.secret) == []
    (scene.other.home / "note").write_text(swift.secret)
    assert len(truth.leaked_secrets(scene.lab, homes, swift.secret)) == 1, "a planted secret is found"


def back_up_and_restore(location: str, scene: Scene) -> None:
    """Back up to the location and restore from it. The first laptop crashes during both."""
    lab = scene.lab
    to_store = ("backup", "-i", scene.inventory, "--to", location, "--unencrypted", "--keep", "1", "--json")
    scene.laptop.crash_at(f"copying the snapshot to {location}", *to_store)
    backed_up = scene.other.run(*to_store)
    assert backed_up.code == 0, backed_up
    backup = json.loads(backed_up.out)
    assert backup["path"].startswith(f"{location}/")
    lab.put(LATER, "lost again")

    arguments = ("-i", scene.inventory, "--snapshot", backup["path"], "--override", "quorum-healthy")
    planned = scene.laptop.run("plan", *arguments, "-v", "-o", scene.laptop.home / "restore.plan")
    assert planned.code == 0, planned
    scene.laptop.crash_at("stage.push acting", "restore", *arguments, "--confirm", "lab")
    resumed = scene.resume("--json")
    verified_hash, facts = verified_hash_of(resumed), backup["facts"]["snapshot"]
    assert f"reading {backup['path']}" in resumed.err, "no master had the complete snapshot"
    revision = facts["revision"] + 1_000_000_000
    assert int(verified_hash["revision"]) == revision
    assert {str(hashkv.hash) for hashkv in truth.hashes(lab, revision)} == {verified_hash["hash_kv"]}
    assert lab.range(LATER) == {}
    assert truth.leftovers(lab) == []
    # The next command that handles a snapshot on this laptop removes what the killed command left.
    assert scene.laptop.run("snapshot", "verify", backup["path"]).code == 0


def cache_is_empty(laptop: Laptop) -> bool:
    return not [path for path in (laptop.home / ".cache").rglob("*") if path.is_file()]
