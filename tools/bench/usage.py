"""Measure the time and the memory of a process."""

import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from tools.bench.machine import BYTECODE_ENVIRONMENT

SAMPLE_S = 0.01
_SHOWN_BYTES = 3000


@dataclass(frozen=True, slots=True)
class ProcessUsage:
    """The resources of one process. The sizes are peaks, and ``resident_bytes`` includes mapped files."""

    wall_s: float
    cpu_s: float
    anonymous_bytes: int
    resident_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Measurement:
    """One of our commands, and the other program that does the most similar job."""

    name: str
    usage: ProcessUsage
    peer: str = ""
    peer_usage: ProcessUsage | None = None


def measure_command(
    argv: list[str], environment: Mapping[str, str] = BYTECODE_ENVIRONMENT, cwd: Path | None = None
) -> ProcessUsage:
    """Run a command and measure it. Raises CalledProcessError, with the end of its output, if it fails."""
    with tempfile.TemporaryFile() as output:
        try:
            return _measure(argv, environment, cwd, output)
        except subprocess.CalledProcessError as error:
            output.seek(max(0, output.tell() - _SHOWN_BYTES))
            error.add_note(output.read().decode(errors="replace"))
            raise


def _measure(argv: list[str], environment: Mapping[str, str], cwd: Path | None, output: IO[bytes]) -> ProcessUsage:
    started = time.monotonic()
    anonymous = [0]
    resident = [0]  # `ru_maxrss` would begin with the size of this process
    process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, cwd=cwd)
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(SAMPLE_S):
            anonymous.append(anonymous_bytes(process.pid))
            resident.append(_status_bytes(process.pid, "VmHWM:"))

    watcher = threading.Thread(target=watch)
    watcher.start()
    _, code, usage = os.wait4(process.pid, 0)
    wall_s = time.monotonic() - started
    process.returncode = os.waitstatus_to_exitcode(code)
    ended.set()
    watcher.join()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, argv)
    return ProcessUsage(wall_s, usage.ru_utime + usage.ru_stime, max(anonymous), max(resident))


def anonymous_bytes(pid: int) -> int:
    return _status_bytes(pid, "RssAnon:")


def _status_bytes(pid: int, label: str) -> int:
    """Return a size from /proc/PID/status; 0 if the process has ended or not started."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return 0
    return next((int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith(label)), 0)
