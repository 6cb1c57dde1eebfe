"""Scenarios that abort, roll back or finish a restore. Both the restore and the undo may be interrupted."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from orchestrator.app.stored_runs.undo import UndoKind
from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.errors import OrchestratorError
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, LIVE, RUN, make_plan, make_world
from tests.sim.faults import Faults
from tests.sim.history import OLD
from tests.sim.host import DB, RESTORE_DB, STATE, VOLUME, SimHost, VendorBehaviour
from tests.sim.laptop import LaptopSession, confirm_hook_if_asked, never_started, restore, resume, undo_run
from tests.sim.scenario import (
    LATE_ACTIONS_S,
    TAKEOVER_AFTER_S,
    ScenarioResult,
    check_host_released,
    check_power_cut,
    check_restored,
    check_serving,
)
from tests.sim.world import World

MAX_LAPTOPS = 8


@dataclass(slots=True)
class _Operator:
    """An operator who undoes the run and follows the advice in errors. ``chosen`` is the undo that finally runs."""

    world: World
    wants: UndoKind
    chosen: UndoKind | None = None
    undo: str = ""
    last: LaptopSession | None = None

    async def try_next_laptop(self, faults: Faults) -> LaptopSession:
        """Run or resume the undo from a new laptop."""
        if self.undo:
            answers = await confirm_hook_if_asked(self.world, self.undo, self.last) if self.last else frozenset()
            session = await resume(self.world, self.undo, faults, answers)
        else:
            self.chosen = self.wants
            session = await undo_run(self.world, self.wants, RUN, faults)
            self.undo = session.run
        self.last = session
        if session.error:
            await self._follow_advice(session.error, faults)
        return session

    async def _follow_advice(self, error: OrchestratorError, faults: Faults) -> None:
        message, suggested = error.message, error.next_step.command if error.next_step else ""
        if never_started(error):
            self.chosen, self.undo = None if not self.undo else self.chosen, ""
        elif " undone" in message:
            self.undo = message.rpartition(" ")[2]
        elif (suggested == "rollback" or "`rollback`" in message) and not self.undo:
            self.wants = "rollback"
        elif suggested == "abort" and not self.undo:
            self.wants = "abort"
        elif suggested == "resume" and not self.undo and self.wants == "finish":
            session = await resume(self.world, RUN)
            while answers := await confirm_hook_if_asked(self.world, RUN, session):
                session = await resume(self.world, RUN, answers=answers)


def run_undo_scenario(
    wants: UndoKind,
    restore_faults: Faults,
    *faults: Faults,
    wait_s: float = TAKEOVER_AFTER_S,
    vendor: VendorBehaviour | None = None,
    inventory: Inventory = INVENTORY,
    between: Callable[[World], None] | None = None,
    max_laptops: int = MAX_LAPTOPS,
    late: frozenset[str] = frozenset(),
) -> ScenarioResult:
    """Run a scenario in which the first laptop restores with ``restore_faults`` and the others undo with ``faults``.

    ``between`` is called between the first laptop and the second. Before the undo, one laptop continues the restore
    without the masters in ``late``.
    """

    async def main() -> ScenarioResult:
        world = make_world(vendor, inventory)
        world.start_ticking()
        scenario, operator = ScenarioResult(), _Operator(world, wants)
        behaviour = world.masters[0].vendor
        plan = make_plan(inventory, RUN, manual=behaviour.idle, parks=behaviour.parks)
        scenario.restore_session = await restore(world, plan, restore_faults)
        if between:
            between(world)
        if late:
            await asyncio.sleep(wait_s)
            world.late = late
            await resume(world, RUN)
            world.late = frozenset()
        for number in range(max_laptops):
            await asyncio.sleep(wait_s)
            scenario.sessions.append(await operator.try_next_laptop(faults[number] if number < len(faults) else {}))
            if scenario.is_done or operator.chosen is None:
                break
        await check_final_undo_state(world, scenario, operator.chosen)
        return scenario

    return run_in_virtual_time(main())


async def check_final_undo_state(world: World, scenario: ScenarioResult, undo_kind: UndoKind | None) -> None:
    """Check the cluster after all late actions have finished, and again after a power cut."""
    scenario.commands, scenario.operation = world.checker.commands, undo_kind or "nothing"
    if undo_kind and not scenario.is_done:
        scenario.violations = [*world.checker.violations, f"{undo_kind} never finishes: {scenario.sessions[-1].error}"]
        return
    await asyncio.sleep(LATE_ACTIONS_S)
    hosts = [host for host in world.hosts.values() if host.name not in world.lost]
    violations = [
        problem for host in hosts for problem in (*check_host_released(host), *_check_leftovers(host, undo_kind))
    ]
    violations += _check_masters(world, undo_kind)
    violations += _check_hooks_undone(world, undo_kind)
    violations += await check_power_cut(world)
    violations += [f"after a power cut: {problem}" for problem in _check_masters(world, undo_kind)]
    scenario.violations = [*world.checker.violations, *violations]


def _check_masters(world: World, undo_kind: UndoKind | None) -> list[str]:
    if undo_kind == "finish":
        return check_restored(world)
    violations = []
    for host in world.masters:
        history = host.member_data()
        if history is None or history.log != OLD or not history.extends(LIVE):
            violations.append(f"{host.name} is not on its old data")
        elif host.disk.inode(DB) != host.first_inode:
            violations.append(f"{host.name} runs on a copy of its old data")
        violations += check_serving(world, host) if len(world.masters) > len(world.lost) else ()
        if host.disk.is_file(RESTORE_DB):
            violations.append(f"{host.name}: restore.db is still armed")
    return violations


def _check_hooks_undone(world: World, undo_kind: UndoKind | None) -> list[str]:
    """Return a violation for each location where a hook ran and its undo did not succeed."""
    ledger = world.checker.hooks
    if not isinstance(ledger.policy, VolumesHook) or not ledger.policy.undo or undo_kind not in ("abort", "rollback"):
        return []
    hook, undo_hook = ledger.policy.hook[0], ledger.policy.undo[0]
    locations = dict.fromkeys(execution.location for execution in ledger.executions if execution.program == hook)
    if ledger.confirmed_runs - {RUN}:
        return []
    return [
        f"{undo_hook} has not run on {location}"
        for location in locations
        if not ledger.has_succeeded(undo_hook, location)
    ]


def _check_leftovers(host: SimHost, undo_kind: UndoKind | None) -> list[str]:
    """Return a violation for each file that an undo has left and that the operator does not need."""
    if undo_kind != "finish":
        paths = [f"{STATE}/{RUN}/snapshot.db"] if undo_kind == "abort" else []
        return [f"{host.name}: {path} is left" for path in paths if host.disk.is_file(path)]
    paths_left = [path for path in host.disk.files_under(VOLUME) if f".kr-{RUN}" in path]
    # A restore.db with this suffix may belong to someone else, so `schedule.sh` keeps it.
    paths_left = [path for path in paths_left if f"/restore.db.kr-{RUN}-" not in path]
    paths_left += [path for path in host.disk.files_under(f"{STATE}/{RUN}") if "/snapshot.db" in path]
    return [f"{host.name}: finish has left {path}" for path in paths_left]
