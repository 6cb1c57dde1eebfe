"""`make bench-verify`: `fleet verify` of 60 small backups, against the same work done sequentially in one process.

The sequential time includes no process start-up, while the time of `fleet verify` includes all of it. On a busy
machine, only the CPU time ratio is meaningful. Finally, `fleet rehearse` must report all 60 backups as good.
"""

from __future__ import annotations

import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from orchestrator.adapters.fleet_file import load_fleet
from orchestrator.app.fleet import tasks_of
from orchestrator.app.fleet_cluster import do_task
from tests.support.fleets import make_fleet
from tests.support.snapshots import BINARIES, make_snapshot
from tools.bench.cluster import SNAPSHOTS
from tools.bench.machine import INSTALLED, describe_machine, load

CLUSTERS, KEYS, VALUE_BYTES = 60, 10_000, 1000
ROUNDS = int(os.environ.get("ROUNDS", "3"))


class Spent(NamedTuple):
    """Wall-clock time and CPU time, in seconds."""

    clock_s: float
    processor_s: float


def one_by_one(file: Path) -> Spent:
    """Verify all clusters sequentially in this process, and return the total time."""
    tasks = [task.model_dump_json() for task in tasks_of("verify", load_fleet(file), None)]
    started = Spent(time.monotonic(), time.process_time())
    for task in tasks:
        assert '"verdict":"good"' in do_task(task)
    return Spent(time.monotonic() - started.clock_s, time.process_time() - started.processor_s)


def fleet(file: Path, action: str = "verify", *options: str) -> Spent:
    """Run a `fleet` command, and return its time including child processes."""
    argv = [sys.executable, "-m", "orchestrator", "fleet", action, str(file), "--quiet", *options]
    started = Spent(time.monotonic(), _children_cpu_s())
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=INSTALLED)
    return Spent(time.monotonic() - started.clock_s, _children_cpu_s() - started.processor_s)


def middle(rounds: Sequence[Spent]) -> Spent:
    return Spent(*map(statistics.median, zip(*rounds, strict=True)))


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> int:
    snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES)
    cpus, load_before = os.cpu_count() or 1, load()
    with tempfile.TemporaryDirectory(dir=SNAPSHOTS) as directory:
        file = make_fleet(Path(directory), (f"cluster-{number}" for number in range(CLUSTERS)), snapshot)
        fleet(file)  # compile the bytecode, as an installation does
        rounds = [(one_by_one(file), fleet(file)) for _ in range(ROUNDS)]  # alternate, in case the load changes
        rehearsed = fleet(file, "rehearse", "--etcd", str(BINARIES))
    sequential, parallel = map(middle, zip(*rounds, strict=True))
    print(describe_machine(load_before))
    print(f"{CLUSTERS} backups of {snapshot.stat().st_size / 1e6:.0f} MB; medians of {ROUNDS} rounds")
    print(f"sequential: {sequential.clock_s:.1f} s, {sequential.processor_s:.1f} s of CPU")
    print(f"fleet verify: {parallel.clock_s:.1f} s, {parallel.processor_s:.1f} s of CPU on {cpus} CPUs")
    print(f"fleet rehearse, one round: {rehearsed.clock_s:.1f} s, {rehearsed.processor_s:.1f} s of CPU")
    print(f"\nratio fleet-verify: {parallel.clock_s * cpus / sequential.clock_s:.2f}")
    print(f"ratio fleet-verify-processor: {parallel.processor_s / sequential.processor_s:.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
