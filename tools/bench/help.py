"""`make bench-help`: how long `orchestrator --help` takes, compared with starting an empty Python process."""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

from tools.bench.machine import BYTECODE_ENVIRONMENT, describe_machine, load_average

RUNS = 10
ORCHESTRATOR = str(Path(sys.executable).with_name("orchestrator"))


def time_command(*argv: str) -> tuple[float, float]:
    """Return the median wall clock and CPU time of a command."""
    wall_times, cpu_times = [], []
    for _ in range(RUNS):
        before, started = os.times(), time.monotonic()
        subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, env=BYTECODE_ENVIRONMENT)
        after = os.times()
        wall_times.append(time.monotonic() - started)
        cpu_times.append(after.children_user + after.children_system - before.children_user - before.children_system)
    return statistics.median(wall_times), statistics.median(cpu_times)


def main() -> int:
    load_before = load_average()
    python = time_command(sys.executable, "-c", "pass")
    help_times = time_command(ORCHESTRATOR, "--help")
    print(f"{describe_machine(load_before)}\n")
    print("| command | wall clock | CPU |\n| --- | --: | --: |")
    print(f"| python -c pass | {python[0]:.2f} s | {python[1]:.2f} s |")
    print(f"| orchestrator --help | {help_times[0]:.2f} s | {help_times[1]:.2f} s |")
    print(f"\nratio help-vs-bare-python: {help_times[0] / python[0]:.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
