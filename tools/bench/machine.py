"""The machine on which a benchmark runs."""

import os
import platform
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.commands import run

SNAPSHOTS = Path(__file__).parents[2] / ".lab" / "snapshots"
"""Generated files are cached here."""
BYTECODE_ENVIRONMENT = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
"""An environment that allows cached bytecode, as after an installation. Otherwise every start compiles all modules."""


@contextmanager
def shaped(device: str, mbit_s: int) -> Iterator[None]:
    """Limit what this machine sends to a bridge. Traffic between its hosts goes from port to port, at full speed."""
    remove = ["tc", "qdisc", "del", "dev", device, "root"]
    subprocess.run(remove, capture_output=True, check=False)
    try:
        rate = ("rate", f"{mbit_s}mbit", "burst", "32kb", "latency", "400ms")
        run(["tc", "qdisc", "add", "dev", device, "root", "tbf", *rate])
        yield
    finally:
        subprocess.run(remove, capture_output=True, check=False)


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
