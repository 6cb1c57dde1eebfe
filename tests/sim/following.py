"""An operator who runs every `next:` line as printed. From any state, this must lead to a serving cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import cast

from orchestrator.app.undo import Kind
from orchestrator.core.report.result import next_command
from orchestrator.errors import NextStep, ours
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.faults import Faults
from tests.sim.host import DB, Vendor
from tests.sim.laptop import Ending, never_began, restore, resume, status, take_back, take_over
from tests.sim.story import SILENCE_S, Story, left_stopped, serves
from tests.sim.world import World

MOST_COMMANDS = 8
Beginning = Callable[[World], Awaitable[Ending]]


def follow(begin: Beginning, vendor: Vendor | None = None) -> Story:
    """Run the initial commands, then each suggested one. ``ScenarioResult.operation`` lists the suggested commands."""

    async def main() -> Story:
        world = make_world(vendor)
        world.live()
        scenario, typed = Story(endings=[await begin(world)]), []
        while step := await _next_step(world, scenario.endings[-1]):
            if len(typed) == MOST_COMMANDS:
                scenario.violations.append(f"following next: never finishes: {' '.join(typed)}")
                break
            typed.append(step.words[0])
            scenario.endings.append(await _run_command(world, step, len(typed)))
        hosts = [host for host in world.hosts.values() if host.name not in world.gone_workers]
        problems = [violation for host in world.masters for violation in serves(world, host)]
        problems += [violation for host in hosts for violation in left_stopped(host)]
        scenario.violations += [f"after following next: {violation}" for violation in problems]
        scenario.violations += [violation for violation in world.witness.violations if "a command exits" in violation]
        scenario.did = " ".join(typed)
        return scenario

    return play(main())


async def _next_step(world: World, session: Ending) -> NextStep | None:
    """Return the command that the previous one suggested. After a laptop crash, the operator runs `status`."""
    await asyncio.sleep(SILENCE_S)
    if session.result and session.plan:
        step = next_command(session.plan, session.result)
        return step if step.kind == "ours" else None  # a kubectl command only inspects the cluster
    step = session.error.next_step if session.error else ours("status", session.run or RUN)
    if session.error and never_began(session.error):
        return ours("plan")
    if step and step.words[0] == "status":
        outlook = await status(world, step.words[1])
        if "--watch" in outlook.ways[0].command.words:  # the operator watches until the holder's steps have ended
            await asyncio.sleep(20 * SILENCE_S)
            outlook = await status(world, step.words[1])
        return outlook.ways[0].command if outlook.is_open or outlook.sentence.startswith("UNDONE") else None
    return step


async def _run_command(world: World, step: NextStep, number: int) -> Ending:
    command, *words = step.words
    world.late = frozenset(_option_values("--late", words))
    world.inventory = world.inventory.leave_out(_option_values("--without", words))
    if command == "resume":
        return await resume(world, words[0])
    if command in ("abort", "rollback", "unlock"):
        return await take_back(world, cast(Kind, command), words[0])
    assert command in ("plan", "restore"), step
    plan = make_plan(world.inventory, f"{RUN}{number}", manual="manual" in words, serves=bool(world.quorum()))
    taken_over = _option_values("--take-over", words)
    return await (take_over(world, plan, taken_over[0]) if taken_over else restore(world, plan))


def _option_values(option: str, words: list[str]) -> list[str]:
    return [words[index + 1] for index, word in enumerate(words) if word == option]


# --- initial commands of scenarios ------------------------------------------------------------------------


def restoring(faults: Faults | None = None, *, disaster: bool = False) -> Beginning:
    """Return a restore with these faults. In a ``disaster``, two of the three databases are destroyed first."""

    async def begin(world: World) -> Ending:
        for host in world.masters[:2] if disaster else ():
            host.end_etcd()
            host.disk.write(DB, "destroyed")
        return await restore(world, make_plan(INVENTORY, RUN, serves=not disaster), faults)

    return begin


def undoing(kind: Kind, first: Beginning, faults: Faults | None = None, *overrides: str) -> Beginning:
    """Return an undo with these faults, which runs after the commands of ``first``."""

    async def begin(world: World) -> Ending:
        await first(world)
        await asyncio.sleep(SILENCE_S)
        return await take_back(world, kind, RUN, faults, frozenset(overrides))

    return begin


async def restoring_without_a_worker(world: World) -> Ending:
    """Restore a cluster whose worker is permanently switched off."""
    world.gone_workers.add("worker-1")
    world.hosts["worker-1"].destroy()
    return await restoring()(world)


ROLLBACK_WITHOUT_QUORUM = undoing("rollback", restoring(disaster=True), None, "old-quorum")
