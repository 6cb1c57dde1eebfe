"""A slow line to a host: a proxy in user space that hands on every byte late, because this kernel may lack netem."""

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
"""The least time after which Linux sends a lost segment again, added to a round trip (RFC 6298; TCP_RTO_MIN)."""
_QUESTION = 512
"""Bytes of the shortest script. Heartbeats and SSH's own messages are shorter."""


def questions(sent: Iterable[tuple[float, int]], began_s: float, ended_s: float, round_trip_s: float) -> int:
    """Count the most questions in that time of which each may have waited for the answer to the one before.

    The line sees no contents, so it counts a question that merely came a round trip later, too.
    """
    found, answered_s = 0, began_s
    for at_s, size_bytes in sorted(sent):
        if size_bytes >= _QUESTION and answered_s <= at_s < ended_s:
            found, answered_s = found + 1, at_s + round_trip_s
    return found


@dataclass(frozen=True, slots=True)
class SlowLine:
    """Listens on ``address`` and ``port``, for an ``sshd``. ``round_trip_s`` is added to each question and answer.
    ``loss`` is the share of segments that arrive at the second try only, and hold up what follows them, as with TCP.
    ``sent`` is its log: when the laptop sent bytes, in monotonic seconds, and how many."""

    address: str
    port: int
    sshd: tuple[str, int]
    round_trip_s: float
    loss: float = 0.0
    sent: list[tuple[float, int]] = field(default_factory=list)
    _chance: Random = field(default_factory=lambda: Random(1))  # the same losses in each run

    @contextlib.asynccontextmanager
    async def open(self) -> AsyncIterator[None]:
        async with await asyncio.start_server(self._carry, self.address, self.port):
            yield

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        their_reader, their_writer = await asyncio.open_connection(*self.sshd)
        with contextlib.suppress(asyncio.CancelledError):  # at the end, by the server that is closed
            await asyncio.gather(self._late(reader, their_writer, self.sent), self._late(their_reader, writer, []))

    def _again_s(self, size_bytes: int) -> float:
        """How much later these bytes arrive because a segment of them is lost."""
        segments = -(-size_bytes // _SEGMENT)
        is_lost = self._chance.random() > (1 - self.loss) ** segments
        return self.round_trip_s + _RETRANSMIT_S if is_lost else 0.0

    async def _late(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, log: list[tuple[float, int]]
    ) -> None:
        """Hand on one direction. Bytes that come while others are on their way do not wait for them."""
        loop = asyncio.get_running_loop()
        under_way: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def arrive() -> None:
            while True:
                due_s, data = await under_way.get()
                await asyncio.sleep(due_s - loop.time())
                if not data:
                    writer.close()
                    return
                writer.write(data)
                await writer.drain()

        arriving = asyncio.create_task(arrive())
        with contextlib.suppress(OSError):
            data = b"-"
            while data:
                data = await reader.read(_CHUNK)
                log.append((loop.time(), len(data)))
                under_way.put_nowait((loop.time() + self.round_trip_s / 2 + self._again_s(len(data)), data))
        with contextlib.suppress(OSError):
            await arriving


@contextlib.contextmanager
def in_background(lines: Iterable[SlowLine]) -> Iterator[None]:
    """Keep these lines open in a thread, for programs that the caller waits for."""
    with asyncio.Runner() as runner:
        opened, over = contextlib.AsyncExitStack(), asyncio.Event()
        for line in lines:
            runner.run(opened.enter_async_context(line.open()))
        thread = threading.Thread(target=runner.run, args=(over.wait(),))
        thread.start()
        try:
            yield
        finally:
            runner.get_loop().call_soon_threadsafe(over.set)
            thread.join()
            runner.run(opened.aclose())
