"""`make bench-plan`: the CPU and memory of `plan` with 50,000 pods.

The cluster is real kubeadm with one master and one worker. The other Nodes and their pods exist only in its etcd, so
the API server and the controllers are stopped.
"""

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

import yaml

from harness.laptop import Laptop, with_release
from harness.real.applications import MASTER
from harness.real.cluster import RealCluster
from harness.real.hosts import Hosts, Machines, log_progress
from harness.snapshots import delete_operation
from orchestrator.core.model.applications import WriteKind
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


def add_pool(member: Member, original: Keys) -> None:
    """Put the StatefulSets' pods on autoscaled Nodes."""
    for node in range(POOL_NODES):
        write_changes(member, {}, pool_keys(original, 0, node))


def move_pods(member: Member, original: Keys) -> None:
    """Replace the autoscaled Nodes, and move other pods."""
    for node in range(POOL_NODES):
        write_changes(member, pool_keys(original, 0, node), pool_keys(original, 1, node))
    for team in range(TEAMS):
        write_changes(member, *rescheduled_keys(original, team))


class PlanRound(NamedTuple):
    release: str
    usage: ProcessUsage
    kept_pods: int


def measure_plan(release: str, laptop: Laptop, arguments: Sequence[str]) -> PlanRound:
    """Count the kept pods of the measured plan itself: under load, each plan reads another number of them."""
    to_file = ["sh", "-c", 'exec "$@" > plan.json', "sh"]
    usage = measure_command([*to_file, *laptop.program, *arguments, "--json"], laptop.environment(), laptop.home)
    plan = json.loads((laptop.home / "plan.json").read_text())["plan"]
    placement = plan.get("placement") or {}
    kept_pods = sum(write["kind"] == WriteKind.CARRY_POD for write in placement.get("writes", ()))
    return PlanRound(release, usage, kept_pods)


def measure_moved(inventory: Path, snapshot: Path, homes: Path, move: Callable[[], None]) -> None:
    """Plan before and after ``move``. The difference is what the kept pods cost.

    `AGAINST` is the commit of a release, which then takes turns with this code.
    """
    current = Laptop(homes / "current", None)
    current.home.mkdir()
    laptops = {"this code": current}
    if commit := os.environ.get("AGAINST"):
        laptops[commit] = with_release(current, commit)
    arguments = ["plan", "-i", str(inventory), "--snapshot", str(snapshot), "--override", "quorum-healthy"]

    def measure(release: str) -> PlanRound:
        return measure_plan(release, laptops[release], arguments)

    for release in laptops:
        measure(release)  # compiles the bytecode
    unmoved = run_in_turns(laptops, measure, round_count())
    move()
    moved = run_in_turns(laptops, measure, round_count())
    if any(one.kept_pods <= 2 * TEAMS for one in moved):
        raise SystemExit("a plan does not keep the moved pods, so its time would mean nothing")
    print(f"after {POOL_NODES} Nodes have left, and {POOL_NODES} have joined:")
    for release in laptops:
        unmoved_s = median(one.usage.cpu_s for one in unmoved if one.release == release)
        print(f"{release}: {describe_cost([one for one in moved if one.release == release], unmoved_s)}")


def describe_cost(rounds: Sequence[PlanRound], unmoved_s: float) -> str:
    kept_pods = median(one.kept_pods for one in rounds)
    cpu_s = median(one.usage.cpu_s for one in rounds)
    memory_mb = median(one.usage.anonymous_bytes for one in rounds) / 1e6
    pod_ms = median(1000 * (one.usage.cpu_s - unmoved_s) / one.kept_pods for one in rounds)
    total = f"{cpu_s:.1f} s of CPU ({unmoved_s:.1f} s before they moved), {memory_mb:.0f} MB"
    return f"{kept_pods:,.0f} pods stay; {total}; {pod_ms:.2f} ms for each kept pod"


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
            add_pool(member, before)
            real.save_snapshot(snapshot)
            measure_moved(real.inventory, snapshot, Path(directory), partial(move_pods, member, before))
    finally:
        real.down()
    print(describe_machine(load_before))
    return 0


if __name__ == "__main__":
    sys.exit(main())
