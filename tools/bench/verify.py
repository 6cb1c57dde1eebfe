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

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.app.fleet.actions import execute_task
from orchestrator.app.fleet.dispatch import build_tasks
from tests.support.fleets import make_fleet
from tests.support.snapshots import BINARIES, make_snapshot
from tools.bench.cluster import SNAPSHOTS
from tools.bench.machine import BYTECODE_ENVIRONMENT, describe_machine, load_average

CLUSTERS, KEYS, VALUE_BYTES = 60, 10_000, 1000
ROUNDS = int(os.environ.get("ROUNDS", "3"))


class ElapsedTime(NamedTuple):
    """Wall-clock time and CPU time, in seconds."""

    wall_s: float
    cpu_s: float


def verify_sequentially(file: Path) -> ElapsedTime:
    """Verify all clusters sequentially in this process, and return the total time."""
    tasks = [task.model_dump_json() for task in build_tasks("verify", load_fleet(file), None)]
    started = ElapsedTime(time.monotonic(), time.process_time())
    for task in tasks:
        assert '"verdict":"good"' in execute_task(task)
    return ElapsedTime(time.monotonic() - started.wall_s, time.process_time() - started.cpu_s)


def time_fleet_command(file: Path, action: str = "verify", *options: str) -> ElapsedTime:
    """Run a `fleet` command, and return its time including child processes."""
    argv = [sys.executable, "-m", "orchestrator", "fleet", action, str(file), "--quiet", *options]
    started = ElapsedTime(time.monotonic(), _children_cpu_s())
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=BYTECODE_ENVIRONMENT)
    return ElapsedTime(time.monotonic() - started.wall_s, _children_cpu_s() - started.cpu_s)


def median_time(rounds: Sequence[ElapsedTime]) -> ElapsedTime:
    return ElapsedTime(*map(statistics.median, zip(*rounds, strict=True)))


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> int:
    snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES)
    cpus, load_before = os.cpu_count() or 1, load_average()
    with tempfile.TemporaryDirectory(dir=SNAPSHOTS) as directory:
        file = make_fleet(Path(directory), (f"cluster-{number}" for number in range(CLUSTERS)), snapshot)
        time_fleet_command(file)  # compile the bytecode, as an installation does
        rounds = [
            (verify_sequentially(file), time_fleet_command(file)) for _ in range(ROUNDS)
        ]  # alternate, in case the load changes
        rehearsed = time_fleet_command(file, "rehearse", "--etcd", str(BINARIES))
    sequential, parallel = map(median_time, zip(*rounds, strict=True))
    print(describe_machine(load_before))
    print(f"{CLUSTERS} backups of {snapshot.stat().st_size / 1e6:.0f} MB; medians of {ROUNDS} rounds")
    print(f"sequential: {sequential.wall_s:.1f} s, {sequential.cpu_s:.1f} s of CPU")
    print(f"fleet verify: {parallel.wall_s:.1f} s, {parallel.cpu_s:.1f} s of CPU on {cpus} CPUs")
    print(f"fleet rehearse, one round: {rehearsed.wall_s:.1f} s, {rehearsed.cpu_s:.1f} s of CPU")
    print(f"\nratio fleet-verify: {parallel.wall_s * cpus / sequential.wall_s:.2f}")
    print(f"ratio fleet-verify-processor: {parallel.cpu_s / sequential.cpu_s:.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
