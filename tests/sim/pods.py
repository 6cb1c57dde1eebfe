"""The pods of a simulated worker, its kubelet's view of them, and the invariants that protect them."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from tests.sim.history import OLD, RESTORED

BOUND = {
    OLD: {"worker-1": {"cache", "db-new", "web-new"}, "worker-2": {"ledger", "job-new"}},
    RESTORED: {"worker-1": {"cache", "web-old"}, "worker-2": {"ledger", "db-old"}},
}
"""The pods that each history binds to each worker. Since the snapshot, the database has moved."""
STATEFUL = {"db-old", "db-new", "ledger", "ledger-2"}
TWINS = (("db-old", "db-new"), ("ledger", "ledger-2"))
STOP_S = 25.0
RELIST_S = 50
UNMOUNT_S = 3


@dataclass(slots=True)
class PodRecords:
    """Where the data binds each pod.

    Attributes:
        parked: The pods that have no Node in the restored data.
        was_ledger_replaced: Whether `ledger` has moved to worker-1 after the plan.
        refuses_bindings: Whether a webhook does.
        parked_before: The pods that an earlier restore has left parked in the old data.
        binding_s: How long hanging webhooks delay a release.
    """

    parked: set[str] = field(default_factory=set)
    was_ledger_replaced: bool = False
    refuses_bindings: bool = False
    parked_before: set[str] = field(default_factory=set)
    binding_s: int = 0

    def bound(self, log: str, host: str) -> set[str]:
        pods = BOUND.get(log, {}).get(host, set())
        if log == RESTORED:
            return pods - self.parked
        if log == OLD and self.was_ledger_replaced:
            return pods | {"ledger-2"} if host == "worker-1" else pods - {"ledger"}
        return pods


@dataclass(slots=True)
class SimPods:
    """As in the worst case, a running kubelet notices that the data has changed only after a revision bump.

    Attributes:
        mounted: The pods that kubelet has set up, and not cleaned up yet.
        wanted: The pods that kubelet keeps running, or None if it has not reached an API server since it started.
        watched_log: The data that kubelet has last listed.
        was_unreachable: Whether a run may have gone on without this worker.
    """

    host: str
    running: set[str] = field(default_factory=set)
    mounted: set[str] = field(default_factory=set)
    wanted: set[str] | None = None
    watched_log: str = ""
    kubelet_since_s: float | None = None
    was_unreachable: bool = False
    _blind_s: int = 0
    _unwanted_s: dict[str, int] = field(default_factory=dict)

    def tick(
        self, kubelet_since_s: float | None, served_log: str, records: PodRecords, *, is_bumped: bool
    ) -> Iterator[str]:
        """Do what kubelet does in a second, and yield the violations. ``served_log`` is empty while the API is down."""
        if kubelet_since_s != self.kubelet_since_s:
            self.kubelet_since_s = kubelet_since_s
            self.wanted = None
        bound = records.bound(served_log, self.host)
        must_be_stopped = served_log and not is_bumped and not self.was_unreachable
        if must_be_stopped and (self.running - bound) & STATEFUL:
            yield f"{self.host}: a newer stateful pod runs beside an API server"
        if kubelet_since_s is not None and served_log:
            if self.wanted is None:
                self.watched_log = served_log
                yield from self.kill(self.running - bound)
            elif is_bumped:
                self._list_again_in_time(served_log)
            if self.watched_log == served_log:
                self.wanted = bound
        if self.wanted is not None:
            self._end_unwanted(self.wanted)
            self.running |= self.wanted
            self.mounted |= self.wanted

    def _list_again_in_time(self, served_log: str) -> None:
        self._blind_s = 0 if self.watched_log == served_log else self._blind_s + 1
        if self._blind_s > RELIST_S:
            self.watched_log = served_log

    def _end_unwanted(self, wanted: set[str]) -> None:
        self._unwanted_s = {pod: self._unwanted_s.get(pod, 0) + 1 for pod in self.mounted - wanted}
        for pod, seconds in self._unwanted_s.items():
            if seconds > STOP_S:
                self.running = self.running - {pod}
            stop_s = STOP_S if pod in self.running or seconds > STOP_S else 0
            if seconds > stop_s + UNMOUNT_S:
                self.mounted = self.mounted - {pod}

    def kill(self, pods: set[str]) -> Iterator[str]:
        if pods:
            yield f"{self.host}: a pod loses its grace period"
        self.running = self.running - pods


def running_twice(workers: Iterable[SimPods]) -> Iterator[str]:
    """Yield a violation for each pod that runs beside its twin. A run cannot stop pods on unreachable workers."""
    running = {pod for worker in workers if not worker.was_unreachable for pod in worker.running}
    for older, newer in TWINS:
        if older in running and newer in running:
            yield f"{older} runs beside {newer}"
