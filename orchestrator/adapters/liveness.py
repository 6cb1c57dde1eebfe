"""Decides when a silent connection gets a new login, and when its host is unreachable. No other module does.

Each connection in use has one state. Bytes from the host lead back to RESPONSIVE, or to OVERDUE while a ping is late.

    state          entered when                                                   timeouts   new login
    RESPONSIVE     the host sends data, or replies to a ping within 2 s           run        no
    BLOCKED        sshd is silent after the first login, or resolves a name       pause      no
    OVERDUE        a ping is late                                                 pause      no
    RECONNECTING   one of those two has lasted too long, or the connection ends   pause      beside the old connection
    UNREACHABLE    reconnecting has failed while the route worked                 run        instead of it
    LOST           reconnecting has failed for another reason                     run        instead of it

The times are in `core.timeouts`, and `--host-timeout` scales them.

- BLOCKED may last 30 s, because PAM and DNS block sshd, or 90 s for several names together. A change of network at that
  moment is noticed only afterwards.
- Any other silence of 4 s, or of 10 s during an upload, begins a new login. Each of its stages may take 30 s. The first
  connection to answer a ping is kept, and the other is dropped with its prompt. An idle worker reconnects when it is
  needed. If DNS is down, the login uses the host's known addresses.
- A host that refuses that login is up. Its old connection gets 90 s to recover, and the login is repeated once.
- A host that ignores it, while its bastion and another host respond, is unreachable within 40 s. Calls that need it
  keep trying for another 30 s. Until sshd greets a login, another try starts beside it every 9 s.
- A host's silence does not count while its bastion is not RESPONSIVE, and the host fails when its bastion does.
- If all hosts are silent, none is to blame. Timeouts pause for about 90 s, and the bastion is reconnected.
- A gateway may reply to pings although it has lost the host. So a new login also begins if a shell does not acknowledge
  a call in 10 s, or a session does not open in 30 s.

This module knows nothing of SSH. It counts ticks instead of reading a clock, so that a busy or sleeping laptop does not
count against a host. `tests/sim/test_reconnects.py` tests the rules with generated delays and faults.
"""

import asyncio
import contextlib
import math
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import Enum, IntEnum, auto
from itertools import islice
from typing import Protocol

from orchestrator.adapters.uplink import Priority, UplinkGate
from orchestrator.core.timeouts import LINK_LOST_S, PING_S, RECONNECT_S

TICK_S = 0.25
AGENT_NOTE = "waiting for the ssh-agent, which may need to be unlocked"
_PING_BYTES = 300
_WITNESSES = 3
"""How many other hosts are pinged to find out whether the route works."""


class State(Enum):
    RESPONSIVE = auto()
    BLOCKED = auto()  # sshd waits for PAM, or resolves a tunnel's name
    OVERDUE = auto()
    RECONNECTING = auto()
    UNREACHABLE = auto()
    LOST = auto()  # silent for too long, but the host may not be the cause

    @property
    def has_failed(self) -> bool:
        return self in (State.UNREACHABLE, State.LOST)


class LoginStage(IntEnum):
    NONE = auto()
    AGENT = auto()  # the ssh-agent has not listed its keys
    DIALING = auto()
    QUEUED = auto()  # for DNS, a slot or the bastion
    ACCEPTED = auto()
    GREETED = auto()
    REFUSED = auto()  # while the old connection is open


class Transport(Protocol):
    """A connection to a host or a bastion. A new login replaces it only after it has answered a ping."""

    def is_open(self) -> bool: ...
    async def ping(self) -> bool: ...
    def start_login(self) -> object: ...
    def login_stage(self) -> LoginStage: ...
    def drop_login(self) -> None: ...
    def abort(self) -> None: ...


@dataclass(eq=False, slots=True)
class WatchedPeer:
    name: str
    is_host: bool
    transport: Transport
    via: WatchedPeer | None = None
    priority: Priority = Priority.MASTER
    state: State = State.RESPONSIVE
    ping: asyncio.Task[None] | None = None
    pinged_s: float = 0.0  # infinite while the ping waits for the uplink
    confirmed_s: float = 0.0  # when the latest ping was sent whose reply was not overdue
    silent_s: float = 0.0
    blamed_s: float = 0.0  # the time spent reconnecting while the route worked
    agent_wait_s: float = 0.0
    lookups: int = 0

    @property
    def waits_for_bastion(self) -> bool:
        return self.via is not None and self.via.state is not State.RESPONSIVE


@dataclass
class LivenessMonitor:
    """Watches the connections that are in use. ``peers`` has those whose first login has succeeded, by name."""

    uplink: UplinkGate
    min_ping_s: float = PING_S
    patience_s: float = RECONNECT_S
    link_lost_s: float = LINK_LOST_S
    note: Callable[[str], None] = lambda _: None
    is_link_lost: bool = False
    peers: dict[str, list[WatchedPeer]] = field(default_factory=dict)
    _users: Counter[str] = field(default_factory=Counter)
    _watched: dict[WatchedPeer, None] = field(default_factory=dict)
    _paused: set[WatchedPeer] = field(default_factory=set)
    _ticker: asyncio.Task[None] | None = None
    _now_s: float = 0.0
    _round_trip_s: float = 0.0
    _host_heard_s: float = 0.0
    _has_noted_agent: bool = False

    @property
    def ping_s(self) -> float:
        """The interval of pings, and the time after which a reply is overdue. A high latency extends it."""
        return max(self.min_ping_s, 2 * self._round_trip_s)

    def add(self, peer: WatchedPeer) -> None:
        if peer not in self.peers.setdefault(peer.name, []):
            self.peers[peer.name].append(peer)
            peer.pinged_s = self._now_s
            peer.state = State.BLOCKED

    def remove(self, peer: WatchedPeer) -> None:
        with contextlib.suppress(KeyError, ValueError):
            self.peers[peer.name].remove(peer)

    @contextlib.contextmanager
    def watching(self, name: str) -> Iterator[None]:
        """Watch the host and its bastions, and reconnect them if necessary."""
        for peer in _with_bastions(list(self.peers.get(name, ()))):
            if peer in self._watched:
                continue
            if self._is_overdue(peer, 2 * self.ping_s) and peer.ping:
                peer.silent_s = 2 * self.ping_s
            elif peer.ping is None:
                peer.pinged_s = self._now_s
                if peer.state.has_failed:  # it may have returned since its last use
                    self._reset(peer)
        if self._ticker is None or self._ticker.done():
            self._ticker = asyncio.create_task(self._run())
        self._users[name] += 1
        try:
            yield
        finally:
            self._users[name] -= 1

    def is_suspect(self, name: str) -> bool:
        """Return whether the route works, but a new login to the host is ignored or has not helped in time."""
        blamed = filter(self._is_to_blame, self.peers.get(name, ()))
        return any(
            peer.transport.login_stage() < LoginStage.GREETED or peer.silent_s > self.patience_s for peer in blamed
        )

    async def wait_for_link(self) -> bool:
        """Wait until a connected host responds, if there is one. Return whether the link was lost meanwhile."""
        began_s = self._now_s
        was_lost = self.is_link_lost
        if witness := next(self._hosts(), None):
            with self.watching(witness.name):
                self._ping(witness)
                while (self._host_heard_s < began_s or self.is_link_lost) and not witness.state.has_failed:
                    await asyncio.sleep(TICK_S)
                    was_lost |= self.is_link_lost
        return was_lost and not self.is_link_lost

    async def expect_lookup(self, bastion: WatchedPeer) -> None:
        """Allow for a tunnel's name. The bastion must respond first, or this would excuse a dead connection."""
        self._ping(bastion)
        if bastion.ping:
            await asyncio.shield(bastion.ping)
        bastion.lookups += 1

    def on_bytes(self, peer: WatchedPeer) -> None:
        if peer.state is State.RECONNECTING:  # the old connection has won the race
            peer.transport.drop_login()
        self._reset(peer)
        if peer.is_host:
            self._host_heard_s = self._now_s

    def _reset(self, peer: WatchedPeer) -> None:
        peer.state = State.OVERDUE if self._is_overdue(peer, self.ping_s) else State.RESPONSIVE
        peer.silent_s = peer.blamed_s = 0.0

    async def _run(self) -> None:
        while self._users:
            tick_s = min(TICK_S, self.min_ping_s / 4)
            await asyncio.sleep(tick_s)
            self._now_s += tick_s
            self._users = +self._users
            watched = self._watched = self._needed()
            for peer in watched:
                self._advance(peer, tick_s)
                self._check_agent(peer, tick_s)
            self._check_link()
            for peer in watched:
                is_down = peer.state is State.RECONNECTING or peer.state.has_failed
                if is_down and peer.transport.login_stage() is LoginStage.NONE:
                    peer.transport.start_login()
            self._pause({peer for peer in watched if peer.state is not State.RESPONSIVE and not peer.state.has_failed})

    def _needed(self) -> dict[WatchedPeer, None]:
        peers = [*self.peers.get(name, ()) for name in self._users]
        if peers and self.is_link_lost:  # the hosts in use may be dead, so others must show that the link is back
            peers += (host for host in self._hosts() if host.priority is Priority.MASTER)
        return _with_bastions(peers)

    def _advance(self, peer: WatchedPeer, tick_s: float) -> None:
        if peer.priority is Priority.WORKER and peer not in self._paused and self.uplink.is_waiting(peer.name):
            return  # its request has not left the laptop yet
        holds_others_up = peer.lookups or (peer.state is State.BLOCKED and not peer.is_host)
        if holds_others_up or self._now_s - peer.pinged_s >= self.ping_s:
            self._ping(peer)
        if not self._is_reply_queued(peer):
            peer.silent_s += tick_s
        if self._is_to_blame(peer):
            peer.blamed_s += tick_s
        state = self._next_state(peer)
        if state.has_failed and not peer.state.has_failed:
            peer.transport.abort()
        peer.state = state

    def _is_reply_queued(self, peer: WatchedPeer) -> bool:
        if peer.waits_for_bastion or peer.pinged_s == math.inf:
            return True
        # Until the bastion has answered a later ping, the reply may be behind another host's download.
        return bool(peer.via and peer.ping and peer.via.confirmed_s <= peer.pinged_s)

    def _is_to_blame(self, peer: WatchedPeer) -> bool:
        if peer.state is not State.RECONNECTING or peer.waits_for_bastion:
            return False
        return peer.transport.login_stage() not in (LoginStage.AGENT, LoginStage.QUEUED) and self._link_works(peer)

    def _link_works(self, peer: WatchedPeer) -> bool:
        if self._now_s - self._host_heard_s < self.ping_s:
            return True
        return peer.is_host and all(host.state is State.UNREACHABLE for host in self._hosts() if host.name != peer.name)

    def _next_state(self, peer: WatchedPeer) -> State:
        if peer.via and peer.via.state.has_failed:
            return peer.via.state
        if peer.state.has_failed:
            return peer.state
        if peer.state is State.RECONNECTING or not peer.transport.is_open():
            return self._verdict(peer)
        if peer.state is State.BLOCKED or (peer.lookups and self._is_overdue(peer, self.ping_s / 2)):
            limit_s = min(max(peer.lookups, 1) * self.patience_s, self.link_lost_s)
            return State.BLOCKED if peer.silent_s < limit_s else State.RECONNECTING
        if not self._is_overdue(peer, self.ping_s):
            return State.RESPONSIVE
        # While it receives, sshd replies only after every 96 KB. That is 12 s at 64 kbit/s, of which a login takes 2 s.
        pings = 5 if self.uplink.is_busy else 2
        return State.OVERDUE if peer.silent_s < pings * self.ping_s else State.RECONNECTING

    def _verdict(self, peer: WatchedPeer) -> State:
        stage = peer.transport.login_stage()
        if stage <= LoginStage.DIALING and peer.blamed_s >= self.patience_s - self.min_ping_s / 2:
            return State.UNREACHABLE
        if peer.silent_s < self.link_lost_s:
            return State.RECONNECTING
        # The retries of the hosts behind a bastion can keep its login dialing at all times.
        is_redialed = stage is LoginStage.DIALING and any(other.via is peer for other in self._watched)
        if is_redialed or stage in (LoginStage.NONE, LoginStage.REFUSED):
            return State.LOST
        return State.RECONNECTING

    def _is_overdue(self, peer: WatchedPeer, limit_s: float) -> bool:
        return not peer.transport.is_open() or (peer.ping is not None and self._now_s - peer.pinged_s >= limit_s)

    def _hosts(self) -> Iterator[WatchedPeer]:
        return (peer for peers in self.peers.values() for peer in peers if peer.is_host)

    def _check_link(self) -> None:
        overdue = (peer for peer in self._watched if self._is_overdue(peer, self.ping_s / 2))
        late = [peer for peer in overdue if not peer.state.has_failed]
        if late:
            witnesses = islice((host for host in self._hosts() if not self._is_overdue(host, self.ping_s)), _WITNESSES)
            for witness in (*witnesses, *(peer.via for peer in late if peer.via)):
                self._ping(witness)
        for peer in late:
            if peer.via and peer.via.confirmed_s < self._host_heard_s + self.ping_s / 2:
                continue  # the bastion is silent too, and may only be blocked
            is_silent = peer.state is State.RECONNECTING and peer.silent_s >= self.ping_s
            if is_silent and peer.transport.login_stage() < LoginStage.GREETED and not self._link_works(peer):
                self._on_lost_link(peer)
        if self.is_link_lost and self._now_s - self._host_heard_s < self.ping_s:
            self.is_link_lost = False
            self.note("this laptop is connected again")
            for host in self._hosts():  # an idle connection that stays silent is replaced sooner when it is needed
                self._ping(host)

    def _check_agent(self, peer: WatchedPeer, tick_s: float) -> None:
        """Say that a reconnection waits for the agent. It has not dialed yet, so nothing is known about the host."""
        if peer.state is not State.RECONNECTING or peer.transport.login_stage() is not LoginStage.AGENT:
            peer.agent_wait_s = 0.0
            return
        peer.agent_wait_s += tick_s
        if peer.agent_wait_s >= self.min_ping_s and not self._has_noted_agent:
            self._has_noted_agent = True
            self.note(AGENT_NOTE)

    def _on_lost_link(self, peer: WatchedPeer) -> None:
        if not self.is_link_lost:
            self.is_link_lost = True
            self.note("this laptop's connection was lost: reconnecting; steps continue on the hosts")
        peer.blamed_s = 0.0
        has_tried = peer.silent_s > self.patience_s and peer.transport.login_stage() is LoginStage.NONE
        if peer.via and has_tried and peer.transport.is_open():
            peer.via.transport.start_login()  # it replies to pings, but may have stopped forwarding

    def _ping(self, peer: WatchedPeer) -> None:
        if peer.transport.is_open() and peer.ping is None:
            peer.pinged_s = math.inf
            peer.ping = asyncio.create_task(self._await_reply(peer))

    async def _await_reply(self, peer: WatchedPeer) -> None:
        ticket = await self.uplink.admit(peer.name, _PING_BYTES, peer.priority)
        peer.pinged_s = self._now_s
        earlier_lookups = peer.lookups
        has_replied = await peer.transport.ping()
        peer.ping = None
        peer.lookups -= earlier_lookups
        if has_replied:
            self.uplink.confirm(ticket)
            self._round_trip_s = min(self.uplink.round_trip_s, self._now_s - peer.pinged_s, 2 * self.min_ping_s)
            if self._now_s - peer.pinged_s < self.ping_s:
                peer.confirmed_s = peer.pinged_s

    def _pause(self, peers: set[WatchedPeer]) -> None:
        for peer in peers - self._paused:
            self.uplink.clocks[peer.name].stop()
        for peer in self._paused - peers:
            self.uplink.clocks[peer.name].resume()
        self._paused = peers


def _with_bastions(peers: list[WatchedPeer]) -> dict[WatchedPeer, None]:
    bastions = [peer.via for peer in peers if peer.via]
    return dict.fromkeys(peers) | (_with_bastions(bastions) if bastions else {})
