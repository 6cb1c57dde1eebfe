"""All masters and the laptop are lost at a random moment. An object store and the key bring back what was uploaded.

The masters upload into a directory with a stand-in for rclone. Its files then go into a stand-in for S3.
"""

import os
import random
import re
import shlex
import shutil
import time
from dataclasses import replace
from pathlib import Path

from harness.commands import each, run
from harness.lab.hosts import Host
from harness.laptop import FinishedCommand, Laptop
from harness.real.applications import WORKER
from harness.real.cluster import RealCluster
from harness.real.hosts import log_progress
from harness.real.kubeadm import point_endpoint
from harness.real.scene import Scene, configmap
from harness.s3 import S3, serving
from tests.e2e.real.reinstall import assert_all_masters_vote, boot_empty, destroy, trust_host_key, with_masters
from tests.support.age_keys import make_age_key

NEW_MASTERS = (Host("alder", 31), Host("birch", 32), Host("cedar", 33))
COPY = "s3://bucket/prod-1/"
OFF_SITE = "/srv/off-site"
RCLONE = f"""#!/bin/sh -e
# Stand-in for `rclone copyto FILE store:KEY`. As in a bucket, a file appears only when it is complete.
target="{OFF_SITE}/${{3#store:}}"
install -D -m 600 "$2" "{OFF_SITE}.$$"
mkdir -p "${{target%/*}}"
mv "{OFF_SITE}.$$" "$target"
"""
FIRST_NUMBER = 1000
ARCHIVE_PERIOD_S = 300
PROMISED_LOSS_S = 180


def test_the_bucket_and_the_key_restore_every_uploaded_write(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    old = scene.real
    seed = int(os.environ.get("SEED") or random.randrange(1000))
    log_progress(f"SEED={seed}")
    identity, recipient = make_age_key(tmp_path / "key.txt")
    try:
        schedule(scene, laptop, recipient)
        written_s = write_for(scene, random.Random(seed).uniform(1, 2) * ARCHIVE_PERIOD_S)
        promised_s = laptop.json("backup", "status", "-i", old.inventory)["uploaded_until_s"]
        with serving() as s3:
            lose_masters(old, s3, tmp_path / "copy")
            shutil.rmtree(laptop.home)
            laptop = Laptop(tmp_path / "borrowed", None, s3.environment)
            assert laptop.json("backup", "status", COPY)["recoverable_until_s"] >= promised_s

            scene = replace(scene, real=boot_new_machines(old))
            written = write_inventory(scene.real, laptop, identity)
            advice = laptop.json(*next_command(written))["next"]
            assert "--at end" in advice
            restored = laptop.run(*shlex.split(advice)[1:], "--confirm", old.machines.name)
            assert restored.code == 0, restored
        assert re.search(r"(?m)^kubeconfig ", restored.out), restored
        assert_all_masters_vote(scene.real)

        texts = scene.texts()
        kept = [name for name in written_s if name in texts]
        assert kept == list(written_s)[: len(kept)]
        assert {name for name in written_s if written_s[name] <= promised_s} <= set(kept)
        loss_s = max(written_s.values()) - written_s[kept[-1]]
        log_progress(f"{len(kept)} of {len(written_s)} writes were restored; those of the last {loss_s:.0f} s are lost")
        assert loss_s <= PROMISED_LOSS_S
    finally:
        old.down()


def schedule(scene: Scene, laptop: Laptop, recipient: str) -> None:
    """Install the schedule of docs/quick-start.md."""
    machines = scene.real.machines
    age = shutil.which("age")
    assert age, "`make programs` installs age"
    for host in scene.real.hosts.masters:
        machines.write(host.name, "/usr/bin/age", Path(age).read_bytes(), "755")
        machines.write(host.name, "/usr/bin/rclone", RCLONE, "755")
    options = ("--every", "6h", "--keep", "28", "--wal", "--with-secrets", "--encrypt-to", recipient)
    upload = ("--upload", 'rclone copyto "$FILE" "store:prod-1/$NAME"')
    laptop.json("backup", "schedule", *scene.confirmed, *options, *upload)


def write_for(scene: Scene, duration_s: float) -> dict[str, float]:
    """Create numbered ConfigMaps, and return when each was acknowledged."""
    written_s: dict[str, float] = {}
    end_s = time.monotonic() + duration_s
    while time.monotonic() < end_s:
        numbered = configmap(FIRST_NUMBER + len(written_s), "numbered")
        scene.apply([numbered])
        written_s[numbered["metadata"]["name"]] = time.time()
        time.sleep(2)
    return written_s


def lose_masters(real: RealCluster, s3: S3, copy: Path) -> None:
    each(real.hosts.masters, lambda host: real.machines.kill(host.name))
    for host in real.hosts.masters:
        run(["docker", "cp", f"{real.machines.container(host.name)}:{OFF_SITE}/.", str(copy)])
        destroy(real, host)
    s3.objects = {str(path.relative_to(copy)): path.read_bytes() for path in copy.rglob("*") if path.is_file()}
    shutil.rmtree(copy)


def boot_new_machines(old: RealCluster) -> RealCluster:
    new = with_masters(old, NEW_MASTERS)
    each(NEW_MASTERS, lambda host: boot_empty(new, host))
    for host in NEW_MASTERS:
        trust_host_key(new, host.name)
    point_endpoint(new.machines, WORKER, NEW_MASTERS[0].name)
    return new


def write_inventory(real: RealCluster, laptop: Laptop, identity: Path) -> FinishedCommand:
    """Run `init` on the first new machine, and add the others as it says."""
    (laptop.home / ".ssh").mkdir(parents=True)
    shutil.copy(real.folder / "known_hosts", laptop.home / ".ssh")
    first, *others = (host.name for host in NEW_MASTERS)
    addresses = real.machines.addresses
    login = (f"ops@{addresses[first]}", "--key", real.folder / "id_ed25519")
    written = laptop.run("init", *login, "--snapshot", COPY, "--identity", identity, "-o", "prod-1.yml")
    assert written.code == 0, written
    assert "NAME: {address: ADDRESS}" in " ".join(written.out.split())
    inventory = laptop.home / "prod-1.yml"
    lines = "".join(f"    {name}: {{address: {addresses[name]}}}\n" for name in others)
    inventory.write_text(re.sub(rf"(?m)^    {first}: .*\n", lambda line: line[0] + lines, inventory.read_text()))
    assert f"    {WORKER}: " in inventory.read_text()
    return written


def next_command(ended: FinishedCommand) -> list[str]:
    return shlex.split(re.findall(r"(?m)^next:? +orchestrator (.+)", ended.out)[-1])
