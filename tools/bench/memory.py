"""`make bench-memory`: the laptop's anonymous memory while it reads a snapshot and copies it to three hosts.

The hosts are three real sshd processes on loopback. All snapshots have the same number of keys. The largest needs
10 GB of disk space while it is generated, and 12 GB while it is pushed.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.integration.ssh.sshd import Sshd, login_name
from tests.support.snapshots import make_snapshot
from tools.bench.cluster import KEYS, SNAPSHOTS, VALUE_BYTES
from tools.bench.machine import describe_machine, load_average

HOSTS = ("master-1", "master-2", "master-3")
SMALL_VALUE_BYTES, LARGE_VALUE_BYTES = 130, 39_000  # 20 MB, 4 GB
SAMPLE_S = 0.01

_INVENTORY = {
    "format": 1,
    "cluster": "bench",
    "distribution": "kublr",
    "policies": {"volumes": "none"},
    "defaults": {"user": login_name(), "config": "none"},
}


@dataclass(frozen=True, slots=True)
class Peak:
    """The peak of anonymous memory of the laptop's process, from its own /proc/PID/status."""

    snapshot_bytes: int
    anonymous_bytes: int
    took_s: float


def measure(inventory: Path, snapshot: Path) -> Peak:
    """Read and copy one snapshot in a child process, and measure it. Raises CalledProcessError if the child fails."""
    started = time.monotonic()
    argv = [sys.executable, "-m", "tools.bench.laptop", str(inventory), str(snapshot)]
    peak = 0
    with subprocess.Popen(argv) as process:
        while process.poll() is None:
            peak = max(peak, anonymous_bytes(process.pid))
            time.sleep(SAMPLE_S)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, argv)
    return Peak(snapshot.stat().st_size, peak, time.monotonic() - started)


def anonymous_bytes(pid: int) -> int:
    """Return RssAnon of a process (proc(5), /proc/pid/status); 0 if it has ended or not started."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return 0
    return next((int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith("RssAnon:")), 0)


@contextmanager
def three_hosts() -> Iterator[Path]:
    """Yield the inventory of three hosts on loopback; their files are removed after the block."""
    with tempfile.TemporaryDirectory(prefix="orchestrator-bench-") as name, ExitStack() as servers:
        directory = Path(name)
        directory.chmod(0o755)  # the login user must be able to read the keys
        hosts = {}
        for host in HOSTS:
            server = Sshd.make(directory / host)
            servers.callback(server.stop)
            hosts[host] = {
                "address": "127.0.0.1",
                "port": server.port,
                "key": str(server.key),
                "known_hosts": [str(server.known_hosts)],
                "paths": {"state": str(directory / host / "state")},
            }
        inventory = directory / "inventory.yml"
        inventory.write_text(yaml.safe_dump(_INVENTORY | {"masters": {"hosts": hosts}}))
        yield inventory


def spread(peaks: list[Peak]) -> float:
    """Return the largest peak divided by the smallest."""
    sizes = [peak.anonymous_bytes for peak in peaks]
    return max(sizes) / min(sizes)


def main() -> int:
    print("| snapshot | keys | anonymous memory, peak | took |\n| --: | --: | --: | --: |", flush=True)
    peaks, load_before = [], load_average()
    for value_bytes in (SMALL_VALUE_BYTES, VALUE_BYTES, LARGE_VALUE_BYTES):
        snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=value_bytes)
        with three_hosts() as inventory:
            peak = measure(inventory, snapshot)
        peaks.append(peak)
        megabytes = f"{peak.snapshot_bytes / 1e6:,.0f} MB | {KEYS:,} | {peak.anonymous_bytes / 1e6:.1f} MB"
        print(f"| {megabytes} | {peak.took_s:.0f} s |", flush=True)
    print(f"\nratio memory-largest-vs-smallest: {spread(peaks):.2f}\n\n{describe_machine(load_before)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
