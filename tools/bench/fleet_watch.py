"""Run a command and measure it together with all its children, including daemons.

    python -m tools.bench.fleet_watch OUTPUT COMMAND ARGUMENT...

Prints one line of JSON. Daemons that the command leaves behind (ssh's shared connections) are stopped and counted.
"""

from __future__ import annotations

import ctypes
import json
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.integration.ssh.sshd import children

SAMPLE_S = 0.2
_PR_SET_CHILD_SUBREAPER = 36


@dataclass(frozen=True, slots=True)
class ProcessTreeUsage:
    """The resources that a command used.

    ``wall_s`` runs until the command exits; ``cpu_s`` includes its daemons. ``peak_bytes`` is the peak memory of
    the process tree, with shared pages counted once (Pss).
    """

    exit_code: int
    wall_s: float
    cpu_s: float
    peak_bytes: int


def watch(output: Path, argv: list[str]) -> ProcessTreeUsage:
    """Run and measure a command, and write its output to a file. The calling process must have no other children."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1)  # daemons become our children, not init's
    finished, peaks = threading.Event(), [0]
    watcher = threading.Thread(target=_sample, args=(finished, peaks))
    watcher.start()
    started = time.monotonic()
    with output.open("wb") as file:
        exit_code = subprocess.call(argv, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
    wall_s = time.monotonic() - started
    finished.set()
    watcher.join()
    while remaining := children(os.getpid()):
        for pid in remaining:
            os.kill(pid, signal.SIGTERM)
            os.waitpid(pid, 0)
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ProcessTreeUsage(exit_code, wall_s, usage.ru_utime + usage.ru_stime, max(peaks))


def measure_command(output: Path, argv: list[str], environment: dict[str, str]) -> ProcessTreeUsage:
    """Run ``watch`` in a separate process. Raises CalledProcessError if the command fails."""
    watcher_argv = [sys.executable, "-m", "tools.bench.fleet_watch", str(output), *argv]
    result = subprocess.run(watcher_argv, env=os.environ | environment, stdout=subprocess.PIPE, check=True, text=True)
    used = ProcessTreeUsage(**json.loads(result.stdout))
    if used.exit_code:
        raise subprocess.CalledProcessError(used.exit_code, argv, output.read_text(errors="replace")[-2000:])
    return used


def _sample(finished: threading.Event, peaks: list[int]) -> None:
    """Sample memory rarely enough that sampling takes at most 5 % of one CPU."""
    pause_s = SAMPLE_S
    while not finished.wait(pause_s):
        started = time.thread_time()
        peaks.append(sum(_pss_bytes(pid) for pid in _descendants(os.getpid())))
        pause_s = max(SAMPLE_S, 20 * (time.thread_time() - started))


def _descendants(pid: int) -> list[int]:
    child_pids = children(pid)
    return [*child_pids, *(descendant for child in child_pids for descendant in _descendants(child))]


def _pss_bytes(pid: int) -> int:
    """Return the Pss of a process; 0 if it has just ended."""
    try:
        text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    except OSError:
        return 0
    return next((int(line.split()[1]) * 1024 for line in text.splitlines() if line.startswith("Pss:")), 0)


if __name__ == "__main__":
    print(json.dumps(asdict(watch(Path(sys.argv[1]), sys.argv[2:]))))
