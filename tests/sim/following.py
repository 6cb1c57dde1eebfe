"""An operator who types every `next:` line as it is printed. From any state, that must end in a serving cluster."""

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
    """Run the first commands, then each next one. ``Story.did`` names the commands that were followed."""

    async def told() -> Story:
        world = make_world(vendor)
        world.live()
        story, typed = Story(endings=[await begin(world)]), []
        while step := await _next_step(world, story.endings[-1]):
            if len(typed) == MOST_COMMANDS:
                story.violations.append(f"following next: never ends: {' '.join(typed)}")
                break
            typed.append(step.words[0])
            story.endings.append(await _type(world, step, len(typed)))
        there = [host for host in world.hosts.values() if host.name not in world.gone_workers]
        wrong = [what for host in world.masters for what in serves(world, host)]
        wrong += [what for host in there for what in left_stopped(host)]
        story.violations += [f"following next: ends here: {what}" for what in wrong]
        story.violations += [what for what in world.witness.violations if "a command exits" in what]
        story.did = " ".join(typed)
        return story

    return play(told())


async def _next_step(world: World, ending: Ending) -> NextStep | None:
    """Return the command that the last one has printed. After a laptop has died, the operator asks `status`."""
    await asyncio.sleep(SILENCE_S)
    if ending.result and ending.plan:
        step = next_command(ending.plan, ending.result)
        return step if step.kind == "ours" else None  # kubectl: the operator looks at the cluster
    step = ending.error.next_step if ending.error else ours("status", ending.run or RUN)
    if ending.error and never_began(ending.error):
        return ours("plan")
    if step and step.words[0] == "status":
        found = await status(world, step.words[1])
        if "--watch" in found.ways[0].command.words:  # the operator watches until the holder's steps have ended
            await asyncio.sleep(20 * SILENCE_S)
            found = await status(world, step.words[1])
        return found.ways[0].command if found.is_open or found.sentence.startswith("UNDONE") else None
    return step


async def _type(world: World, step: NextStep, number: int) -> Ending:
    command, *words = step.words
    world.late = frozenset(_values("--late", words))
    world.inventory = world.inventory.leave_out(_values("--without", words))
    if command == "resume":
        return await resume(world, words[0])
    if command in ("abort", "rollback", "unlock"):
        return await take_back(world, cast(Kind, command), words[0])
    assert command in ("plan", "restore"), step
    plan = make_plan(world.inventory, f"{RUN}{number}", manual="manual" in words, serves=bool(world.quorum()))
    taken_over = _values("--take-over", words)
    return await (take_over(world, plan, taken_over[0]) if taken_over else restore(world, plan))


def _values(option: str, words: list[str]) -> list[str]:
    return [words[index + 1] for index, word in enumerate(words) if word == option]


# --- how stories begin ------------------------------------------------------------------------------------


def restoring(faults: Faults | None = None, *, disaster: bool = False) -> Beginning:
    """Return a restore with these faults. In a ``disaster``, two of three databases are destroyed before."""

    async def begin(world: World) -> Ending:
        for host in world.masters[:2] if disaster else ():
            host.end_etcd()
            host.disk.write(DB, "destroyed")
        return await restore(world, make_plan(INVENTORY, RUN, serves=not disaster), faults)

    return begin


def undoing(kind: Kind, first: Beginning, faults: Faults | None = None, *overrides: str) -> Beginning:
    """Return an undo with these faults, after another beginning."""

    async def begin(world: World) -> Ending:
        await first(world)
        await asyncio.sleep(SILENCE_S)
        return await take_back(world, kind, RUN, faults, frozenset(overrides))

    return begin


async def restoring_without_a_worker(world: World) -> Ending:
    """Restore a cluster whose worker is switched off for good."""
    world.gone_workers.add("worker-1")
    world.hosts["worker-1"].destroy()
    return await restoring()(world)


ROLLBACK_WITHOUT_QUORUM = undoing("rollback", restoring(disaster=True), None, "old-quorum")
