"""The laptop's link in `make bench-transfer`: the lab's bridge, through which this machine reaches the hosts.

Traffic between hosts also crosses the bridge, but from port to port, so it is neither shaped nor counted.
"""

from __future__ import annotations

import socket
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.lab.commands import LabError, run
from tests.e2e.lab.lab import Lab

_PORT = 9999
_CHUNK = bytes(1 << 18)
_SINK = """import socket
with socket.create_server(("", {port})) as server:
    print("ready", flush=True)
    with server.accept()[0] as stream:
        room = bytearray(1 << 20)
        while stream.recv_into(room):
            pass
"""


@dataclass(frozen=True, slots=True)
class Link:
    """A speed of the laptop's link, in bits per second of whole frames; 0 if unshaped.

    ``burst`` is the size of the token bucket. A fast link needs a larger one, because it sends more per kernel tick.
    """

    name: str
    title: str
    bits_s: float = 0.0
    burst: str = ""

    def min_duration_s(self, size_bytes: int) -> float:
        """Return the minimum time to send ``size_bytes``, or 0 if the link is unshaped."""
        return size_bytes * 8 / self.bits_s if self.bits_s else 0.0


SLOW = Link("50mbit", "50 Mbit/s", 50e6, "32kb")
FAST = Link("1gbit", "1 Gbit/s", 1e9, "512kb")
UNSHAPED = Link("unshaped", "unshaped")
LINKS = (SLOW, FAST, UNSHAPED)


def bridge(lab: Lab) -> str:
    return f"br-{lab.name}"


@contextmanager
def shaped(lab: Lab, link: Link) -> Iterator[None]:
    """Limit the bridge to the speed of ``link`` for the duration of the block."""
    device = bridge(lab)
    remove_shaping(lab)
    try:
        if link.bits_s:
            rate = ("rate", f"{link.bits_s:.0f}bit", "burst", link.burst, "latency", "400ms")
            run(["tc", "qdisc", "add", "dev", device, "root", "tbf", *rate])
        yield
    finally:
        remove_shaping(lab)


def remove_shaping(lab: Lab) -> None:
    """Remove any traffic shaping from the bridge."""
    subprocess.run(["tc", "qdisc", "del", "dev", bridge(lab), "root"], capture_output=True, check=False)


def sent_bytes(lab: Lab) -> int:
    """Return what this machine has sent to the hosts so far; in large segments, the headers count once."""
    return int(Path(f"/sys/class/net/{bridge(lab)}/statistics/tx_bytes").read_text())


def measure_throughput(lab: Lab, host: str, seconds: float) -> float:
    """Measure the throughput of a plain TCP stream to a host with the bridge's counter. The host needs Python."""
    sink = ["docker", "exec", "-i", lab.container(host), "python3", "-c", _SINK.format(port=_PORT)]
    with subprocess.Popen(sink, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        process.stdout.readline()
        with socket.create_connection((lab.addresses[host], _PORT), timeout=10) as stream:
            stream.sendall(_CHUNK)
            before, started = sent_bytes(lab), time.monotonic()
            while time.monotonic() - started < seconds:
                stream.sendall(_CHUNK)
            return (sent_bytes(lab) - before) * 8 / (time.monotonic() - started)


class ConnectionCutter:
    """Breaks this machine's SSH connections to the hosts, once, after that many bytes have passed the link."""

    def __init__(self, lab: Lab, hosts: Sequence[str], after_bytes: int) -> None:
        self._lab = lab
        self._hosts = tuple(hosts)
        self._threshold_bytes = sent_bytes(lab) + after_bytes
        self._finished = threading.Event()
        self._thread = threading.Thread(target=self._watch)
        self.broken = 0

    def __enter__(self) -> ConnectionCutter:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._finished.set()
        self._thread.join()

    def _watch(self) -> None:
        while not self._finished.wait(0.02):
            if sent_bytes(self._lab) >= self._threshold_bytes:
                self.broken = sum(self._break(host) for host in self._hosts)
                return

    def _break(self, host: str) -> int:
        """Reset the connections to a host, as the kernel does when an interface loses its address, and count them."""
        argv = ["ss", "-HKtn", "dst", self._lab.addresses[host], "dport", "=", ":22"]
        return len(run(argv).splitlines())


def require_broken(cut: ConnectionCutter) -> None:
    """Raise LabError if there was nothing to cut: the kernel may lack the feature, or the transfer ended too early."""
    if not cut.broken:
        raise LabError("the transfer was not cut: `ss -K` has found no connection, or cannot break one")
