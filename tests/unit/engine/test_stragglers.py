"""The work on a master is cancelled as soon as the master is skipped."""

from __future__ import annotations

import asyncio
from itertools import chain, repeat
from types import SimpleNamespace

from orchestrator.engine.stragglers import Stragglers
from tests.sim.cluster import RUN, make_plan
from tests.sim.random_scenarios import with_late_master
from tests.support import builders


class Master:
    """A stand-in for a connection, on which every query ends with the same exit status."""

    def __init__(self, exit_code):
        self.exit_code = exit_code

    async def query(self, command):
        return SimpleNamespace(exit_code=self.exit_code)


async def test_work_is_cancelled_on_a_master_that_was_skipped_together_with_another() -> None:
    plan = make_plan(with_late_master(builders.inventory(5, 0)), RUN, manual=True)
    phase = next(phase for phase in plan.phases if phase.by_quorum)
    lost = frozenset(plan.masters[-2:])
    remotes = {name: Master(None if name in lost else 0) for name in plan.masters}
    delays_s = chain([0], repeat(0.1))  # the first master's watch wakes first, and skips both
    clock, reporter = SimpleNamespace(sleep=lambda _: asyncio.sleep(next(delays_s))), SimpleNamespace(note=print)
    stragglers = Stragglers(plan, "1-a1b2c3", remotes, reporter, clock, frozenset())

    async with asyncio.timeout(10):
        await asyncio.gather(
            *(stragglers.wait_or_skip_stragglers(phase, [host], asyncio.Event().wait()) for host in lost)
        )
    assert stragglers.hosts == lost
