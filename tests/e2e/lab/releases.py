"""Run older releases against the lab. `python -m tests.e2e.lab.releases COMMIT [NAME]` records a release's files."""

from __future__ import annotations

import gzip
import json
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

import yaml

from tests.e2e.lab import truth
from tests.e2e.lab.hosts import MASTERS
from tests.e2e.lab.lab import Lab
from tests.e2e.lab.laptop import Laptop

ROOT = Path(__file__).parents[3]
STATE = "/var/lib/orchestrator"
_REMOVE_SCHEDULE = (
    "systemctl disable --now orchestrator-backup-lab.timer; "
    "rm -rf /etc/systemd/system/orchestrator-backup-lab.* /etc/tmpfiles.d/orchestrator-* /var/backups/etcd-lab"
)


def with_release(laptop: Laptop, commit: str) -> Laptop:
    """Return a separate laptop that runs the release from the given commit."""
    home = laptop.home.with_name(f"laptop-{commit}")
    source = home / "source"
    source.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", commit, "orchestrator", "templates", "inventories"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    program = (sys.executable, "-W", "ignore", "-m", "orchestrator")
    return replace(laptop, home=home, program=program, variables={"PYTHONPATH": str(source)})


def record(lab: Lab, commit: str, target: Path, work: Path) -> None:
    """Run a release's backup, schedule and plan, kill its restore mid-outage, and copy its files to ``target``."""
    shutil.copy(lab.folder / "id_ed25519", work)
    shutil.copy(lab.folder / "known_hosts", work)
    document = yaml.safe_load(lab.inventory.read_text())
    document["defaults"] |= {"key": "id_ed25519", "known_hosts": ["known_hosts"]}
    document["policies"] = {"volumes": "none", "workers": {"restart": "none"}}
    inventory = work / "inventory.yml"
    inventory.write_text(yaml.safe_dump(document, sort_keys=False))
    laptop = with_release(Laptop(work / "laptop", lab.folder / "sudo-password"), commit)
    laptop.program = ("unshare", "--uts", "sh", "-c", 'hostname laptop && exec "$@"', "-", *laptop.program)

    def succeeds(*arguments: str | Path) -> None:
        ended = laptop.run(*arguments, "-i", inventory)
        assert ended.code == 0, ended

    succeeds("backup", "--to", work / "backups")
    succeeds("backup", "schedule", "--confirm", "lab")
    lab.exec("master-1", ["systemctl", "start", "orchestrator-backup-lab"])
    (snapshot,) = (work / "backups").glob("*.db")
    succeeds("plan", "--snapshot", snapshot, "--override", "quorum-healthy", "-o", work / "plan.json")
    with laptop.start("apply", work / "plan.json", "--confirm", "lab") as process:
        process.until("commit.schedule acting")
        process.kill()
    run = json.loads((work / "plan.json").read_text())["run"]
    truth.expire_heartbeat(lab)

    files = {
        "inventory.yml": inventory.read_bytes(),
        "backup.json": snapshot.with_suffix(".json").read_bytes(),
        "scheduled-backup.json": lab.exec("master-1", ["sh", "-c", "cat /var/backups/etcd-lab/*.json"]).encode(),
        "plan.json.gz": (work / "plan.json").read_bytes(),
        "journal.jsonl.gz": (laptop.home / "state/orchestrator/lab" / run / "journal.jsonl").read_bytes(),
        "host.json.gz": json.dumps(_host_files(lab, run), indent=1).encode(),
    }
    target.mkdir(exist_ok=True)
    for name, content in files.items():
        (target / name).write_bytes(gzip.compress(content, mtime=0) if name.endswith(".gz") else content)


def _host_files(lab: Lab, run: str) -> dict[str, str]:
    """Read the first master's run state and schedule, by path."""
    find = (
        f"find {STATE}/claim {STATE}/hold {STATE}/backup-lab.sh {STATE}/{run} /var/backups/etcd-lab/.good "
        "/var/backups/etcd-lab/.last /etc/systemd/system/orchestrator-backup-lab.* -type f "
        "! -name '*.db' ! -name plan.json ! -name act ! -name run ! -name reserve ! -name log ! -name 'relay*' "
        "! -name '*.part*'"
    )
    return {path: lab.exec("master-1", ["cat", path]) for path in lab.exec("master-1", ["sh", "-c", find]).split()}


def main() -> None:
    commit, name = sys.argv[1], sys.argv[-1]
    lab = Lab.from_environment()
    lab.up()
    with tempfile.TemporaryDirectory(prefix="ops-", dir="/srv") as work:  # the files will contain this path
        record(lab, commit, ROOT / "tests/releases" / name, Path(work))
    for master in MASTERS:
        lab.exec(master.name, ["sh", "-c", _REMOVE_SCHEDULE])
    lab.reset()


if __name__ == "__main__":
    main()
