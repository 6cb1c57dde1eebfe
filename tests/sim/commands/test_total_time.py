"""A result's total time is that of the command's own work."""

import asyncio

import pytest

from orchestrator.app.session import confirm, terminal
from tests.sim.clock import VirtualClock
from tests.sim.commands.site import simulate


def total_s_after_thinking(thinking_s):
    async def story(site):
        async def type_name():
            await asyncio.sleep(thinking_s)
            return site.world.inventory.cluster

        site.patch.setattr(confirm, "ask", terminal.ask)
        site.patch.setattr(terminal, "_read_line", type_name)
        site.patch.setattr(terminal, "SystemClock", VirtualClock)
        await site.back_up()
        return (await site.restore()).total_s

    return simulate(story)


def test_time_at_the_prompt_does_not_count():
    assert total_s_after_thinking(600) == pytest.approx(total_s_after_thinking(2), abs=20)
