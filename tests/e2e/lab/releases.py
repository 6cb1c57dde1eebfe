"""`python -m tests.e2e.lab.releases COMMIT [NAME]` runs a new release in the lab, and records its files."""

import gzip
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

from harness.lab.hosts import MASTERS
from harness.lab.lab import Lab
from harness.laptop import Laptop, with_release
from harness.snapshots import make_snapshot
from tests.e2e.lab import truth
from tests.support.releases import ARCHIVED_KEY, ARCHIVED_VALUE

ROOT = Path(__file__).parents[3]
STATE = "/var/lib/orchestrator"
BACKUPS = "/run/etcd-backups"
"""Not on etcd's disk, where the archiver's limits would depend on this machine's free space."""
REMOVE_SCHEDULE = (
    "systemctl disable --now orchestrator-backup-lab.timer orchestrator-wal-lab.timer; "
    f"rm -rf /etc/systemd/system/orchestrator-*-lab.* /etc/tmpfiles.d/orchestrator-* {BACKUPS}"
)


def release_laptop(lab: Lab, commit: str, work: Path) -> tuple[Laptop, Path]:
    """Return a laptop with the release, and its inventory. Neither puts this machine's names into a recording."""
    shutil.copy(lab.folder / "id_ed25519", work)
    shutil.copy(lab.folder / "known_hosts", work)
    document = yaml.safe_load(lab.inventory.read_text())
    document["defaults"] |= {"key": "id_ed25519", "known_hosts": ["known_hosts"]}
    document["policies"] = {"volumes": "none", "workers": {"restart": "none"}}
    inventory = work / "inventory.yml"
    inventory.write_text(yaml.safe_dump(document, sort_keys=False))
    laptop = with_release(Laptop(work / "laptop", lab.folder / "sudo-password"), commit)
    laptop.program = ("unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "-", *laptop.program)
    return laptop, inventory


def record(lab: Lab, commit: str, target: Path, work: Path) -> None:
    """Run a release's backup, schedule and plan, kill its restore mid-outage, and copy its files to ``target``."""
    laptop, inventory = release_laptop(lab, commit, work)

    def succeeds(*arguments: str | Path) -> None:
        ended = laptop.run(*arguments, "-i", inventory)
        assert ended.code == 0, ended

    succeeds("backup", "--to", work / "backups")
    succeeds("backup", "schedule", "--confirm", "lab", "--folder", BACKUPS, "--wal")
    if not lab.succeeds("master-1", ["sh", "-c", f"ls {BACKUPS}/*.db"]):  # Since 0.13.0, the installation takes it.
        lab.exec("master-1", ["systemctl", "start", "orchestrator-backup-lab"])
    lab.put(ARCHIVED_KEY, ARCHIVED_VALUE)
    for _ in range(50):  # only a full segment of 64 MB is archived
        lab.put("/registry/ballast", "x" * 1_400_000)
    lab.exec("master-1", ["systemctl", "start", "orchestrator-wal-lab"])
    (snapshot,) = (work / "backups").glob("*.db")
    succeeds("plan", "--snapshot", snapshot, "--override", "quorum-healthy", "-o", work / "plan.json")
    laptop.crash_at("commit.schedule acting", "apply", work / "plan.json", "--confirm", "lab", "-v")
    run = json.loads((work / "plan.json").read_text())["run"]
    truth.expire_heartbeat(lab)

    files = {
        "inventory.yml": inventory.read_bytes(),
        "backup.json": snapshot.with_suffix(".json").read_bytes(),
        "scheduled-backup.json": lab.exec("master-1", ["sh", "-c", f"cat {BACKUPS}/*.json"]).encode(),
        "backup-folder.tar.gz": _backup_folder(lab),
        "plan.json.gz": (work / "plan.json").read_bytes(),
        "journal.jsonl.gz": (laptop.home / "state/orchestrator/lab" / run / "journal.jsonl").read_bytes(),
        "host.json.gz": json.dumps(_host_files(lab, run), indent=1).encode(),
    }
    target.mkdir(exist_ok=True)
    for name, content in files.items():
        (target / name).write_bytes(gzip.compress(content, mtime=0) if name.endswith(".gz") else content)


def _backup_folder(lab: Lab) -> bytes:
    """Return a tar archive of the first master's scheduled backup and WAL archive."""
    return subprocess.check_output(["docker", "exec", lab.container("master-1"), "tar", "-c", "-C", BACKUPS, "."])


def _host_files(lab: Lab, run: str) -> dict[str, str]:
    """Read the first master's run state and schedule, by path."""
    find = (
        f"find {STATE}/claim {STATE}/hold {STATE}/*-lab.sh {STATE}/{run} {BACKUPS}/.good* {BACKUPS}/.last* "
        "/etc/systemd/system/orchestrator-*-lab.* -type f "
        "! -name '*.db' ! -name plan.json ! -name act ! -name run ! -name reserve ! -name log ! -name 'relay*' "
        f"! -name '*.part*' {truth.WITHOUT_OBJECT_FILES}"
    )
    return {path: lab.exec("master-1", ["cat", path]) for path in lab.exec("master-1", ["sh", "-c", find]).split()}


def main() -> None:
    commit, name = sys.argv[1], sys.argv[-1]
    lab = Lab.from_environment()
    lab.up()
    lab.seed(make_snapshot(lab.folder / "snapshots", keys=20, value_bytes=16))  # the backup goes into the repository
    with tempfile.TemporaryDirectory(prefix="ops-", dir="/srv") as work:  # the files will contain this path
        record(lab, commit, ROOT / "tests/releases" / name, Path(work))
    for master in MASTERS:
        lab.exec(master.name, ["sh", "-c", REMOVE_SCHEDULE])
    lab.reset()
    lab.seed(lab.first_snapshot())


if __name__ == "__main__":
    main()
