"""Scenarios that abort, roll back or finish a restore. Both the restore and the undo may be interrupted."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from orchestrator.app.undo import Kind
from orchestrator.core.inventory.declared import VolumesHook
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.errors import OrchestratorError
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, LIVE, RUN, make_plan, make_world
from tests.sim.faults import Faults
from tests.sim.history import OLD
from tests.sim.host import ARMED, DB, STATE, VOLUME, SimHost, Vendor
from tests.sim.laptop import Ending, gives_word, never_began, restore, resume, take_back
from tests.sim.story import AFTERMATH_S, SILENCE_S, Story, left_stopped, lose_power, serves, wrong_now
from tests.sim.world import World

MOST_LAPTOPS = 8


@dataclass(slots=True)
class _Operator:
    """An operator who undoes the run and follows the advice in errors. ``chosen`` is the undo that finally runs."""

    world: World
    wants: Kind
    chosen: Kind | None = None
    undo: str = ""
    last: Ending | None = None

    async def try_next_laptop(self, faults: Faults) -> Ending:
        """Run or resume the undo from a new laptop."""
        if self.undo:
            answers = await gives_word(self.world, self.undo, self.last) if self.last else frozenset()
            session = await resume(self.world, self.undo, faults, answers)
        else:
            self.chosen = self.wants
            session = await take_back(self.world, self.wants, RUN, faults)
            self.undo = session.run
        self.last = session
        if session.error:
            await self._follow_advice(session.error, faults)
        return session

    async def _follow_advice(self, error: OrchestratorError, faults: Faults) -> None:
        message, suggested = error.message, error.next_step.words[0] if error.next_step else ""
        if never_began(error):
            self.chosen, self.undo = None if not self.undo else self.chosen, ""
        elif " undone" in message:
            self.undo = message.rpartition(" ")[2]
        elif (suggested == "rollback" or "`rollback`" in message) and not self.undo:
            self.wants = "rollback"
        elif suggested == "abort" and not self.undo:
            self.wants = "abort"
        elif suggested == "resume" and not self.undo and self.wants == "finish":
            session = await resume(self.world, RUN)
            while answers := await gives_word(self.world, RUN, session):
                session = await resume(self.world, RUN, answers=answers)


def tell_undo(
    wants: Kind,
    restore_faults: Faults,
    *faults: Faults,
    wait_s: float = SILENCE_S,
    vendor: Vendor | None = None,
    inventory: Inventory = INVENTORY,
    between: Callable[[World], None] | None = None,
    most_laptops: int = MOST_LAPTOPS,
    late: frozenset[str] = frozenset(),
) -> Story:
    """Run a scenario in which the first laptop restores with ``restore_faults`` and the others undo with ``faults``.

    ``between`` is called between the first laptop and the second. Before the undo, one laptop continues the restore
    without the masters in ``late``.
    """

    async def main() -> Story:
        world = make_world(vendor, inventory)
        world.live()
        scenario, operator = Story(), _Operator(world, wants)
        scenario.first = await restore(
            world, make_plan(inventory, RUN, manual=world.masters[0].vendor.idle), restore_faults
        )
        if between:
            between(world)
        if late:
            await asyncio.sleep(wait_s)
            world.late = late
            await resume(world, RUN)
            world.late = frozenset()
        for number in range(most_laptops):
            await asyncio.sleep(wait_s)
            scenario.endings.append(await operator.try_next_laptop(faults[number] if number < len(faults) else {}))
            if scenario.is_done or operator.chosen is None:
                break
        await judge_undo(world, scenario, operator.chosen)
        return scenario

    return play(main())


async def judge_undo(world: World, scenario: Story, undo_kind: Kind | None) -> None:
    """Check the cluster after all late actions have finished, and again after a power cut."""
    scenario.commands, scenario.did = world.witness.commands, undo_kind or "nothing"
    if undo_kind and not scenario.is_done:
        scenario.violations = [*world.witness.violations, f"{undo_kind} never finishes: {scenario.endings[-1].error}"]
        return
    await asyncio.sleep(AFTERMATH_S)
    hosts = [host for host in world.hosts.values() if host.name not in world.lost]
    violations = [problem for host in hosts for problem in (*left_stopped(host), *_check_leftovers(host, undo_kind))]
    violations += _check_masters(world, undo_kind)
    violations += _check_hooks_undone(world, undo_kind)
    violations += await lose_power(world)
    violations += [f"after a power cut: {problem}" for problem in _check_masters(world, undo_kind)]
    scenario.violations = [*world.witness.violations, *violations]


def _check_masters(world: World, undo_kind: Kind | None) -> list[str]:
    if undo_kind == "finish":
        return wrong_now(world)
    violations = []
    for host in world.masters:
        history = host.known()
        if history is None or history.log != OLD or not history.extends(LIVE):
            violations.append(f"{host.name} is not on its old data")
        elif host.disk.inode(DB) != host.first_inode:
            violations.append(f"{host.name} runs on a copy of its old data")
        violations += serves(world, host) if len(world.masters) > len(world.lost) else ()
        if host.disk.is_file(ARMED):
            violations.append(f"{host.name}: restore.db is still armed")
    return violations


def _check_hooks_undone(world: World, undo_kind: Kind | None) -> list[str]:
    """Return a violation for each location where a hook ran and its undo did not succeed."""
    ledger = world.witness.hooks
    if not isinstance(ledger.policy, VolumesHook) or not ledger.policy.undo or undo_kind not in ("abort", "rollback"):
        return []
    hook, undo_hook = ledger.policy.hook[0], ledger.policy.undo[0]
    locations = dict.fromkeys(execution.where for execution in ledger.ran if execution.program == hook)
    if ledger.words - {RUN}:
        return []
    return [
        f"{undo_hook} has not run on {location}"
        for location in locations
        if not ledger.has_succeeded(undo_hook, location)
    ]


def _check_leftovers(host: SimHost, undo_kind: Kind | None) -> list[str]:
    """Return a violation for each file that an undo has left and that the operator does not need."""
    if undo_kind != "finish":
        paths = [f"{STATE}/{RUN}/snapshot.db"] if undo_kind == "abort" else []
        return [f"{host.name}: {path} is left" for path in paths if host.disk.is_file(path)]
    paths_left = [path for path in host.disk.below(VOLUME) if f".kr-{RUN}" in path]
    # A restore.db with this suffix may belong to someone else, so `schedule.sh` keeps it.
    paths_left = [path for path in paths_left if f"/restore.db.kr-{RUN}-" not in path]
    paths_left += [path for path in host.disk.below(f"{STATE}/{RUN}") if "/snapshot.db" in path]
    return [f"{host.name}: finish has left {path}" for path in paths_left]
