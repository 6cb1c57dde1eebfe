"""`make bench-plan`: the CPU and memory of `plan` with 50,000 pods.

The cluster is real kubeadm with one master and one worker. The other Nodes and their pods exist only in its etcd, so
the API server and the controllers are stopped.
"""

import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from statistics import median

import yaml

from harness.laptop import Laptop
from harness.real.applications import MASTER
from harness.real.cluster import RealCluster
from harness.real.hosts import Hosts, Machines, log_progress
from harness.snapshots import delete_operation
from tools.bench.machine import describe_machine, load_average
from tools.bench.plan_workload import (
    DISKS,
    NODES,
    POOL_NODES,
    TEAMS,
    Keys,
    attachment_keys,
    node_keys,
    pool_keys,
    record_working_day,
    rescheduled_keys,
    team_keys,
    volume_keys,
)
from tools.bench.turns import run_in_turns
from tools.bench.usage import ProcessUsage, measure_command
from tools.demo.etcd import Member

BUSY_TEAMS = range(0, TEAMS, 20)
"""The teams that have had their working day since the snapshot."""
DISK_BATCHES = [range(start, start + 50) for start in range(0, DISKS, 50)]
MOVED_BATCHES = DISK_BATCHES[::20]
UNATTACHED = "unattached.db"
"""The snapshot without VolumeAttachments."""


def fill(real: RealCluster, snapshot: Path, before: Keys, after: Keys) -> Member:
    """Write the large cluster into etcd, save the snapshot, and make the later changes."""
    real.machines.shell(MASTER, "mv /etc/kubernetes/manifests/kube-* /root")
    real.wait(lambda: not real.machines.succeeds(MASTER, ["pgrep", "^kube-"]), "end of the API server")
    for name in ("ca.crt", "client.crt", "client.key"):
        shutil.copy(real.folder / f"etcd-{name}", snapshot.with_name(name))
    member = Member(real.machines.addresses[MASTER], snapshot.parent)
    log_progress("writing the pods")
    for node in range(NODES):
        write_changes(member, {}, node_keys(before, node))
    for team in range(TEAMS):
        write_changes(member, {}, team_keys(before, team))
    for disks in DISK_BATCHES:
        write_changes(member, {}, volume_keys(disks))
    real.save_snapshot(snapshot.with_name(UNATTACHED))
    for disks in DISK_BATCHES:
        write_changes(member, {}, attachment_keys(disks))
    real.save_snapshot(snapshot)
    for disks in MOVED_BATCHES:
        write_changes(member, attachment_keys(disks), attachment_keys(disks, offset=1))
    pods = real.etcdctl("get", "--prefix", "--limit=1", "/registry/pods/t")["count"]
    print(f"{pods:,} pods in a snapshot of {snapshot.stat().st_size / 1e6:.0f} MB")
    for team in BUSY_TEAMS:
        write_changes(member, team_keys(before, team), team_keys(after, team))
    # Every kubelet reports again within minutes.
    for node in range(NODES):
        write_changes(member, {}, node_keys(after, node))
    return member


def write_changes(member: Member, old: Keys, new: Keys) -> None:
    member.put({key.decode(): value for key, value in new.items() if old.get(key) != value})
    if deleted := old.keys() - new.keys():
        member.call("/v3/kv/txn", {"success": [delete_operation(key.decode()) for key in deleted]})


def without_bump(inventory: Path) -> Path:
    """Return an inventory whose plans make no copy of the snapshot: without a bump, no pod is parked either."""
    document = yaml.safe_load(inventory.read_text())
    document["policies"]["bump_revision"] = "off"
    changed = inventory.with_name("without-bump.yml")
    changed.write_text(yaml.safe_dump(document))
    return changed


def compare(inventory: Path, snapshot: Path, homes: Path, member: Member) -> None:
    laptop = Laptop(homes / "laptop", None)
    laptop.home.mkdir()
    plan = ["plan", "-i", str(inventory)]
    variants = {
        "plan with bump_revision: off": ["plan", "-i", str(without_bump(inventory))],
        "plan": plan,
    }
    options = ["--override", "quorum-healthy", "--quiet"]

    def measure(name: str, file: Path = snapshot) -> tuple[str, ProcessUsage]:
        command = [*laptop.program, *variants[name], "--snapshot", str(file), *options]
        return name, measure_command(command, laptop.environment())

    measure("plan")  # compiles the bytecode
    count = round_count()
    rounds = run_in_turns(variants, measure, count)
    for disks in DISK_BATCHES:
        write_changes(member, attachment_keys(disks) | attachment_keys(disks, offset=1), {})
    variants["plan without attachments"] = plan
    rounds += [measure("plan without attachments", snapshot.with_name(UNATTACHED)) for _ in range(count)]
    for name in variants:
        cpu_s, memory_mb = medians(rounds, name)
        print(f"{name}: {cpu_s:.1f} s of CPU, {memory_mb:.0f} MB")


def move_pods(real: RealCluster, snapshot: Path, member: Member, original: Keys) -> None:
    """Save a snapshot with the StatefulSets' pods on autoscaled Nodes. Replace those Nodes, and move other pods."""
    for node in range(POOL_NODES):
        write_changes(member, {}, pool_keys(original, 0, node))
    real.save_snapshot(snapshot)
    for node in range(POOL_NODES):
        write_changes(member, pool_keys(original, 0, node), pool_keys(original, 1, node))
    for team in range(TEAMS):
        write_changes(member, *rescheduled_keys(original, team))


def measure_moved(inventory: Path, snapshot: Path, homes: Path) -> None:
    laptop = Laptop(homes / "current", None)
    plan = ["plan", "-i", str(inventory), "--snapshot", str(snapshot), "--override", "quorum-healthy"]
    print(laptop.run(*plan))
    shown = laptop.run(*plan, "--steps")
    kept = re.search(r"([0-9,]+) pods that only moved", " ".join(shown.out.split()))
    if kept is None or int(kept[1].replace(",", "")) <= 2 * TEAMS:
        raise SystemExit("the plan does not keep the moved pods, so its time would mean nothing")
    command = [*laptop.program, *plan, "--quiet"]
    rounds = [("plan", measure_command(command, laptop.environment())) for _ in range(round_count())]
    cpu_s, memory_mb = medians(rounds, "plan")
    print(f"after {POOL_NODES} Nodes have left, {POOL_NODES} have joined, and {kept[1]} moved pods stay:")
    print(f"plan: {cpu_s:.1f} s of CPU, {memory_mb:.0f} MB")


def round_count() -> int:
    return int(os.environ.get("ROUNDS") or 3)


def medians(rounds: list[tuple[str, ProcessUsage]], variant: str) -> tuple[float, float]:
    """Return a variant's CPU time in seconds, and its peak of anonymous memory in MB."""
    usages = [usage for name, usage in rounds if name == variant]
    return median(usage.cpu_s for usage in usages), median(usage.anonymous_bytes for usage in usages) / 1e6


def main() -> int:
    load_before = load_average()
    real = RealCluster(Machines.from_environment(Hosts.stacked(1)))
    try:
        real.up()
        with tempfile.TemporaryDirectory() as directory:
            snapshot = Path(directory) / "snapshot.db"
            before, after = record_working_day(real)
            member = fill(real, snapshot, before, after)
            if os.environ.get("CASE") != "autoscaled":
                compare(real.inventory, snapshot, Path(directory), member)
            move_pods(real, snapshot, member, before)
            measure_moved(real.inventory, snapshot, Path(directory))
    finally:
        real.down()
    print(describe_machine(load_before))
    return 0


if __name__ == "__main__":
    sys.exit(main())
