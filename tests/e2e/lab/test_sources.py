"""Restores from snapshots that are not on the laptop. One laptop plans, and another applies the plan."""

from __future__ import annotations

import json
from pathlib import Path

from tests.e2e.lab import truth
from tests.e2e.lab.hosts import MASTERS, WORKERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop
from tests.e2e.lab.scene import Scene, proof_of
from tests.e2e.lab.truth import STATE
from tests.integration.ssh.swift import Swift
from tests.support.watching import record_command_lines

REMOTE_PATH = "/var/backups/etcd of master 2.db"
LATER = "/registry/configmaps/default/later"


def test_snapshot_on_a_master_is_copied_from_there(scene: Scene, tmp_path: Path) -> None:
    """The restore is interrupted and resumed; the master's own file stays unchanged."""
    lab, source_host = scene.lab, MASTERS[1].name
    lab.exec(source_host, ["sh", "-c", f"umask 077; cat >'{REMOTE_PATH}'"], stdin=scene.backup.path.read_bytes())
    source = f"{source_host}:{REMOTE_PATH}"
    inspected = scene.laptop.run("snapshot", "inspect", source, "-i", scene.inventory, "--json")
    assert json.loads(inspected.out)["snapshot"]["hash_kv"] == str(scene.backup.hash), inspected
    saved = tmp_path / "restore.plan"
    arguments = ("-i", scene.inventory, "--snapshot", source, "--override", "quorum-healthy")
    planned = scene.laptop.run("plan", *arguments, "-o", saved, "-v")
    assert planned.code == 0, planned
    assert "copy.sh" in planned.out
    assert cache_is_empty(scene.laptop)

    with scene.other.start("apply", saved, "--confirm", "lab") as process:
        process.until("stage.push done")
        process.kill()
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert cache_is_empty(scene.other)
    assert lab.exec(source_host, ["stat", "-c", "%s", REMOTE_PATH]).strip() == str(scene.backup.path.stat().st_size)
    scene.assert_restored()


def test_backup_behind_sftp_is_restored_by_another_laptop(scene: Scene, tmp_path: Path) -> None:
    """`backup` writes the snapshot. The laptop crashes once the masters start to receive it, and the run is resumed."""
    lab = scene.lab
    for laptop in (scene.laptop, scene.other):
        write_ssh_config(lab, laptop)
    folder = f"sftp://root@{lab.addresses[WORKERS[0].name]}/var/backups/clusters/lab"
    backups = [
        scene.laptop.run("backup", "-i", scene.inventory, "--to", folder, "--keep", "1", "--json") for _ in range(2)
    ]
    assert [ended.code for ended in backups] == [0, 0], backups
    first, second = (json.loads(ended.out) for ended in backups)
    assert second["removed"] == [Path(first["path"]).stem]
    assert scene.laptop.run("snapshot", "verify", second["path"]).code == 0
    revision, hash_kv = second["facts"]["snapshot"]["revision"], second["facts"]["snapshot"]["hash_kv"]
    lab.put(LATER, "lost again")

    saved = tmp_path / "restore.plan"
    arguments = ("-i", scene.inventory, "--snapshot", second["path"], "--override", "quorum-healthy")
    assert scene.laptop.run("plan", *arguments, "-o", saved).code == 0
    with scene.other.start("apply", saved, "--confirm", "lab") as process:
        process.until("stage.push done")
        process.kill()
    resumed = scene.resume()
    assert resumed.code == 0, resumed
    assert {str(hashkv.hash) for hashkv in truth.hashes(lab, revision)} == {hash_kv}
    # The next command that handles a snapshot on this laptop removes what the killed command left.
    assert scene.other.run("snapshot", "verify", second["path"]).code == 0
    assert cache_is_empty(scene.laptop)
    assert cache_is_empty(scene.other)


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
    lab, to_store = scene.lab, ("backup", "-i", scene.inventory, "--to", location, "--keep", "1", "--json")
    scene.crash_at(f"copying the snapshot to {location}", *to_store)
    backed_up = scene.other.run(*to_store)
    assert backed_up.code == 0, backed_up
    backup = json.loads(backed_up.out)
    assert backup["path"].startswith(f"{location}/")
    lab.put(LATER, "lost again")

    arguments = ("-i", scene.inventory, "--snapshot", backup["path"], "--override", "quorum-healthy")
    planned = scene.laptop.run("plan", *arguments, "-v", "-o", scene.laptop.home / "restore.plan")
    assert planned.code == 0, planned
    scene.crash_at("stage.push acting", "restore", *arguments, "--confirm", "lab")
    resumed = scene.resume("--json")
    proof, facts = proof_of(resumed), backup["facts"]["snapshot"]
    assert f"reading {backup['path']}" in resumed.err, "no master had the complete snapshot"
    assert proof["hash_kv"] == facts["hash_kv"]
    assert {str(hashkv.hash) for hashkv in truth.hashes(lab, facts["revision"])} == {facts["hash_kv"]}
    assert lab.range(LATER) == {}
    assert truth.leftovers(lab) == []
    # The next command that handles a snapshot on this laptop removes what the killed command left.
    assert scene.laptop.run("snapshot", "verify", backup["path"]).code == 0


def write_ssh_config(lab: Lab, laptop: Laptop) -> None:
    folder = laptop.home / ".ssh"
    folder.mkdir(parents=True)
    key, known = lab.folder / "id_ed25519", lab.folder / "known_hosts"
    (folder / "config").write_text(f"Host *\n IdentityFile {key}\n UserKnownHostsFile {known}\n")


def cache_is_empty(laptop: Laptop) -> bool:
    return not [path for path in (laptop.home / ".cache").rglob("*") if path.is_file()]
