"""Sample each API server's /readyz and every control plane process, ten times a second.

`python -m harness.real.probe LOG NAME=ADDRESS:PORT:PID...` writes one JSON line per sample and per process change
until SIGTERM. PID is the container's init process as this machine sees it. ADDRESS:PORT is empty for a host without an
API server.

Each request opens a new connection, like a load balancer's health check. Processes are read from this machine's /proc,
where a container's processes are the descendants of its init process.
"""

import json
import signal
import ssl
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import IO, Any

from harness.real.outage import CONTROL_PLANE

PERIOD_S = 0.1
TIMEOUT_S = 2.0
PROGRAMS = (*CONTROL_PLANE, "kubelet")
_SETTLED_S = 20.0
"""Older processes are assumed to keep their name. Rereading all of them in each scan would load the machine."""
_PROC = Path("/proc")


class Log:
    """A thread-safe log of timestamped JSON lines."""

    def __init__(self, file: IO[str]) -> None:
        self._file, self._lock = file, threading.Lock()

    def write(self, **record: Any) -> None:
        line = json.dumps({"at": round(time.time(), 3), **record})
        with self._lock:
            self._file.write(f"{line}\n")
            self._file.flush()


def query_readyz(address: str) -> str:
    """Query /readyz, and return `ok`, the HTTP status, or the name of the exception."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the default context loads all CAs: half a core per master
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the address identifies the server
    connection = HTTPSConnection(address, timeout=TIMEOUT_S, context=context)
    try:
        connection.request("GET", "/readyz")
        status = connection.getresponse().status
    except (OSError, HTTPException) as error:
        return type(error).__name__
    finally:
        connection.close()
    return "ok" if status == 200 else str(status)


@dataclass(frozen=True, slots=True, order=True)
class ObservedProcess:
    """One process of the control plane."""

    host: str
    program: str
    pid: int
    start: str


@dataclass(slots=True)
class Processes:
    """Scans for control plane processes. ``roots`` maps the PID of each host's init process to the host."""

    roots: dict[int, str]
    programs: tuple[str, ...] = PROGRAMS
    _stats: dict[int, tuple[float, str, int, str]] = field(default_factory=dict)

    def look(self) -> set[ObservedProcess]:
        now = time.monotonic()
        pids = {int(path.name) for path in _PROC.iterdir() if path.name.isdigit()}
        for pid in self._stats.keys() - pids:
            del self._stats[pid]
        for pid in pids:
            since, name, _, _ = self._stats.get(pid, (now, "", 0, ""))
            if name in self.programs or now - since < _SETTLED_S:
                try:
                    self._stats[pid] = (since, *_stat(pid))
                except OSError:
                    self._stats.pop(pid, None)
        return {
            ObservedProcess(host, name, pid, start)
            for pid, (_, name, _, start) in self._stats.items()
            if name in self.programs and (host := self._host(pid))
        }

    def _host(self, pid: int) -> str:
        while pid in self._stats and pid not in self.roots:
            pid = self._stats[pid][2]
        return self.roots.get(pid, "")


def _stat(pid: int) -> tuple[str, int, str]:
    """Return the name, parent and start time of a process. Raises OSError if it has exited.

    Shells are reported as `sh`: the kernel names a shell after its script, and kubespray has a script named etcd.
    """
    name, _, rest = (_PROC / str(pid) / "stat").read_text().rpartition(")")
    fields = rest.split()
    if fields[0] in "ZX":
        raise ProcessLookupError(pid)
    name = name.partition("(")[2]
    if name in PROGRAMS and (_PROC / str(pid) / "exe").readlink().name.endswith("sh"):
        name = "sh"
    return name, int(fields[1]), fields[19]


def _ticks(stop: threading.Event) -> Iterator[None]:
    due = time.monotonic()
    while not stop.is_set():
        yield
        due = max(due + PERIOD_S, time.monotonic())
        stop.wait(due - time.monotonic())


def _watch_api(host: str, address: str, log: Log, stop: threading.Event) -> None:
    for _ in _ticks(stop):
        asked_s = time.time()
        log.write(host=host, readyz=query_readyz(address), asked=round(asked_s, 3))


def _watch_processes(roots: dict[int, str], log: Log, stop: threading.Event) -> None:
    """Log each process start and exit. Processes in the first scan are logged as already running.

    An exit is logged with the time when the process was last seen, because a scan can take seconds on a busy machine.
    """
    processes, known, appeared, seen_s = Processes(roots), set[ObservedProcess](), "found", time.time()
    for _ in _ticks(stop):
        scanned_s, current = time.time(), processes.look()
        for process in sorted(current - known):
            log.write(host=process.host, process=process.program, pid=process.pid, change=appeared)
        for process in sorted(known - current):
            log.write(host=process.host, process=process.program, pid=process.pid, change="ended", at=round(seen_s, 3))
        known, appeared, seen_s = current, "started", scanned_s


def main() -> None:
    path, *hosts = sys.argv[1:]
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    with Path(path).open("w") as file:
        log, roots, threads = Log(file), {}, []
        for argument in hosts:
            host, _, rest = argument.partition("=")
            address, _, pid = rest.rpartition(":")
            roots[int(pid)] = host
            if address:
                threads.append(threading.Thread(target=_watch_api, args=(host, address, log, stop)))
        threads.append(threading.Thread(target=_watch_processes, args=(roots, log, stop)))
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()


if __name__ == "__main__":
    main()
