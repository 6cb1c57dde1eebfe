"""Scenarios in which two laptops work at the same time."""

from __future__ import annotations

import asyncio

from orchestrator.core.inventory.inventory import Inventory
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.faults import Fate, Fault
from tests.sim.laptop import Ending, gives_word, restore, resume
from tests.sim.story import SILENCE_S, Story, judge


def race(head_start_s: float) -> tuple[list[Ending], Story]:
    """Let two operators restore the same cluster. The scenario's result describes the run that completes."""

    async def main() -> tuple[list[Ending], Story]:
        world = make_world()
        world.live()

        async def later() -> Ending:
            await asyncio.sleep(head_start_s)
            return await restore(world, make_plan(INVENTORY, OTHER_RUN, "ben@elsewhere"))

        sessions = await asyncio.gather(restore(world, make_plan(INVENTORY, RUN)), later())
        done = [run for session, run in zip(sessions, (RUN, OTHER_RUN), strict=True) if session.is_done]
        scenario = Story([session for session in sessions if session.is_done] or list(sessions))
        await judge(world, scenario, done[0] if done else RUN)
        return list(sessions), scenario

    return play(main())


def resume_meanwhile(at_s: float) -> tuple[Ending, Story]:
    """Resume a run from a second laptop, ``at_s`` seconds after the first started it and while the first is alive."""

    async def main() -> tuple[Ending, Story]:
        world = make_world()
        world.live()
        running = asyncio.create_task(restore(world, make_plan(INVENTORY, RUN)))
        await asyncio.sleep(at_s)
        session = await resume(world, RUN)
        scenario = Story([await running])
        await judge(world, scenario, RUN)
        return session, scenario

    return play(main())


def sleep_through(
    number: int, inventory: Inventory = INVENTORY, *, at: int = 1, for_s: float = SILENCE_S + 60
) -> tuple[Ending, Story]:
    """Suspend the first laptop before one of its calls or, if ``at`` is 2, before an action's response.

    Other laptops resume the run during and after the suspension.
    """

    async def main() -> tuple[Ending, Story]:
        world = make_world(inventory=inventory)
        world.live()
        faults = {number: Fault(Fate.SLEEPS, at=at, for_s=for_s)}
        sleeper = asyncio.create_task(restore(world, make_plan(inventory, RUN), faults))
        scenario = Story()
        while not (scenario.endings and scenario.is_done):
            await asyncio.sleep(SILENCE_S + 30)
            answers = await gives_word(world, RUN, scenario.endings[-1]) if scenario.endings else frozenset()
            scenario.endings.append(await resume(world, RUN, answers=answers))
        session = await sleeper
        await judge(world, scenario, RUN)
        return session, scenario

    return play(main())
