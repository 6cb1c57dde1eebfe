"""A simulated slow link: a user-space proxy that delays every byte, because the kernel may lack netem."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Iterable, Iterator
from dataclasses import dataclass, field
from random import Random

_CHUNK = 1 << 16
_SEGMENT = 1448
"""Bytes of a full TCP segment over Ethernet."""
_RETRANSMIT_S = 0.2
"""Linux's minimum retransmission delay, which is added to a round trip (RFC 6298; TCP_RTO_MIN)."""
_MIN_REQUEST_BYTES = 512
"""Bytes of the shortest script. Heartbeats and SSH's own messages are shorter."""


def count_sequential_requests(
    sent: Iterable[tuple[float, int]], started_s: float, ended_s: float, round_trip_s: float
) -> int:
    """Return the length of the longest chain of requests in the period that are at least one round trip apart.

    The proxy cannot see the contents, so it also counts later requests that did not depend on the previous one.
    """
    count, answered_s = 0, started_s
    for at_s, size_bytes in sorted(sent):
        if size_bytes >= _MIN_REQUEST_BYTES and answered_s <= at_s < ended_s:
            count, answered_s = count + 1, at_s + round_trip_s
    return count


@dataclass(frozen=True, slots=True)
class SlowLink:
    """A proxy that listens on ``address`` and ``port`` and forwards to ``sshd``.

    ``round_trip_s`` is added to each request and its response. ``loss`` is the fraction of segments that arrive only
    after a retransmission, and delay the following ones, as in TCP. ``sent`` logs the monotonic time and the size of
    everything that the laptop sent.
    """

    address: str
    port: int
    sshd: tuple[str, int]
    round_trip_s: float
    loss: float = 0.0
    sent: list[tuple[float, int]] = field(default_factory=list)
    _rng: Random = field(default_factory=lambda: Random(1))  # the same losses in each run

    @contextlib.asynccontextmanager
    async def open(self) -> AsyncIterator[None]:
        async with await asyncio.start_server(self._proxy, self.address, self.port):
            yield

    async def _proxy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        sshd_reader, sshd_writer = await asyncio.open_connection(*self.sshd)
        with contextlib.suppress(asyncio.CancelledError):  # the proxy is shutting down
            await asyncio.gather(self._forward(reader, sshd_writer, self.sent), self._forward(sshd_reader, writer, []))

    def _retransmit_delay_s(self, size_bytes: int) -> float:
        """Return the extra delay of these bytes if one of their segments is lost, otherwise 0."""
        segments = -(-size_bytes // _SEGMENT)
        is_lost = self._rng.random() > (1 - self.loss) ** segments
        return self.round_trip_s + _RETRANSMIT_S if is_lost else 0.0

    async def _forward(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, log: list[tuple[float, int]]
    ) -> None:
        """Forward one direction with a delay. Chunks are pipelined, so their delays do not add up."""
        loop = asyncio.get_running_loop()
        in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def deliver() -> None:
            while True:
                due_s, data = await in_flight.get()
                await asyncio.sleep(due_s - loop.time())
                if not data:
                    writer.close()
                    return
                writer.write(data)
                await writer.drain()

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            data = b"-"
            while data:
                data = await reader.read(_CHUNK)
                log.append((loop.time(), len(data)))
                in_flight.put_nowait((loop.time() + self.round_trip_s / 2 + self._retransmit_delay_s(len(data)), data))
        with contextlib.suppress(OSError):
            await delivery


@contextlib.contextmanager
def in_background(links: Iterable[SlowLink]) -> Iterator[None]:
    """Run the proxies in a background thread, so that the caller can block on commands that use them."""
    with asyncio.Runner() as runner:
        opened, finished = contextlib.AsyncExitStack(), asyncio.Event()
        for link in links:
            runner.run(opened.enter_async_context(link.open()))
        thread = threading.Thread(target=runner.run, args=(finished.wait(),))
        thread.start()
        try:
            yield
        finally:
            runner.get_loop().call_soon_threadsafe(finished.set)
            thread.join()
            runner.run(opened.aclose())
