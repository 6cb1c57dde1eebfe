"""Decides whether a host that was connected has become unreachable. No other module does.

- A connection on which bytes arrive is alive. A ping causes some, and needs neither a shell nor sudo.
- If none arrive, a new login races with the old connection, and the first to respond is kept.
- A host is unreachable if that login fails while its bastion and another host respond.
- If no host responds, the laptop's own connection is lost.

The host's time limits are paused until then. This module knows nothing of SSH. It counts ticks instead of reading a
clock, so that a busy or sleeping laptop does not count against a host.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from dataclasses import dataclass, field
from itertools import islice

from orchestrator.adapters.uplink import Priority, UplinkGate
from orchestrator.core.timeouts import LINK_LOST_S, PING_S

_TICK_S = 0.25
_PING_BYTES = 300
_WITNESSES = 3
"""How many other hosts are pinged to find out whether the route works."""


@dataclass(eq=False, slots=True)
class WatchedPeer:
    """A connection to a host or a bastion, and what the monitor knows about it.

    Attributes:
        send_ping: Returns whether there was a reply. The reply queues behind all data that is in flight.
        log_in: Replaces the connection, and returns whether that has succeeded.
        confirmed_s: When the latest ping that got a reply was sent.
        prompt_s: When the latest reply arrived that was not overdue.
        route_since_s: Since when the route has worked without a break, while this peer did not respond.
    """

    name: str
    is_host: bool
    is_open: Callable[[], bool]
    send_ping: Callable[[], Awaitable[bool]]
    log_in: Callable[[], Awaitable[bool]]
    abort: Callable[[], None]
    via: WatchedPeer | None = None
    priority: Priority = Priority.MASTER
    is_unreachable: bool = False
    is_pinging: bool = False
    login: asyncio.Task[None] | None = None
    heard_s: float = 0.0
    pinged_s: float = 0.0
    confirmed_s: float = 0.0
    prompt_s: float = -math.inf
    overdue_s: float = -math.inf
    route_since_s: float = math.inf
    is_paused: bool = False


@dataclass
class LivenessMonitor:
    """Watches the connections that are in use. ``peers`` has those whose first login has succeeded, by name."""

    uplink: UplinkGate
    min_ping_s: float = PING_S
    link_lost_s: float = LINK_LOST_S
    note: Callable[[str], None] = lambda _: None
    is_link_lost: bool = False
    peers: dict[str, list[WatchedPeer]] = field(default_factory=dict)
    _users: Counter[str] = field(default_factory=Counter)
    _watched: dict[WatchedPeer, None] = field(default_factory=dict)
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)
    _ticker: asyncio.Task[None] | None = None
    _now_s: float = 0.0
    _round_trip_s: float = 0.0
    _host_heard_s: float = 0.0
    _host_prompt_s: float = -math.inf
    _reconnected: set[WatchedPeer] = field(default_factory=set)

    @property
    def ping_s(self) -> float:
        """The interval of pings, and the time after which a reply is overdue. A high latency extends it."""
        return max(self.min_ping_s, 2 * self._round_trip_s)

    def add(self, peer: WatchedPeer) -> None:
        if peer not in self.peers.setdefault(peer.name, []):
            self.peers[peer.name].append(peer)
            self._watch(peer)

    def remove(self, peer: WatchedPeer) -> None:
        with contextlib.suppress(KeyError, ValueError):
            self.peers[peer.name].remove(peer)
        self._unwatch(peer)

    @contextlib.contextmanager
    def watching(self, name: str) -> Iterator[None]:
        """Watch the host and its bastions, and reconnect them if necessary."""
        for peer in self.peers.get(name, ()):
            self._watch(peer)
        self._users[name] += 1
        try:
            yield
        finally:
            self._users[name] -= 1

    async def wait_for_link(self) -> bool:
        """Wait until a connected host responds, if there is one. Return whether the link was lost meanwhile."""
        began_s = self._now_s
        was_lost = self.is_link_lost
        for witness in self._witnesses():
            self._ping(witness)
        while self._host_heard_s < began_s or self.is_link_lost:
            if not any(peer.is_host for peer in self._watched) or self._now_s - began_s > self.link_lost_s:
                return False
            await asyncio.sleep(_TICK_S)
            was_lost |= self.is_link_lost
        return was_lost

    def on_bytes(self, peer: WatchedPeer) -> None:
        peer.heard_s = self._now_s
        peer.route_since_s = math.inf
        peer.is_unreachable = False
        if peer.is_host:
            self._host_heard_s = self._now_s

    def _watch(self, peer: WatchedPeer) -> None:
        if peer not in self._watched:
            self._watched[peer] = None
            peer.heard_s = peer.pinged_s = self._now_s
            peer.route_since_s = math.inf
            peer.is_unreachable = False
        if self._ticker is None or self._ticker.done():
            self._ticker = self._start(self._run())

    def _unwatch(self, peer: WatchedPeer) -> None:
        self._watched.pop(peer, None)
        self._pause(peer, is_paused=False)

    def _start(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._tasks.add(task)  # asyncio keeps only weak references to tasks
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run(self) -> None:
        tick_s = min(_TICK_S, self.min_ping_s / 4)
        while self._watched:
            await asyncio.sleep(tick_s)
            self._now_s += tick_s
            bastions = {peer.via for peer in self._watched}
            for peer in list(self._watched):
                if self._users[peer.name] or peer.is_pinging or peer in bastions:
                    self._check(peer)
                else:
                    self._unwatch(peer)
            self._check_link()

    def _check(self, peer: WatchedPeer) -> None:
        if peer.via:
            self._watch(peer.via)
        if peer.priority is Priority.WORKER and not peer.is_paused and self.uplink.is_waiting(peer.name):
            peer.heard_s = peer.pinged_s = self._now_s  # its request has not left the laptop yet
        if self._now_s - peer.pinged_s >= self.ping_s:
            self._ping(peer)
        is_overdue = self._is_overdue(peer, self.ping_s)
        if is_overdue:
            self._check_overdue(peer)
        has_time = self._now_s - min(peer.heard_s, self._host_heard_s) < self.link_lost_s
        self._pause(peer, is_paused=is_overdue and has_time and not peer.is_unreachable)
        if is_overdue and not has_time:
            peer.abort()

    def _is_overdue(self, peer: WatchedPeer, limit_s: float) -> bool:
        return not peer.is_open() or (peer.is_pinging and self._now_s - peer.pinged_s >= limit_s)

    def _check_overdue(self, peer: WatchedPeer) -> None:
        peer.overdue_s = self._now_s
        via = peer.via
        if via and via.confirmed_s <= peer.pinged_s:  # the reply may be queued behind another host's download
            peer.heard_s = max(peer.heard_s, via.heard_s)
        peer.route_since_s = min(peer.route_since_s, self._now_s) if self._route_works(peer) else math.inf
        is_logging_in = peer.login is not None and not peer.login.done()
        if not is_logging_in and (not peer.is_open() or self._is_long_ago(peer.heard_s)):
            peer.login = self._start(self._log_in(peer))

    def _is_long_ago(self, heard_s: float) -> bool:
        # While it receives, sshd replies only after every 96 KB. That is 12 s at 64 kbit/s, of which a login takes 2 s.
        pings = 5 if self.uplink.is_busy else 2
        return self._now_s - heard_s >= pings * self.ping_s

    def _route_works(self, peer: WatchedPeer) -> bool:
        recent_s = self._now_s - self.ping_s
        if peer.via and peer.via.prompt_s < recent_s:
            return peer.via.is_unreachable
        if self._host_prompt_s >= recent_s:
            return True
        return peer.is_host and all(other.is_unreachable for other in self._hosts() if other.name != peer.name)

    def _hosts(self) -> Iterator[WatchedPeer]:
        return (peer for peers in self.peers.values() for peer in peers if peer.is_host)

    def _witnesses(self) -> list[WatchedPeer]:
        return list(islice((host for host in self._hosts() if not self._is_overdue(host, self.ping_s)), _WITNESSES))

    def _check_link(self) -> None:
        suspects = [
            peer for peer in self._watched if self._is_overdue(peer, self.ping_s / 2) and not peer.is_unreachable
        ]
        if suspects:
            for witness in (*self._witnesses(), *(peer.via for peer in suspects if peer.via)):
                self._ping(witness)
        if self._now_s - self._host_heard_s >= self.ping_s:
            is_lost = any(self._is_long_ago(peer.heard_s) and not self._route_works(peer) for peer in suspects)
            if is_lost and not self.is_link_lost:
                self.is_link_lost = True
                self.note("this laptop's connection was lost: reconnecting; steps continue on the hosts")
        elif self.is_link_lost:
            self.is_link_lost = False
            self._reconnected.clear()
            self.note("this laptop is connected again")
            for host in self._hosts():  # otherwise each idle connection would cause a delay of its own later
                self._ping(host)

    def _ping(self, peer: WatchedPeer) -> None:
        if peer.is_open() and not peer.is_pinging:
            self._watch(peer)
            peer.is_pinging = True
            peer.pinged_s = self._now_s
            self._start(self._await_reply(peer))

    async def _await_reply(self, peer: WatchedPeer) -> None:
        ticket = await self.uplink.admit(peer.name, _PING_BYTES, peer.priority)
        has_replied = await peer.send_ping()
        peer.is_pinging = False
        if not has_replied:
            return
        self.uplink.confirm(ticket)
        self._round_trip_s = min(self.uplink.round_trip_s, self._now_s - peer.pinged_s, 2 * self.min_ping_s)
        peer.confirmed_s = peer.pinged_s
        if self._now_s - peer.pinged_s < self.ping_s:
            peer.prompt_s = self._now_s
            if peer.is_host:
                self._host_prompt_s = self._now_s

    async def _log_in(self, peer: WatchedPeer) -> None:
        began_s = self._now_s
        if await peer.log_in():
            return
        # A refusal comes at once, and sshd may only be restarting.
        if peer.route_since_s <= min(began_s, self._now_s - 1.5 * self.ping_s):
            peer.is_unreachable = True
            peer.abort()
        via = peer.via
        if self.is_link_lost and via and via.prompt_s > began_s > via.overdue_s and via not in self._reconnected:
            self._reconnected.add(via)  # it replies to pings, but may have stopped forwarding
            via.abort()
        await asyncio.sleep(began_s + min(self.ping_s, PING_S) - self._now_s)

    def _pause(self, peer: WatchedPeer, *, is_paused: bool) -> None:
        if is_paused and not peer.is_paused:
            self.uplink.clocks[peer.name].stop()
        if peer.is_paused and not is_paused:
            self.uplink.clocks[peer.name].resume()
        peer.is_paused = is_paused
