"""`make bench-verify`: `fleet verify` of 60 small backups, against the same work one after the other in one process.

The sum has no start of a program in it, and `fleet verify` has all of its own. On a busy machine only the ratio of
processor time says something. At the end, `fleet rehearse` must find all 60 good.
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
    """Seconds by the clock, and of processors."""

    clock_s: float
    processor_s: float


def one_by_one(file: Path) -> Spent:
    """The sum of all clusters."""
    tasks = [task.model_dump_json() for task in tasks_of("verify", load_fleet(file), None)]
    began = Spent(time.monotonic(), time.process_time())
    for task in tasks:
        assert '"verdict":"good"' in do_task(task)
    return Spent(time.monotonic() - began.clock_s, time.process_time() - began.processor_s)


def fleet(file: Path, action: str = "verify", *options: str) -> Spent:
    """The whole command, with its processes."""
    argv = [sys.executable, "-m", "orchestrator", "fleet", action, str(file), "--quiet", *options]
    began = Spent(time.monotonic(), _of_children_s())
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=INSTALLED)
    return Spent(time.monotonic() - began.clock_s, _of_children_s() - began.processor_s)


def middle(rounds: Sequence[Spent]) -> Spent:
    return Spent(*map(statistics.median, zip(*rounds, strict=True)))


def _of_children_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> int:
    snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES)
    processors, load_before = os.cpu_count() or 1, load()
    with tempfile.TemporaryDirectory(dir=SNAPSHOTS) as folder:
        file = make_fleet(Path(folder), (f"cluster-{number}" for number in range(CLUSTERS)), snapshot)
        fleet(file)  # compiles the program, as its installation does
        rounds = [(one_by_one(file), fleet(file)) for _ in range(ROUNDS)]  # by turns: the machine may be busy
        rehearsed = fleet(file, "rehearse", "--etcd", str(BINARIES))
    alone, together = map(middle, zip(*rounds, strict=True))
    print(describe_machine(load_before))
    print(f"{CLUSTERS} backups of {snapshot.stat().st_size / 1e6:.0f} MB; medians of {ROUNDS} rounds")
    print(f"one after the other: {alone.clock_s:.1f} s, {alone.processor_s:.1f} s of a processor")
    print(f"fleet verify: {together.clock_s:.1f} s, {together.processor_s:.1f} s of {processors} processors")
    print(f"fleet rehearse, one round: {rehearsed.clock_s:.1f} s, {rehearsed.processor_s:.1f} s of processors")
    print(f"\nratio fleet-verify: {together.clock_s * processors / alone.clock_s:.2f}")
    print(f"ratio fleet-verify-processor: {together.processor_s / alone.processor_s:.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
