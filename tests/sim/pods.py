"""The pods of a simulated worker, its kubelet's view of them, and the invariants that protect them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.sim.history import OLD, RESTORED

BOUND = {
    OLD: {"worker-1": {"cache", "db-new", "web-new"}, "worker-2": {"ledger", "job-new"}},
    RESTORED: {"worker-1": {"cache", "web-old"}, "worker-2": {"ledger", "db-old"}},
}
"""The pods that each history binds to each worker. Since the snapshot, the database has moved."""
STATEFUL = {"db-old", "db-new", "ledger"}
STOP_S = 25.0


@dataclass(slots=True)
class SimPods:
    """As in the worst case, a running kubelet never notices that the data has changed.

    Attributes:
        wanted: The pods that kubelet keeps running, or None if it has not reached an API server since it started.
        was_unreachable: Whether a run may have gone on without this worker.
    """

    host: str
    running: set[str] = field(default_factory=set)
    wanted: set[str] | None = None
    kubelet_since_s: float | None = None
    was_unreachable: bool = False

    def bound(self, log: str) -> set[str]:
        return BOUND.get(log, {}).get(self.host, set())

    def tick(self, kubelet_since_s: float | None, served_log: str) -> Iterator[str]:
        """Do what kubelet does in a second, and yield the violations. ``served_log`` is empty while the API is down."""
        if kubelet_since_s != self.kubelet_since_s:
            self.kubelet_since_s = kubelet_since_s
            self.wanted = None
        newer = self.running - self.bound(served_log) if served_log else set()
        if newer & STATEFUL and not self.was_unreachable:
            yield f"{self.host}: a newer stateful pod runs beside an API server"
        if kubelet_since_s is not None and self.wanted is None and served_log:
            self.wanted = self.bound(served_log)
            yield from self.kill(newer)
        self.running |= self.wanted or set()

    def kill(self, pods: set[str]) -> Iterator[str]:
        if pods:
            yield f"{self.host}: a pod loses its grace period"
        self.running = self.running - pods
