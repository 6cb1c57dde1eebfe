"""Shares the laptop's link among the hosts, so that its own queue never makes a healthy host look dead.

Bytes that were written to a socket cannot be overtaken or taken back. So they wait here instead:

- Data in flight is limited to the measured throughput * (round-trip time + `QUEUE_S`), but at least 32 KB.
- Calls to masters are never queued. Uploads have priority over workers.
- Timeouts count from delivery. Unacknowledged data counts as delivered once later data arrives, or after `WINDOW_S`.

This module knows nothing of SSH, and reads only the event loop's clock.
"""

import asyncio
import contextlib
import math
from collections import defaultdict, deque
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from enum import Enum, auto

MIN_WINDOW_BYTES = 32 << 10
"""What may be in flight before the throughput is known. This is half a second of 0.5 Mbit/s."""
QUEUE_S = 0.4
"""How much longer than a round trip the bytes in flight may take. A master's call waits behind no more than this."""
WINDOW_S = 4.0
"""After this time, a full window has left the laptop even if no host confirms it. That holds down to 64 kbit/s."""
_RECHECK_S = 0.05


class Priority(Enum):
    MASTER = auto()  # never waits, but counts
    UPLOAD = auto()
    WORKER = auto()


@dataclass(eq=False, slots=True)
class SendTicket:
    """Bytes for one host. ``turn`` is done once they may be sent."""

    host: str
    size_bytes: int
    turn: asyncio.Future[None]
    sent_s: float = 0.0
    in_flight_bytes: int = 0  # when it was sent, including itself


@dataclass(slots=True)
class HostClock:
    """A clock that stands still while something for the host is undelivered."""

    undelivered: int = 0
    stopped_at_s: float = 0.0
    lost_s: float = 0.0

    def read(self) -> float:
        return (self.stopped_at_s if self.undelivered else _now_s()) - self.lost_s

    def stop(self) -> None:
        if not self.undelivered:
            self.stopped_at_s = _now_s()
        self.undelivered += 1

    def resume(self) -> None:
        self.undelivered -= 1
        if not self.undelivered:
            self.lost_s += _now_s() - self.stopped_at_s


class UplinkGate:
    """Limits the bytes in flight to all hosts.

    A sender awaits ``admit``, sends, and calls ``confirm`` when the host has the bytes. A dead host confirms nothing.
    Its parcel counts as delivered once a later one has arrived, or once the slowest link would have carried it.
    """

    def __init__(self) -> None:
        self._queues: dict[Priority, deque[SendTicket]] = {Priority.UPLOAD: deque(), Priority.WORKER: deque()}
        self._in_flight: dict[SendTicket, asyncio.TimerHandle] = {}
        self._in_flight_bytes = 0
        self._confirmed: deque[tuple[float, int]] = deque()  # time and size
        self._confirmed_bytes = 0
        self.round_trip_s = math.inf
        self._queued_s = math.inf
        self._first_slow: tuple[int, float] | None = None  # bytes in flight and round trip
        self._drained_at_s = 0.0
        self.clocks: dict[str, HostClock] = defaultdict(HostClock)

    @property
    def window_bytes(self) -> int:
        """How much may be in flight. On a link with room to spare, this doubles with about every round trip."""
        oldest_s = _now_s() - self.round_trip_s - QUEUE_S
        while self._confirmed and self._confirmed[0][0] < oldest_s:
            self._confirmed_bytes -= self._confirmed.popleft()[1]
        if self._first_slow and self._confirmed_bytes < MIN_WINDOW_BYTES <= self._first_slow[0]:
            return MIN_WINDOW_BYTES // 2  # measuring the latency needs a second, different load
        growth = 2 if self._queued_s < self.round_trip_s / 8 else 1
        return max(MIN_WINDOW_BYTES, growth * self._confirmed_bytes)

    @property
    def is_busy(self) -> bool:
        """Whether the bytes in flight could delay a reply by more than a second on the slowest link."""
        return self._in_flight_bytes > MIN_WINDOW_BYTES / WINDOW_S

    async def admit(self, host: str, size_bytes: int, priority: Priority) -> SendTicket:
        """Wait until the bytes may be sent. The host's clock stands still until they are delivered."""
        ticket = SendTicket(host, size_bytes, asyncio.get_running_loop().create_future())
        self.clocks[host].stop()
        if priority is Priority.MASTER:
            self._send(ticket)
        else:
            self._queues[priority].append(ticket)
            self._send_waiting()
        try:
            await ticket.turn
        except asyncio.CancelledError:
            if ticket.turn.cancelled():
                self.clocks[host].resume()
            self.forget(ticket)
            raise
        return ticket

    def confirm(self, ticket: SendTicket) -> None:
        """Record that the host has received the parcel."""
        self._measure_latency(ticket.in_flight_bytes, _now_s() - ticket.sent_s)
        self._confirmed.append((_now_s(), ticket.size_bytes))
        self._confirmed_bytes += ticket.size_bytes
        for delivered in self._delivered_with(ticket):
            self._remove(delivered)
        self._send_waiting()

    def _measure_latency(self, in_flight_bytes: int, round_trip_s: float) -> None:
        """Keep the shortest round trip, but follow a rise. Unlike a queue, latency is the same for any load."""
        self.round_trip_s = min(self.round_trip_s, round_trip_s)
        self._queued_s = round_trip_s - self.round_trip_s
        if self._queued_s < QUEUE_S:
            self._first_slow = None
            return
        self._first_slow = self._first_slow or (in_flight_bytes, round_trip_s)
        (few_bytes, few_s), (many_bytes, many_s) = sorted((self._first_slow, (in_flight_bytes, round_trip_s)))
        if many_bytes > 1.25 * few_bytes:
            s_per_byte = (many_s - few_s) / (many_bytes - few_bytes)
            self.round_trip_s = max(self.round_trip_s, few_s - few_bytes * abs(s_per_byte))
            self._first_slow = None

    def forget(self, ticket: SendTicket) -> None:
        """Stop counting a parcel that may never be confirmed. This does nothing if the parcel no longer counts."""
        if ticket in self._in_flight:
            self._first_slow = None
            self._remove(ticket)
            self._send_waiting()

    def is_waiting(self, host: str) -> bool:
        return self.clocks[host].undelivered > 0

    @contextlib.contextmanager
    def waiting(self, host: str) -> Iterator[None]:
        """Stop the host's clock while it waits in another queue of the laptop."""
        self.clocks[host].stop()
        try:
            yield
        finally:
            self.clocks[host].resume()

    def host_time_s(self, host: str) -> float:
        """Return the event loop's time, less all the time in which the host has waited for the laptop."""
        return self.clocks[host].read()

    @contextlib.asynccontextmanager
    async def timeout(self, host: str, limit_s: float) -> AsyncIterator[None]:
        loop = asyncio.get_running_loop()
        deadline_s = self.host_time_s(host) + limit_s
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            left_s = deadline_s - self.host_time_s(host)
            if left_s > 0:
                timer = loop.call_later(max(left_s, _RECHECK_S), check)
            else:
                limit.reschedule(loop.time())

        async with asyncio.timeout(None) as limit:
            timer = loop.call_later(limit_s, check)
            try:
                yield
            finally:
                timer.cancel()

    def _delivered_with(self, confirmed: SendTicket) -> list[SendTicket]:
        """Return the parcel and those that it has overtaken. A fair router lets a small one pass a far larger one."""
        if confirmed not in self._in_flight:
            return []
        delivered = []
        for ticket in self._in_flight:
            if ticket.size_bytes <= 2 * confirmed.size_bytes:
                delivered.append(ticket)
            if ticket is confirmed:
                break
        return delivered

    def _send_waiting(self) -> None:
        for queue in self._queues.values():
            while queue and self._in_flight_bytes < self.window_bytes:
                ticket = queue.popleft()
                if not ticket.turn.cancelled():
                    self._send(ticket)

    def _send(self, ticket: SendTicket) -> None:
        ticket.sent_s = _now_s()
        self._in_flight_bytes += ticket.size_bytes
        ticket.in_flight_bytes = self._in_flight_bytes
        # The window shrinks when the link fails. That must not stretch the time for the bytes that were sent before.
        s_per_byte = WINDOW_S / max(self.window_bytes, MIN_WINDOW_BYTES)
        after_others_s = max(0.0, self._drained_at_s - _now_s()) + s_per_byte * ticket.size_bytes
        longest_s = min(after_others_s, s_per_byte * self._in_flight_bytes)
        self._drained_at_s = _now_s() + longest_s
        self._in_flight[ticket] = asyncio.get_running_loop().call_later(longest_s, self.forget, ticket)
        ticket.turn.set_result(None)

    def _remove(self, ticket: SendTicket) -> None:
        self._in_flight.pop(ticket).cancel()
        self._in_flight_bytes -= ticket.size_bytes
        self.clocks[ticket.host].resume()


def _now_s() -> float:
    return asyncio.get_running_loop().time()
