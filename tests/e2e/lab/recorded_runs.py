"""Record the masters' disks during and after an old release's restore, and put them back into another lab.

`python -m tests.e2e.lab.recorded_runs COMMIT NAME` runs the release once, and writes `runs.tar.xz` in
`tests/releases/NAME/`. For each `Moment`, that archive has:

    MOMENT/MASTER/      the master's state directory, etcd's volume, the hold's drop-ins and /etc/hosts
    MOMENT/backup.db    the snapshot that the run restores
    MOMENT/truth.json   what the snapshot and the cluster contained, read without the product

The runs use the aided strategy. The manual one identifies the old data by its inodes, which no archive can keep.
"""

import json
import lzma
import subprocess
import sys
import tarfile
import tempfile
from enum import StrEnum
from functools import partial
from pathlib import Path

from harness.commands import each, run
from harness.lab.hosts import HOSTS, MASTERS, Host
from harness.lab.lab import DEFAULT, Lab
from harness.laptop import Laptop
from harness.snapshots import make_snapshot
from tests.e2e.lab import truth
from tests.e2e.lab.releases import STATE, release_laptop
from tests.e2e.lab.scene import KNOWN, Scene
from tests.support.releases import FOLDER

ARCHIVE = "runs.tar.xz"
OLD_ASYNCSSH = "asyncssh==2.24.1"
"""Releases up to 0.13.0 call internals that later versions have changed."""
_STOP = "systemctl stop kublr kublr-kubelet docker.socket docker"
_PACK = f"""cd /
flock {STATE}/lock tar -c {STATE[1:]} mnt/master-pd etc/hosts $(find etc/systemd/system -name '*orchestrator*')
"""
_UNPACK = "rm -r /mnt/master-pd/* && tar -x -C /"
# RUN/kept lists the inodes that a restored member must not use. The unpacked files have new ones.
_RENUMBER = f"""set -eu
cd {STATE}/$(cat {STATE}/hold)
cut -d ' ' -f 5- kept | xargs stat -c '%d %i %W %s %n' >kept.new
mv kept.new kept
"""


class Moment(StrEnum):
    INTERRUPTED = "interrupted"
    """The laptop has died in the commit phase: the masters are held, and their old data is set aside."""
    COMPLETE = "complete"
    """The restore has succeeded, and nobody has run `finish`."""


def load(lab: Lab, laptop: Laptop, inventory: Path, release: str, moment: Moment) -> Scene:
    """Give the masters their recorded disks, and return the scene of that run. No code of the release runs."""
    assert lab.subnet == DEFAULT.subnet, "the recorded plans have the default lab's addresses: unset LAB_SUBNET"
    lab.clear()
    hosts_files = truth.hosts_files(lab)
    work = laptop.home.with_name("recording")
    with tarfile.open(FOLDER / release / ARCHIVE) as archive:
        archive.extractall(work, filter="tar")
    folder = work / moment

    each(MASTERS, lambda master: _load_disk(lab, master.name, folder / master.name))
    if moment is Moment.INTERRUPTED:
        each(MASTERS, lambda master: lab.exec(master.name, ["sh", "-c", _RENUMBER]))
    # As after a reboot, only the recorded hold keeps a master down.
    each(HOSTS, lambda host: lab.exec(host.name, ["systemctl", "start", "docker.socket", "docker", "kublr"]))
    if moment is Moment.COMPLETE:
        lab.wait_healthy()
    truth.expire_heartbeat(lab)

    recorded = json.loads((folder / "truth.json").read_text())
    return Scene(
        lab=lab,
        laptop=laptop,
        other=laptop,
        inventory=inventory,
        backup=truth.Backup(folder / "backup.db", recorded["revision"], recorded["hash"]),
        known=recorded["known"],
        before=recorded["before"],
        old_id=recorded["old_id"],
        hosts_files=hosts_files | recorded["hosts_files"],
    )


def _load_disk(lab: Lab, host: str, disk: Path) -> None:
    lab.exec(host, ["sh", "-c", _STOP])
    # Docker mounts /etc/hosts, so tar cannot replace it.
    packed = subprocess.check_output(["tar", "-c", "-C", disk, "--exclude=./etc/hosts", "."])
    lab.exec(host, ["sh", "-c", _UNPACK], packed)
    lab.exec(host, ["sh", "-c", "cat >/etc/hosts"], (disk / "etc/hosts").read_bytes())
    lab.exec(host, ["systemctl", "daemon-reload"])


def record(lab: Lab, commit: str, target: Path, work: Path) -> None:
    """Run the release's restore up to each moment, and write the archive ``target``."""
    laptop, inventory = release_laptop(lab, commit, work)
    run([sys.executable, "-m", "pip", "install", "--no-deps", "--target", laptop.variables["PYTHONPATH"], OLD_ASYNCSSH])
    for moment in Moment:
        lab.reset()
        folder = work / moment
        folder.mkdir()
        backup = truth.back_up(lab, folder / "backup.db")
        scene = Scene(lab, laptop, laptop, backup, inventory, truth.value_digests(lab, KNOWN))
        scene.write_after_backup()
        _save_truth(scene, folder / "truth.json")
        if moment is Moment.INTERRUPTED:
            laptop.crash_at("commit.schedule acting", *scene.restore, "-v")
        else:
            restored = laptop.run(*scene.restore)
            assert restored.code == 0, restored
        each(MASTERS, partial(_save_disk, lab, folder))
    target.write_bytes(_pack(work))


def _pack(work: Path) -> bytes:
    """Leave out the zeros that etcd preallocates, 80 MB for each copy of a member."""
    for path in (*work.glob("*/master-*/**/*.wal"), *work.glob("*/master-*/**/db")):
        run(["fallocate", "--dig-holes", str(path)])
    return lzma.compress(subprocess.check_output(["tar", "-c", "--sparse", "-C", work, *Moment]))


def _save_truth(scene: Scene, path: Path) -> None:
    document = {
        "revision": scene.backup.revision,
        "hash": scene.backup.hash,
        "known": scene.known,
        "before": scene.before,
        "old_id": scene.old_id,
        "hosts_files": {master.name: scene.hosts_files[master.name] for master in MASTERS},
    }
    path.write_text(json.dumps(document, indent=1))


def _save_disk(lab: Lab, folder: Path, master: Host) -> None:
    lab.exec(master.name, ["sh", "-c", _STOP])
    pack = ["docker", "exec", lab.container(master.name), "sh", "-c", _PACK]
    try:
        packed = subprocess.check_output(pack)
    except subprocess.CalledProcessError:  # a step outlives its laptop, and may begin while tar reads
        packed = subprocess.check_output(pack)
    disk = folder / master.name
    disk.mkdir()
    run(["tar", "-x", "-C", str(disk)], packed)


def main() -> None:
    commit, name = sys.argv[1:]
    lab = DEFAULT
    lab.up()
    lab.seed(make_snapshot(lab.folder / "snapshots", keys=20, value_bytes=16))  # the data goes into the repository
    with tempfile.TemporaryDirectory(prefix="ops-", dir="/srv") as work:  # the plans will contain this path
        record(lab, commit, FOLDER / name / ARCHIVE, Path(work))
    lab.reset()
    lab.seed(lab.first_snapshot())


if __name__ == "__main__":
    main()
