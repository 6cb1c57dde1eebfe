"""Copy one file to all masters, retrying until each master has the file or has failed for good.

The file travels along chains: a sender streams it to the first host, which forwards it to the second, and so on. Each
(sender, receiver) pair is called a link. `core.transfer.chains` decides which chains to start, and a `FileDistributor`
runs them.

If a host's stream breaks, the host is queried for the number of verified bytes that it has, and joins a new chain. That
chain starts at a master that has the whole file by then, or else at the laptop.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace

from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.model.plan import Push
from orchestrator.core.transfer.chains import LAPTOP, Chain, TransferState, find_slow_host, next_chains
from orchestrator.core.transfer.relay import Relay
from orchestrator.ports import FileDistributor, Progress, PushSource, TransferJob

MAX_TRIES = 8
"""How many chains a host may join before its transfer fails."""
BATCH_DELAY_S = 0.05
"""How long to delay new chains, so that hosts that become ready for the file at about the same time share a chain."""
QUERY_WAIT_S = 10.0
"""How long new chains wait for a host that has not yet reported how much of the file it has.

The report can take a while, because the host must hash the part that it has received.
"""
WATCH_INTERVAL_S = 1.0
"""The interval at which a running chain is checked for slow or stalled hosts."""
STALL_TIMEOUT_S = 60.0
"""A chain is cancelled after this long without progress, because its sender has probably hung."""
_NO_INTACT_DATA = "no intact data arrived"


@dataclass(slots=True)
class WaitingHost:
    """A host that is waiting to receive the file.

    Attributes:
        received_bytes: How much of the file the host already has.
        progress: Called with the host's byte count as data arrives.
        outcome: Resolves to the host's outcome, or to None if its stream broke and it must join another chain.
        sender: The master that sends to this host, or ``LAPTOP``. It is set when the host's chain starts.
    """

    received_bytes: int
    progress: Progress
    outcome: asyncio.Future[ActionOutcome | None]
    sender: str = LAPTOP


@dataclass(slots=True)
class TransferManager:
    """All transfers of one attempt: one for each distinct file.

    Attributes:
        relay: The order of the masters, and the links that can be used between them.
        attempt: The attempt's id, which hosts use to lock out older attempts. Retrying a transfer does not change it.
        note: Reports a problem to the operator.
    """

    relay: Relay
    distributor: FileDistributor
    attempt: str
    note: Callable[[str], None]
    is_urgent: bool = False
    _transfers: dict[str, Transfer] = field(default_factory=dict)
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def copy_to(
        self,
        host: str,
        push: Push,
        open_source: Callable[[], Awaitable[PushSource]],
        progress: Callable[[int, int], None],
    ) -> ActionOutcome:
        """Copy a file to one host, sharing the transfer with other hosts that need the same file.

        ``progress`` is called with the bytes received so far and the total size.
        """
        async with self._lock:
            source = await open_source()
            sha256 = push.sha256 or await source.sha256(source.size_bytes)
            if sha256 not in self._transfers:
                job = TransferJob(source, sha256, self.attempt, {}, self.is_urgent)
                self._transfers[sha256] = Transfer(self.relay, self.distributor, job, self.note)
        transfer = self._transfers[sha256]
        if push.source_host and self.distributor.is_connected(push.source_host):
            transfer.add_sender(push.source_host, push.source_path)
        return await transfer.copy_to(host, push.path, lambda done_bytes: progress(done_bytes, source.size_bytes))

    async def close(self) -> None:
        for transfer in self._transfers.values():
            await transfer.close()


@dataclass(slots=True)
class Transfer:
    """The transfer of one file to several hosts.

    Attributes:
        relay: The order of the masters, and the links that can be used between them.
        job: The file's source, its sha256, and its path on each host.
        note: Reports a problem to the operator.
        waiting: The hosts that are waiting for a chain, by name.
        receiving: The hosts that are in a running chain.
        complete: The hosts that have the whole file and can send it.
        slow: The hosts that have delayed a chain. They are placed last in new chains.
        failed_links: The (sender, receiver) pairs that must not be used again.
    """

    relay: Relay
    distributor: FileDistributor
    job: TransferJob
    note: Callable[[str], None]
    waiting: dict[str, WaitingHost] = field(default_factory=dict)
    receiving: set[str] = field(default_factory=set)
    complete: list[str] = field(default_factory=list)
    slow: set[str] = field(default_factory=set)
    failed_links: set[tuple[str, str]] = field(default_factory=set)
    _pending_queries: int = 0
    _timer: asyncio.TimerHandle | None = None
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)

    def add_sender(self, host: str, path: str) -> None:
        """Register a host as a sender, because it has the whole file at ``path``. Receivers verify the sha256."""
        if host not in self.complete:
            self.job = replace(self.job, paths={**self.job.paths, host: path})
            self.complete.append(host)

    async def copy_to(self, host: str, path: str, progress: Progress) -> ActionOutcome:
        """Copy the file to one host, with retries, and return the outcome.

        Each try queries how much of the file the host already has, and then waits for a chain to deliver the rest.
        """
        if host not in self.complete:
            self.job = replace(self.job, paths={**self.job.paths, host: path})
        previous: WaitingHost | None = None
        # If a master with the whole file delivers nothing, it is added to this list. Any other try clears the list.
        failed_senders: list[str] = []
        for _ in range(MAX_TRIES):
            received = await self._query_received_bytes(host)
            if isinstance(received, int):
                if previous and previous.sender in self.complete and received <= previous.received_bytes:
                    failed_senders.append(previous.sender)
                else:
                    failed_senders.clear()
                # The laptop controls each chain over SSH, so a break in the laptop's connection also fails a try
                # between two masters. Blame the sender only after a second failure.
                if len(failed_senders) > 1:
                    self.disable_link(failed_senders[-1], host, _NO_INTACT_DATA)
                    self.failed_links |= {link for link in self.relay.pairs if link[0] == failed_senders[-1]}
                previous = self._enqueue(host, received, progress)
                outcome = await previous.outcome
                if outcome is None:
                    continue
            else:
                outcome = received
            if outcome.result is ActionResult.DONE:
                self.add_sender(host, path)
                for sender in failed_senders:
                    # This sender delivered nothing, but another sender succeeded, so the link was at fault. But a slow
                    # host's chain was cut short, perhaps while its PAM still opened the sender's session.
                    if previous and sender != previous.sender and host not in self.slow:
                        self.disable_link(sender, host, _NO_INTACT_DATA)
            self._schedule_chains()
            return outcome
        sender = previous.sender if previous and previous.sender else "this laptop"
        return ActionOutcome(
            ActionResult.LOST, detail=f"{path} did not arrive intact from {sender} in {MAX_TRIES} tries"
        )

    def _enqueue(self, host: str, received_bytes: int, progress: Progress) -> WaitingHost:
        """Queue a host for the next chain. The host stops being a sender, because its copy is incomplete."""
        if host in self.complete:
            self.complete.remove(host)
        waiting = self.waiting[host] = WaitingHost(received_bytes, progress, asyncio.get_running_loop().create_future())
        self._schedule_chains()
        return waiting

    def disable_link(self, sender: str, receiver: str, reason: str) -> None:
        """Exclude a link from future chains, and report that to the operator once."""
        if (sender, receiver) not in self.failed_links:
            self.failed_links.add((sender, receiver))
            self.note(f"{sender or 'this laptop'} cannot send the file to {receiver}: {reason}")

    async def close(self) -> None:
        """Cancel all running chains, which also stops their processes on the hosts."""
        if self._timer:
            self._timer.cancel()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _query_received_bytes(self, host: str) -> int | ActionOutcome:
        self._pending_queries += 1
        try:
            return await self.distributor.received_bytes(host, self.job)
        finally:
            self._pending_queries -= 1

    def _schedule_chains(self) -> None:
        """Restart the timer that starts new chains for the waiting hosts."""
        if self._timer:
            self._timer.cancel()
        delay_s = QUERY_WAIT_S if self._pending_queries else BATCH_DELAY_S
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._start_chains)

    def _start_chains(self) -> None:
        state = TransferState(
            size_bytes=self.job.source.size_bytes,
            received_bytes={
                host: self.waiting[host].received_bytes for host in sorted(self.waiting, key=self._plan_position)
            },
            receiving=frozenset(self.receiving),
            complete=tuple(self.complete),
            links=self.relay.pairs - self.failed_links,
            slow=frozenset(self.slow),
        )
        for chain in next_chains(state):
            self.receiving |= set(chain.hosts)
            for sender, receiver in chain.links:
                self.waiting[receiver].sender = sender
                self.waiting[receiver].received_bytes = chain.offset
            run = ChainRun(self, chain, {host: self.waiting.pop(host) for host in chain.hosts})
            task = asyncio.create_task(run.run())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def _plan_position(self, host: str) -> int:
        """Return the host's position in the plan's relay order. Unknown hosts come last."""
        return self.relay.order.index(host) if host in self.relay.order else len(self.relay.order)

    def chain_ended(self, chain: Chain) -> None:
        """Record that a chain has finished, and schedule new chains, in which its hosts can be senders."""
        self.receiving -= set(chain.hosts)
        self._schedule_chains()


@dataclass(slots=True)
class ChainRun:
    """One running chain. It implements ``ports.TransferObserver`` to receive the chain's progress.

    Attributes:
        waiting: The chain's receivers, by host name.
    """

    transfer: Transfer
    chain: Chain
    waiting: dict[str, WaitingHost]
    _started_at_s: float = 0.0
    _last_progress_s: float = 0.0
    _received_bytes: dict[str, int] = field(default_factory=dict)
    _finished_at_s: dict[str, float] = field(default_factory=dict)

    def on_progress(self, host: str, done_bytes: int) -> None:
        if done_bytes > self._received_bytes.get(host, -1):
            self._received_bytes[host] = done_bytes
            self._last_progress_s = asyncio.get_running_loop().time()
        self.waiting[host].progress(done_bytes)

    def on_finished(self, host: str, outcome: ActionOutcome) -> None:
        """Pass a host's final outcome to the task that is waiting for it."""
        if outcome.result is ActionResult.DONE:
            self._finished_at_s[host] = asyncio.get_running_loop().time()
        if not self.waiting[host].outcome.done():
            self.waiting[host].outcome.set_result(outcome)

    def on_link_failed(self, sender: str, receiver: str, reason: str) -> None:
        self.transfer.disable_link(sender, receiver, reason)

    async def run(self) -> None:
        """Run the chain until it finishes, stalls or is held up by a slow host."""
        self._started_at_s = self._last_progress_s = asyncio.get_running_loop().time()
        distribution = asyncio.create_task(self.transfer.distributor.distribute(self.chain, self.transfer.job, self))
        watchdog = asyncio.create_task(self._watch())
        try:
            await asyncio.wait((distribution, watchdog), return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in (distribution, watchdog):
                task.cancel()
            results = await asyncio.gather(distribution, watchdog, return_exceptions=True)
            self._release_hosts(next((result for result in results if isinstance(result, Exception)), None))

    async def _watch(self) -> None:
        """Return when one host delays the others or no data flows, so that the hosts can be put into new chains."""
        while True:
            await asyncio.sleep(WATCH_INTERVAL_S)
            now_s = asyncio.get_running_loop().time()
            complete_for_s = {host: now_s - at_s for host, at_s in self._finished_at_s.items()}
            durations_s = {host: at_s - self._started_at_s for host, at_s in self._finished_at_s.items()}
            if slow_host := find_slow_host(self.chain, complete_for_s, durations_s):
                self.transfer.slow.add(slow_host)
                self.transfer.note(f"{slow_host} is slow, and no longer sends to others")
                return
            if now_s - self._last_progress_s > STALL_TIMEOUT_S:
                if stalled_host := self._first_incomplete_host():
                    self.on_link_failed(
                        self.waiting[stalled_host].sender, stalled_host, f"no data for {STALL_TIMEOUT_S:.0f} s"
                    )
                return

    def _first_incomplete_host(self) -> str:
        size_bytes = self.transfer.job.source.size_bytes
        return next((host for host in self.chain.hosts if self._received_bytes.get(host, 0) < size_bytes), "")

    def _release_hosts(self, error: Exception | None) -> None:
        """Wake the task of every host that is still waiting. The task retries, or raises ``error`` if one is given."""
        for waiting in self.waiting.values():
            with contextlib.suppress(asyncio.InvalidStateError):
                if error:
                    waiting.outcome.set_exception(error)
                else:
                    waiting.outcome.set_result(None)
        self.transfer.chain_ended(self.chain)
