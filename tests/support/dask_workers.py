"""A Dask scheduler and workers on loopback, over TLS. Each worker has its own copy of the fleet's directory."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.ports import free_ports
from tools.docs.markdown import ROOT, blocks, read

TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True)
class Scheduler:
    """A running scheduler. ``environment`` has Dask's settings; each worker process leads its own session."""

    address: str
    environment: dict[str, str]
    workers: tuple[subprocess.Popen[bytes], ...]

    def kill(self, number: int) -> None:
        """Kill all processes of a worker at once, as if its machine had failed."""
        os.killpg(self.workers[number].pid, signal.SIGKILL)


@contextmanager
def dask_workers(
    directory: Path, fleet: Path, zones: Sequence[str], environment: Mapping[str, str]
) -> Iterator[Scheduler]:
    """Run a scheduler and one single-threaded worker for each zone."""
    address = f"tls://127.0.0.1:{free_ports(1)[0]}"
    settings = {**environment, **make_certificates(directory), "PYTHONWARNINGS": "ignore"}
    settings |= {"DASK_CONFIG": str(directory / "config"), "DASK_TEMPORARY_DIRECTORY": str(directory / "scratch")}
    started = [_start(directory, settings, "scheduler", "--host", address)]
    try:
        for number, zone in enumerate(zones):
            copy = directory / f"worker-{number}"
            shutil.copytree(fleet, copy, copy_function=os.link)
            options = ("--host", "127.0.0.1", "--nthreads", "1", "--resources", f"{zone}=1")
            started.append(_start(copy, settings, "worker", address, *options))
        _wait_for(directory / "log", len(zones))
        yield Scheduler(address, settings, tuple(started[1:]))
    finally:
        for process in reversed(started):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def _start(directory: Path, settings: Mapping[str, str], *arguments: str) -> subprocess.Popen[bytes]:
    argv = [sys.executable, "-m", "dask", *arguments, "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
    argv += ["--preload", _documented_preload(arguments[0])]
    with (directory / "log").open("wb") as log:
        return subprocess.Popen(argv, cwd=directory, env=dict(settings), stdout=log, stderr=log, start_new_session=True)


def _documented_preload(role: str) -> str:
    commands = (block.text for block in blocks(read(ROOT / "docs/fleet.md")))
    (command,) = (text for text in commands if text.startswith(f"dask {role} "))
    (module,) = re.findall(r"--preload (\S+)", command)
    return module


def _wait_for(log: Path, workers: int) -> None:
    deadline_s = time.monotonic() + TIMEOUT_S
    while log.read_text().count("Register worker") < workers:
        assert time.monotonic() < deadline_s, log.read_text()
        time.sleep(0.1)


def make_certificates(directory: Path) -> dict[str, str]:
    """Make the certificates with the manual's commands, and return Dask's settings for them."""
    (commands,) = (block.text for block in blocks(read(ROOT / "docs/fleet.md")) if block.text.startswith("openssl"))
    subprocess.run(["sh", "-ec", commands], cwd=directory, check=True, timeout=TIMEOUT_S)
    tls = {"CA_FILE": str(directory / "ca.crt")}
    for role, name in {"CLIENT": "laptop", "SCHEDULER": "scheduler", "WORKER": "worker-1"}.items():
        tls |= {f"{role}__CERT": f"{directory / name}.crt", f"{role}__KEY": f"{directory / name}.key"}
    return {f"DASK_DISTRIBUTED__COMM__TLS__{name}": value for name, value in tls.items()}
