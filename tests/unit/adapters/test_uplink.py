"""The gate in front of the laptop's link, on a modelled link in virtual time."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field

import pytest

from orchestrator.adapters.uplink import Priority, UplinkGate
from tests.sim.clock import run_in_virtual_time

SCRIPT_BYTES = 16_000
LIMIT_S = 2.0


@dataclass
class Link:
    """One queue for all hosts, as inside a connection to a bastion."""

    mbit_s: float
    round_trip_s: float = 0.1
    gate: UplinkGate = field(default_factory=UplinkGate)
    free_at_s: float = 0.0

    async def call(self, host: str, priority: Priority = Priority.WORKER, *, is_dead: bool = False) -> float | None:
        """Send a script, and return the time of the response, or None if the host was marked as failed."""
        loop = asyncio.get_running_loop()
        try:
            async with self.gate.timeout(host, LIMIT_S):
                ticket = await self.gate.admit(host, SCRIPT_BYTES, priority)
                self.free_at_s = max(self.free_at_s, loop.time()) + self.sending_s(1)
                await asyncio.sleep(3600 if is_dead else self.free_at_s + self.round_trip_s - loop.time())
                self.gate.confirm(ticket)
        except TimeoutError:
            return None
        return loop.time()

    def sending_s(self, scripts: int) -> float:
        return scripts * SCRIPT_BYTES * 8 / (self.mbit_s * 1e6)

    async def call_workers(self, count: int, dead: Collection[int] = ()) -> list[float | None]:
        began_s = asyncio.get_running_loop().time()
        times = await asyncio.gather(*(self.call(f"w{number}", is_dead=number in dead) for number in range(count)))
        return [time_s and time_s - began_s for time_s in times]


@pytest.mark.parametrize(
    ("count", "mbit_s", "round_trip_s", "dead"),
    [
        (24, 0.5, 0.1, ()),
        (24, 0.1, 0.1, ()),
        (2000, 20, 0.1, range(7, 2000, 37)),
        (2000, 20, 0.1, range(500, 555)),
        (2000, 20, 0.7, ()),
        (2000, 1000, 0.001, ()),
    ],
)
def test_link_is_kept_busy_and_only_the_dead_are_marked_as_failed(
    count: int, mbit_s: float, round_trip_s: float, dead: Collection[int]
) -> None:
    link = Link(mbit_s, round_trip_s)
    times = run_in_virtual_time(link.call_workers(count, dead))
    assert [number for number, time_s in enumerate(times) if time_s is None] == list(dead)
    assert max(filter(None, times)) < 1.3 * link.sending_s(count) + 20 * round_trip_s


def test_dead_hosts_at_the_front_do_not_block_the_link() -> None:
    times = run_in_virtual_time(Link(20).call_workers(30, dead=range(6)))
    assert [time_s is None for time_s in times] == [True] * 6 + [False] * 24


@pytest.mark.parametrize("priority", [Priority.MASTER, Priority.UPLOAD])
def test_master_passes_the_waiting_workers(priority: Priority) -> None:
    async def scenario() -> None:
        link = Link(0.5)
        workers = asyncio.ensure_future(link.call_workers(200))
        await asyncio.sleep(10)
        assert link.gate.is_waiting("w199")
        assert not link.gate.is_waiting("w0")
        async with asyncio.timeout(1.5):
            assert await link.call("master", priority)
        await workers

    run_in_virtual_time(scenario())


def test_cancelled_calls_leave_nothing_in_the_queue() -> None:
    async def scenario() -> None:
        link = Link(0.5)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(link.call_workers(200), 1)
        assert not link.gate.is_waiting("w199")
        assert await asyncio.wait_for(link.call("w199"), 5)

    run_in_virtual_time(scenario())


@pytest.mark.parametrize("mbit_s", [0.5, 4])
def test_throughput_recovers_after_the_latency_rises(mbit_s: float) -> None:
    async def scenario() -> float:
        link = Link(mbit_s, round_trip_s=0.02)
        asyncio.get_running_loop().call_later(2, setattr, link, "round_trip_s", 0.6)
        return max(await link.call_workers(1000)) / link.sending_s(1000)

    assert run_in_virtual_time(scenario()) < 1.25
