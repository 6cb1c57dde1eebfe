"""`make bench-snapshot`: the product's snapshot readers against `etcdutl snapshot status` and `sha256sum`.

The variants take turns on the same file, each as a separate process that is measured from start to exit. They are
compared by CPU time, because wall-clock time depends on the machine's other load. *Figures* is `inspect` without the
Kubernetes contents: what `status` prints, plus the sha256 and the HashKV, which `status` does not check. *Figures
without sha256* skips the sha256, like `status`.

`sha256sum` does not use the CPU's SHA-256 instructions on every machine; `orchestrator` does.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.support.snapshots import ETCDUTL, make_snapshot
from tools.bench.cluster import KEYS, SNAPSHOTS, VALUE_BYTES
from tools.bench.machine import BYTECODE_ENVIRONMENT, describe_machine, load_average
from tools.bench.memory import SAMPLE_S, SMALL_VALUE_BYTES, anonymous_bytes

ROUNDS = int(os.environ.get("ROUNDS", "5"))
FILES = ((KEYS, VALUE_BYTES), (1_000_000, SMALL_VALUE_BYTES))

_FIGURES = """
import sys
from pathlib import Path
from orchestrator.adapters.stores import snapshot_file
from orchestrator.etcd.details import read_stats
from orchestrator.etcd.snapshot import FileDigest
if "unhashed" in sys.argv:
    snapshot_file.hash_file = lambda buffer, _: FileDigest("", len(buffer) - 32, True, True)
snapshot = snapshot_file.open_snapshot(Path(sys.argv[1]))
print(snapshot.facts, read_stats(snapshot.database, snapshot.keys))
"""


@dataclass(frozen=True, slots=True)
class ProcessUsage:
    """The resources of one process. ``anonymous_bytes`` is the peak in /proc/PID/status."""

    wall_s: float
    cpu_s: float
    anonymous_bytes: int


def snapshot_command(*arguments: str) -> Callable[[Path], list[str]]:
    return lambda path: [
        sys.executable,
        "-m",
        "orchestrator",
        "snapshot",
        arguments[0],
        str(path),
        *arguments[1:],
        "--quiet",
    ]


VARIANTS: dict[str, Callable[[Path], list[str]]] = {
    "etcdutl snapshot status": lambda path: [str(ETCDUTL), "snapshot", "status", str(path), "--write-out=json"],
    "sha256sum": lambda path: ["sha256sum", str(path)],
    "figures without sha256": lambda path: [sys.executable, "-c", _FIGURES, str(path), "unhashed"],
    "figures": lambda path: [sys.executable, "-c", _FIGURES, str(path)],
    "snapshot inspect": snapshot_command("inspect", "--json"),
    "snapshot verify": snapshot_command("verify", "--json"),
    "snapshot ls": snapshot_command("ls", "--json"),
    "snapshot get": snapshot_command("get", "configmaps/object-0000001", "-n", "namespace-1", "-o", "raw"),
}
STATUS, SHA256SUM = "etcdutl snapshot status", "sha256sum"
RATIOS = (
    ("figures without sha256", STATUS),
    ("figures", STATUS),
    ("snapshot inspect", STATUS),
    ("snapshot verify", SHA256SUM),
)


def measure_command(argv: list[str]) -> ProcessUsage:
    """Run a command and measure it. Raises CalledProcessError if it fails."""
    started, peaks = time.monotonic(), [0]
    process = subprocess.Popen(argv, stdout=subprocess.DEVNULL, env=BYTECODE_ENVIRONMENT)
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(SAMPLE_S):
            peaks.append(anonymous_bytes(process.pid))

    watcher = threading.Thread(target=watch)
    watcher.start()
    _, code, usage = os.wait4(process.pid, 0)
    wall_s = time.monotonic() - started
    process.returncode = os.waitstatus_to_exitcode(code)
    ended.set()
    watcher.join()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, argv)
    return ProcessUsage(wall_s, usage.ru_utime + usage.ru_stime, max(peaks))


def median(runs: list[ProcessUsage]) -> ProcessUsage:
    return ProcessUsage(
        statistics.median(run.wall_s for run in runs),
        statistics.median(run.cpu_s for run in runs),
        max(run.anonymous_bytes for run in runs),
    )


def measure_variants(path: Path) -> dict[str, ProcessUsage]:
    """Return the median of each variant. The file is read once beforehand to fill the page cache."""
    measure_command(VARIANTS[SHA256SUM](path))
    runs: dict[str, list[ProcessUsage]] = {name: [] for name in VARIANTS}
    for _ in range(ROUNDS):
        for name, make_argv in VARIANTS.items():
            runs[name].append(measure_command(make_argv(path)))
    return {name: median(samples) for name, samples in runs.items()}


def table(path: Path, keys: int, medians: dict[str, ProcessUsage]) -> str:
    """Return the table and the ratios for one file."""
    lines = [f"{path.stat().st_size / 1e6:,.0f} MB, {keys:,} keys:", ""]
    lines += ["| command | CPU | wall | memory, peak |", "| --- | --: | --: | --: |"]
    for name, usage in medians.items():
        lines.append(f"| {name} | {usage.cpu_s:.2f} s | {usage.wall_s:.2f} s | {usage.anonymous_bytes / 1e6:.0f} MB |")
    lines.append("")
    for name, baseline in RATIOS:
        lines.append(f"ratio {name} / {baseline}: {medians[name].cpu_s / medians[baseline].cpu_s:.2f}")
    return "\n".join(lines)


def main() -> int:
    load_before = load_average()
    for keys, value_bytes in FILES:
        path = make_snapshot(SNAPSHOTS, keys=keys, value_bytes=value_bytes)
        print(f"{table(path, keys, measure_variants(path))}\n", flush=True)
    print(f"{describe_machine(load_before)}\nmedians of {ROUNDS} rounds")
    return 0


if __name__ == "__main__":
    sys.exit(main())
