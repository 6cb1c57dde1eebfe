"""The simulated cluster: its hosts, its etcd, and the API servers that write to it."""

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from orchestrator.core.inventory.inventory import Inventory
from tests.sim.byzantine_responses import ByzantineHost
from tests.sim.clock import EPOCH
from tests.sim.history import MemberHistory
from tests.sim.host import SimHost
from tests.sim.invariants import InvariantChecker
from tests.sim.pods import PodRecords, running_twice
from tests.sim.units import KUBELET

LEASE_S, EVENT_S, COMPACT_S = 10, 5, 300


@dataclass(slots=True)
class World:
    """All hosts by name, and the interactions between them.

    ``checker`` checks the invariants. ``sizes`` maps a cluster id to its member count, where that differs from the
    number of masters. ``byzantine`` is the host that gives false responses, if any. The operator's next command
    continues without the masters in ``late``.
    """

    inventory: Inventory
    hosts: dict[str, SimHost]
    checker: InvariantChecker
    laptops: int = 0
    pause_s: float = 300.0
    during_pause: Callable[[World], None] | None = None
    lost: set[str] = field(default_factory=set)
    gone_workers: set[str] = field(default_factory=set)
    cut_off_workers: set[str] = field(default_factory=set)  # their endpoint leads to no API server
    sizes: dict[str, int] = field(default_factory=dict)
    byzantine: ByzantineHost | None = None
    late: frozenset[str] = frozenset()
    resumes_with_workers: bool = False  # as `restart-workers` does, which logs in to them first
    pod_records: PodRecords = field(default_factory=PodRecords)
    _masters: list[SimHost] = field(init=False)
    _returned: list[SimHost] = field(default_factory=list)
    _restarting: dict[str, str] = field(default_factory=dict)  # the run that took each worker out of service
    _api_since_s: int | None = None
    _compacts_to: int = -1

    def __post_init__(self) -> None:
        self._masters = [host for host in self.hosts.values() if host.is_master]

    @property
    def masters(self) -> list[SimHost]:
        """Return the masters that are not permanently lost."""
        return self._masters

    def lose(self, name: str) -> None:
        """Lose a machine and its disk permanently."""
        self.lost.add(name)
        self._masters = [host for host in self._masters if host.name != name]
        self.hosts[name].destroy()
        self.checker.watch(self.masters)

    def bring_back(self, name: str) -> None:
        """Start a lost machine on its old disk, although the operator has promised that this never happens."""
        self._returned.append(self.hosts[name])
        self.hosts[name].reboot(asyncio.get_running_loop().time())

    @property
    def workers(self) -> list[SimHost]:
        return [host for host in self.hosts.values() if not host.is_master]

    def on_worker_restart(self, worker: SimHost, run: str) -> None:
        """Check that a run has no more workers out of service than the policy allows.

        A worker is out of service from its restart until it renews its lease.
        """
        if self.checker.is_byzantine(worker.name):
            return
        self._restarting[worker.name] = run
        count = list(self._restarting.values()).count(run)
        policy = self.inventory.policies.workers
        if count > policy.batch_size(len(self.workers)) + policy.max_failures:
            self.checker.report_violation(f"{count} workers restart at once")

    def reaches_api(self, host: SimHost) -> bool:
        return host.name not in self.cut_off_workers and any(map(self.api_ready, self.masters))

    # --- etcd -------------------------------------------------------------------------------------------

    def quorum(self) -> list[SimHost]:
        """Return the running members that form a quorum under one cluster id, or an empty list."""
        running: dict[str, list[SimHost]] = {}
        for host in (*self.masters, *self._returned):
            if host.is_up and (etcd := host.etcd):
                running.setdefault(etcd.cluster_id, []).append(host)
        master_count = len(self.masters) + len(self.lost)
        serving = [
            members
            for cluster_id, members in running.items()
            if 2 * len(members) > self.sizes.get(cluster_id, master_count)
        ]
        if len(serving) > 1:
            self.checker.report_violation("two clusters serve at once")
        if any(
            len({host.log for host in members if not self.checker.is_byzantine(host.name)}) > 1 for members in serving
        ):
            self.checker.report_violation("members with different histories form one cluster")
        return next(iter(serving), [])

    def has_quorum(self, host: SimHost) -> bool:
        return host in self.quorum()

    def api_ready(self, host: SimHost) -> bool:
        return host.pods_run and self.has_quorum(host)

    def _replicate(self, members: list[SimHost]) -> None:
        """Copy the longest log to the other members, even if its member is stale."""
        histories = [host.etcd for host in members if host.etcd]
        newest = max(histories, key=lambda history: history.revision)
        if any(history.writes is not newest.writes for history in histories):
            self._apply(members, newest)

    def _apply(self, members: list[SimHost], newest: MemberHistory) -> None:
        """Give all members the same data. Each one keeps its own raft log."""
        for host in members:
            assert host.etcd
            host.set_etcd(newest.with_log(host.etcd.log))

    def _write(self, members: list[SimHost], texts: Iterable[str]) -> None:
        history = members[0].etcd
        assert history
        self._apply(members, history.write(*texts))

    def _compact(self, members: list[SimHost]) -> None:
        """Compact as the API server does every five minutes: to the revision that was newest five minutes ago."""
        history = members[0].etcd
        assert history
        self._apply(members, history.compact(self._compacts_to))
        self._compacts_to = history.revision

    # --- time -------------------------------------------------------------------------------------------

    def tick(self, now_s: float) -> None:
        """Let one second pass on all hosts."""
        for host in self.hosts.values():
            host.tick(now_s)
        members = self.quorum()
        if members:
            self._replicate(members)
            self._serve(members, int(now_s))
        else:
            self._api_since_s, self._compacts_to = None, -1
        self._run_pods()
        self.checker.check()

    @property
    def serving_master(self) -> SimHost | None:
        """Return a master whose API server responds."""
        return next((host for host in self.quorum() if host.api and host.api.port_is_open), None)

    def _run_pods(self) -> None:
        workers = [host for host in self.workers if host.vendor.has_pods]
        if not workers:
            return
        master = self.serving_master
        log = master.log if master else ""
        is_bumped = bool(master and master.etcd and master.etcd.bumped)
        violations: list[str] = []
        for host in workers:
            host.pods.was_unreachable |= not host.is_reachable
            violations += host.pods.tick(host.units.since.get(KUBELET), log, self.pod_records, is_bumped=is_bumped)
        violations += running_twice(host.pods for host in workers)
        for violation in violations:
            self.checker.report_violation(violation)

    def _serve(self, members: list[SimHost], second: int) -> None:
        """Write and compact as the API servers do."""
        self._api_since_s = second if self._api_since_s is None else self._api_since_s
        if second % EVENT_S == 0:
            renewed_at = int(EPOCH.timestamp() + second)
            alive = [host for host in self.workers if second % LEASE_S == 0 and host.units.is_active(KUBELET)]
            self._write(members, [f"events/{second} x", *(f"leases/{host.name} {renewed_at}" for host in alive)])
            for host in alive:
                self._restarting.pop(host.name, None)
        if second > self._api_since_s and (second - self._api_since_s) % COMPACT_S == 0:
            self._compact(members)

    def start_ticking(self) -> None:
        """Start ticking once per second, for as long as the event loop runs."""
        loop = asyncio.get_running_loop()

        def tick_and_reschedule() -> None:
            self.tick(loop.time())
            loop.call_later(1, tick_and_reschedule)

        loop.call_later(1, tick_and_reschedule)
