"""A scheduler of Dask and workers on loopback, over TLS. Each worker has its own copy of the fleet's folder."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.ports import free_ports
from tools.demo.certificates import Authority

WITHIN_S = 60.0


@dataclass(frozen=True, slots=True)
class Scheduler:
    """``environment`` has the settings of Dask for all its programs; ``workers`` are sessions."""

    address: str
    environment: dict[str, str]
    workers: tuple[subprocess.Popen[bytes], ...]

    def kill(self, number: int) -> None:
        """End everything of a worker at once, as if its machine were gone."""
        os.killpg(self.workers[number].pid, signal.SIGKILL)


@contextmanager
def dask_workers(
    folder: Path, fleet: Path, zones: Sequence[str], environment: Mapping[str, str]
) -> Iterator[Scheduler]:
    """A worker for each zone, which has one processor and reaches that zone."""
    address = f"tls://127.0.0.1:{free_ports(1)[0]}"
    settings = {**environment, **_certificates(folder), "PYTHONWARNINGS": "ignore"}
    settings |= {"DASK_CONFIG": str(folder / "config"), "DASK_TEMPORARY_DIRECTORY": str(folder / "scratch")}
    started = [_start(folder, settings, "scheduler", "--host", address)]
    try:
        for number, zone in enumerate(zones):
            copy = folder / f"worker-{number}"
            shutil.copytree(fleet, copy, copy_function=os.link)
            started.append(_start(copy, settings, "worker", address, "--nthreads", "1", "--resources", f"{zone}=1"))
        _wait_for(folder / "log", len(zones))
        yield Scheduler(address, settings, tuple(started[1:]))
    finally:
        for process in reversed(started):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def _start(folder: Path, settings: Mapping[str, str], *words: str) -> subprocess.Popen[bytes]:
    argv = [sys.executable, "-m", "dask", *words, "--no-dashboard"]
    with (folder / "log").open("wb") as log:
        return subprocess.Popen(argv, cwd=folder, env=dict(settings), stdout=log, stderr=log, start_new_session=True)


def _wait_for(log: Path, workers: int) -> None:
    until_s = time.monotonic() + WITHIN_S
    while log.read_text().count("Register worker") < workers:
        assert time.monotonic() < until_s, log.read_text()
        time.sleep(0.1)


def _certificates(folder: Path) -> dict[str, str]:
    authority, stem = Authority.new("authority"), folder / "dask"
    (folder / "authority.crt").write_bytes(authority.pem)
    authority.issue(stem, ["127.0.0.1"])
    found = {"CA_FILE": str(folder / "authority.crt")}
    for role in ("CLIENT", "SCHEDULER", "WORKER"):
        found |= {f"{role}__CERT": f"{stem}.crt", f"{role}__KEY": f"{stem}.key"}
    return {f"DASK_DISTRIBUTED__COMM__TLS__{name}": value for name, value in found.items()}
