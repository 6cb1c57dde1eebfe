"""An operator who runs every `next:` line as printed. From any state, this must lead to a serving cluster."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import cast

from orchestrator.app.stored_runs.undo import UndoKind
from orchestrator.cli.choices import Choices, apply_step
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.report.runs.result import next_command
from orchestrator.errors import NextStep, suggest_command
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.faults import Faults
from tests.sim.host import DB, VendorBehaviour
from tests.sim.laptop import LaptopSession, never_started, restore, resume, status, take_over, undo_run
from tests.sim.scenario import TAKEOVER_AFTER_S, ScenarioResult, check_host_released, check_serving
from tests.sim.world import World

MAX_COMMANDS = 8
InitialCommands = Callable[[World], Awaitable[LaptopSession]]


def follow_next_commands(begin: InitialCommands, vendor: VendorBehaviour | None = None) -> ScenarioResult:
    """Run the initial commands, then each suggested one. ``ScenarioResult.operation`` lists the suggested commands."""

    async def main() -> ScenarioResult:
        world = make_world(vendor)
        world.start_ticking()
        scenario, typed = ScenarioResult(sessions=[await begin(world)]), []
        while step := await _next_step(world, scenario.sessions[-1]):
            if len(typed) == MAX_COMMANDS:
                scenario.violations.append(f"following next: never finishes: {' '.join(typed)}")
                break
            typed.append(step.command)
            scenario.sessions.append(await _run_command(world, step, len(typed)))
        hosts = [host for host in world.hosts.values() if host.name not in world.gone_workers]
        problems = [violation for host in world.masters for violation in check_serving(world, host)]
        problems += [violation for host in hosts for violation in check_host_released(host)]
        scenario.violations += [f"after following next: {violation}" for violation in problems]
        scenario.violations += [violation for violation in world.checker.violations if "a command exits" in violation]
        scenario.operation = " ".join(typed)
        return scenario

    return run_in_virtual_time(main())


async def _next_step(world: World, session: LaptopSession) -> NextStep | None:
    """Return the command that the previous one suggested. After a laptop crash, the operator runs `status`."""
    await asyncio.sleep(TAKEOVER_AFTER_S)
    if session.result and session.plan:
        step = next_command(session.plan, session.result, IN_RUNBOOK)
        return step if step.kind == "ours" else None  # a kubectl command only inspects the cluster
    step = session.error.next_step if session.error else suggest_command("status", session.run or RUN)
    if session.error and never_started(session.error):
        return suggest_command("plan")
    if step and step.command == "status":
        outlook = await status(world, step.arguments[0])
        if "watch" in outlook.choices[0].step.options:  # the operator watches until the holder's steps have ended
            await asyncio.sleep(20 * TAKEOVER_AFTER_S)
            outlook = await status(world, step.arguments[0])
        return outlook.choices[0].step if outlook.is_open or outlook.sentence.startswith("UNDONE") else None
    return step


async def _run_command(world: World, step: NextStep, number: int) -> LaptopSession:
    command = step.command
    world.late = frozenset(_option_values(step, "late"))
    world.inventory = world.inventory.leave_out(_option_values(step, "without"))
    if command == "resume":
        return await resume(world, step.arguments[0])
    if command in ("abort", "rollback", "unlock"):
        return await undo_run(world, cast(UndoKind, command), step.arguments[0])
    assert command in ("plan", "restore"), step
    plan = make_plan(
        world.inventory,
        f"{RUN}{number}",
        manual="manual" in _option_values(step, "strategy"),
        serves=bool(world.quorum()),
    )
    taken_over = _option_values(step, "take_over")
    return await (take_over(world, plan, taken_over[0]) if taken_over else restore(world, plan))


def _option_values(step: NextStep, option: str) -> tuple[str, ...]:
    suggested = apply_step(step, Choices(), "prod.yml")
    assert suggested, step
    return cast(tuple[str, ...], suggested.options.get(option, ()))


# --- initial commands of scenarios ------------------------------------------------------------------------


def initial_restore(faults: Faults | None = None, *, disaster: bool = False) -> InitialCommands:
    """Return a restore with these faults. In a ``disaster``, two of the three databases are destroyed first."""

    async def begin(world: World) -> LaptopSession:
        for host in world.masters[:2] if disaster else ():
            host.kill_etcd()
            host.disk.write(DB, "destroyed")
        return await restore(world, make_plan(INVENTORY, RUN, serves=not disaster), faults)

    return begin


def initial_undo(
    kind: UndoKind, first: InitialCommands, faults: Faults | None = None, *overrides: str
) -> InitialCommands:
    """Return an undo with these faults, which runs after the commands of ``first``."""

    async def begin(world: World) -> LaptopSession:
        await first(world)
        await asyncio.sleep(TAKEOVER_AFTER_S)
        return await undo_run(world, kind, RUN, faults, frozenset(overrides))

    return begin


async def restore_without_worker(world: World) -> LaptopSession:
    """Restore a cluster whose worker is permanently switched off."""
    world.gone_workers.add("worker-1")
    world.hosts["worker-1"].destroy()
    return await initial_restore()(world)


ROLLBACK_WITHOUT_QUORUM = initial_undo("rollback", initial_restore(disaster=True), None, "old-quorum")
