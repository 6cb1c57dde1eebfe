"""The machine on which a benchmark runs."""

from __future__ import annotations

import os
import platform
from pathlib import Path

SNAPSHOTS = Path(__file__).parents[2] / ".lab" / "snapshots"
"""Generated files are cached here."""
BYTECODE_ENVIRONMENT = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
"""An environment that allows cached bytecode, as after an installation. Otherwise every start compiles all modules."""


def load_average() -> str:
    return f"{os.getloadavg()[0]:.1f}"


def describe_machine(load_before: str) -> str:
    """Return the hardware and the load average, which shows whether other work disturbed the benchmark."""
    memory = next(line for line in Path("/proc/meminfo").read_text().splitlines() if line.startswith("MemTotal"))
    gib = int(memory.split()[1]) / 2**20
    return (
        f"machine: {os.cpu_count()} CPUs ({platform.machine()}), {gib:.0f} GiB, Linux {platform.release()}; "
        f"load average {load_before} before, {load_average()} after"
    )
