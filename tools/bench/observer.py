"""Observe a restore from outside: when the first service stopped, and when the last member had the right data.

The observer queries systemd and the members' peer ports, and does not know which tool runs the restore. All times are
seconds on the monotonic clock, which the lab's hosts share with this machine.
"""

from __future__ import annotations

import http.client
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from tests.e2e.lab.commands import LabError
from tests.e2e.lab.hosts import MASTERS
from tools.bench.cluster import Cluster

POLL_S = 0.2


@dataclass(frozen=True, slots=True)
class ObservedTimes:
    """The times that the observer recorded.

    ``stopped_s``: the agent of the first master left the active state; ``quiet_s``: the last runtime was down;
    ``started_s``: the last agent was up again; ``restored_s``: the last member reported the snapshot's HashKV.
    """

    stopped_s: float
    quiet_s: float
    started_s: float
    restored_s: float

    @property
    def outage_s(self) -> float:
        return self.restored_s - self.stopped_s


@dataclass(slots=True)
class Observer:
    cluster: Cluster
    _finished: threading.Event = field(default_factory=threading.Event)
    _went_down: set[str] = field(default_factory=set)
    _restored_s: dict[str, float] = field(default_factory=dict)

    def observed_times(self) -> ObservedTimes:
        """Return the recorded times. Raises LabError unless every member went down and returned with the right data."""
        for master in MASTERS:
            if master.name not in self._restored_s:
                raise LabError(f"{master.name} was not seen going down and coming back restored")
        agents = [self._unit_times(master.name, "kublr.service") for master in MASTERS]
        runtimes = [self._unit_times(master.name, "docker.service") for master in MASTERS]
        return ObservedTimes(
            stopped_s=min(times["ActiveExitTimestampMonotonic"] for times in agents),
            quiet_s=max(times["InactiveEnterTimestampMonotonic"] for times in runtimes),
            started_s=max(times["ActiveEnterTimestampMonotonic"] for times in agents),
            restored_s=max(self._restored_s.values()),
        )

    def _unit_times(self, host: str, unit: str) -> dict[str, float]:
        lines = self.cluster.lab.exec(host, ["systemctl", "show", unit]).splitlines()
        times = (line.split("=", 1) for line in lines if line.split("=", 1)[0].endswith("TimestampMonotonic"))
        return {name: int(value) / 1e6 for name, value in times}

    def watch(self, host: str) -> None:
        """Poll one member until it has been down and is back with the right data."""
        while not self._finished.is_set() and host not in self._restored_s:
            try:
                reported_hash = self.cluster.lab.hashkv(host, self.cluster.revision).hash
            except (OSError, http.client.HTTPException):
                self._went_down.add(host)
            except LabError:
                pass  # the member responds, but does not have this revision
            else:
                if host in self._went_down and reported_hash == self.cluster.hash_kv:
                    self._restored_s[host] = time.monotonic()
            self._finished.wait(POLL_S)

    def stop(self) -> None:
        """Give the watchers a few more polls to see every member restored, then stop them."""
        deadline = time.monotonic() + 10 * POLL_S
        while len(self._restored_s) < len(MASTERS) and time.monotonic() < deadline:
            time.sleep(POLL_S)
        self._finished.set()


@contextmanager
def observing(cluster: Cluster) -> Iterator[Observer]:
    """Watch all masters for the duration of the block."""
    observer = Observer(cluster)
    threads = [threading.Thread(target=observer.watch, args=(master.name,)) for master in MASTERS]
    for thread in threads:
        thread.start()
    try:
        yield observer
    finally:
        observer.stop()
        for thread in threads:
            thread.join()
