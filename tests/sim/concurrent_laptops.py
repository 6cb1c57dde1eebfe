"""Scenarios in which two laptops work at the same time."""

import asyncio

from orchestrator.core.inventory.inventory import Inventory
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.faults import Fault, FaultKind
from tests.sim.laptop import LaptopSession, confirm_hook_if_asked, restore, resume
from tests.sim.scenario import TAKEOVER_AFTER_S, ScenarioResult, check_final_state


def race(head_start_s: float) -> tuple[list[LaptopSession], ScenarioResult]:
    """Let two operators restore the same cluster. The scenario's result describes the run that completes."""

    async def main() -> tuple[list[LaptopSession], ScenarioResult]:
        world = make_world()
        world.start_ticking()

        async def later() -> LaptopSession:
            await asyncio.sleep(head_start_s)
            return await restore(world, make_plan(INVENTORY, OTHER_RUN, "ben@elsewhere"))

        sessions = await asyncio.gather(restore(world, make_plan(INVENTORY, RUN)), later())
        done = [run for session, run in zip(sessions, (RUN, OTHER_RUN), strict=True) if session.is_done]
        scenario = ScenarioResult([session for session in sessions if session.is_done] or list(sessions))
        await check_final_state(world, scenario, done[0] if done else RUN)
        return list(sessions), scenario

    return run_in_virtual_time(main())


def resume_concurrently(at_s: float) -> tuple[LaptopSession, ScenarioResult]:
    """Resume a run from a second laptop, ``at_s`` seconds after the first started it and while the first is alive."""

    async def main() -> tuple[LaptopSession, ScenarioResult]:
        world = make_world()
        world.start_ticking()
        running = asyncio.create_task(restore(world, make_plan(INVENTORY, RUN)))
        await asyncio.sleep(at_s)
        session = await resume(world, RUN)
        scenario = ScenarioResult([await running])
        await check_final_state(world, scenario, RUN)
        return session, scenario

    return run_in_virtual_time(main())


def sleep_through(
    number: int, inventory: Inventory = INVENTORY, *, at: int = 1, for_s: float = TAKEOVER_AFTER_S + 60
) -> tuple[LaptopSession, ScenarioResult]:
    """Suspend the first laptop before one of its calls or, if ``at`` is 2, before an action's response.

    Other laptops resume the run during and after the suspension.
    """

    async def main() -> tuple[LaptopSession, ScenarioResult]:
        world = make_world(inventory=inventory)
        world.start_ticking()
        faults = {number: Fault(FaultKind.SLEEPS, at=at, for_s=for_s)}
        sleeper = asyncio.create_task(restore(world, make_plan(inventory, RUN), faults))
        scenario = ScenarioResult()
        while not (scenario.sessions and scenario.is_done):
            await asyncio.sleep(TAKEOVER_AFTER_S + 30)
            answers = (
                await confirm_hook_if_asked(world, RUN, scenario.sessions[-1]) if scenario.sessions else frozenset()
            )
            scenario.sessions.append(await resume(world, RUN, answers=answers))
        session = await sleeper
        await check_final_state(world, scenario, RUN)
        return session, scenario

    return run_in_virtual_time(main())
