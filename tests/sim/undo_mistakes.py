"""Mutations of abort, rollback and finish, and of the code that makes data survive a power cut."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator

from orchestrator.app import running
from orchestrator.app import undo as undoing
from orchestrator.app.undo import Kind, Undoing
from orchestrator.core.model.plan import Phase, Probe, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.undo.target import Undone
from orchestrator.core.runs.progress import failure_of
from orchestrator.engine import coordinator
from orchestrator.engine.coordinator import Coordinator
from tests.sim import programs, undo_acts
from tests.sim.acts import Call
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.disk import Disk
from tests.sim.faults import Fate, Fault, Faults
from tests.sim.following import ROLLBACK_WITHOUT_QUORUM, follow, restoring
from tests.sim.host import DATA, SimHost
from tests.sim.laptop import Ending, restore, resume, take_back
from tests.sim.mistakes import (
    DIED,
    DONE,
    KEEP,
    NOT_ALL,
    REBOOTS,
    Mistake,
    Patch,
    Phases,
    Stories,
    in_each,
    once,
    only,
    replanned,
    without,
)
from tests.sim.story import SILENCE_S, Story, tell
from tests.sim.undoing import tell_undo
from tests.sim.units import ALL
from tests.sim.world import World

# --- scenarios --------------------------------------------------------------------------------------------


def crash_restore_at(step_name: str, fault: Fault = DONE) -> Faults:
    """Return a fault in the restore's first call to the given step."""
    calls = tell(most_laptops=1).calls
    return {next(number for number, call in enumerate(calls) if call.what == step_name): fault}


def undone_at(kind: Kind, step_name: str, fault: Fault = DONE) -> Stories:
    """Return one scenario, in which the laptop crashes in the given step of the restore and nothing else fails."""
    return lambda: iter([tell_undo(kind, crash_restore_at(step_name, fault), most_laptops=2)])


def finished_with_one_down() -> Iterator[Story]:
    """Finish a run after one master has been stopped permanently."""

    def stop(world: World) -> None:
        for unit in ALL:
            world.masters[2].units.stop(unit)

    yield tell_undo("finish", {}, between=stop, most_laptops=1)


def fault_in_each_undo_call(kind: Kind, *step_names: str, fault: Fault) -> Stories:
    """Return one scenario per call of the undo to any of these steps, with the fault in that call.

    The restore completes before the undo starts.
    """

    def scenarios() -> Iterator[Story]:
        for number, call in enumerate(tell_undo(kind, {}, most_laptops=1).calls):
            if call.what in step_names:
                yield tell_undo(kind, {}, {number: fault}, most_laptops=4)

    return scenarios


def late_action_during_abort() -> Iterator[Story]:
    """Let an action of the restore start while the abort is already running."""
    for step_name in ("stop.hold", "stop.unit.kublr", KEEP):
        for after_s in (1.0, 2.0, 3.0, 5.0):
            yield tell_undo(
                "abort", crash_restore_at(step_name, Fault(Fate.AFTER_SETTLE, after_s=after_s)), most_laptops=2
            )


def power_cuts_while_committed() -> Iterator[Story]:
    """Reboot a master just as the restore is scheduled on it, and crash the laptop at the same time."""
    calls = tell(most_laptops=1).calls
    for number, call in enumerate(calls):
        if call.what == "commit.schedule":
            late = Fault(Fate.LATE, at=4)
            yield tell({number - 3: Fault(Fate.REBOOTS, after_s=4.0), number: late}, most_laptops=4)


def one_master_claimed_by_other_run() -> Iterator[Story]:
    """Crash a run's laptops once all masters but one are released. Start another run, then resume the first."""

    first_dies = crash_restore_at("release.claim")
    resumed = [call.what for call in tell(first_dies, most_laptops=2).endings[1].line.calls]
    second_dies = {resumed.index("release.hosts"): DONE}

    async def main() -> Story:
        world = make_world()
        world.live()
        scenario = Story()
        await restore(world, make_plan(INVENTORY, RUN), first_dies)
        await asyncio.sleep(SILENCE_S)
        await resume(world, RUN, second_dies)
        await asyncio.sleep(SILENCE_S)
        scenario.endings.append(await restore(world, make_plan(INVENTORY, OTHER_RUN)))
        scenario.endings.append(await resume(world, RUN))
        scenario.violations = list(world.witness.violations)
        return scenario

    yield play(main())


# --- mutations --------------------------------------------------------------------------------------------


def mutate_undo_plan(kind: Kind, change: Callable[[Phases], None]) -> Callable[[Patch], None]:
    """Return a mutation of the planner for this kind of undo."""
    plan = undoing._PLANNERS[kind]

    def changed(undone: Undone) -> tuple[Phase, ...]:
        phases = {phase.name: phase for phase in plan(undone)}
        change(phases)
        return tuple(phases.values())

    return lambda patch: patch.setitem(undoing._PLANNERS, kind, changed)


def without_precondition(step: Step) -> Step:
    return step.model_copy(update={"requires": None})


def start_each_as_it_is_swapped(phases: Phases) -> None:
    commit, start = phases[PhaseName.COMMIT], phases[PhaseName.START]
    steps = (*commit.steps, *(without_precondition(step) for step in start.steps))
    phases[PhaseName.COMMIT] = commit.model_copy(update={"steps": steps})
    phases[PhaseName.START] = start.model_copy(update={"steps": ()})


def start_without(name: str) -> Callable[[Phases], None]:
    """Leave out one step of the commit phase, and every check that the step is done."""

    def change(phases: Phases) -> None:
        start = phases[PhaseName.START]
        phases[PhaseName.COMMIT] = without(phases[PhaseName.COMMIT], name).model_copy(update={"barrier": None})
        steps = tuple(without_precondition(step) for step in start.steps)
        phases[PhaseName.START] = start.model_copy(update={"steps": steps, "barrier": None})

    return change


def finish_unproven(phases: Phases) -> None:
    phases[PhaseName.START] = phases[PhaseName.START].model_copy(update={"barrier": None})


def skip_fencing(patch: Patch) -> None:
    async def fence(undoing: Undoing) -> None: ...

    async def in_claim(host: SimHost, call: Call, undone: str) -> None: ...

    patch.setattr(undoing, "_fence", fence)
    patch.setattr(programs, "_fence", in_claim)


def forget_restore_db(patch: Patch) -> None:
    patch.setattr(undo_acts, "set_aside", lambda host, armed, undone, call: None)


def remove_in_place(patch: Patch) -> None:
    """Delete the old data under its own name, without renaming it first."""

    async def unkeep(world: World, host: SimHost, call: Call) -> int:
        kept, undone = call["kept"], call["undone"]
        if not host.disk.is_folder(kept):
            return 0
        before = host.disk.text(f"{call.state}/{undone}/kept.sums").splitlines()
        if sorted(programs.sums(host, kept)) != sorted(before):
            call.say("refused: it has changed")
            return programs.REFUSED
        await undo_acts.remove_all(host, kept, call)
        return 0

    patch.setitem(undo_acts.UNDO_ACTS, "release/unkeep.sh", unkeep)


def rename_the_list_unflushed(patch: Patch) -> None:
    flush = Disk.sync
    patch.setattr(Disk, "sync", lambda self, *paths: flush(self, *(path for path in paths if "/kept" not in path)))


def skip_commit_checks(phases: Phases) -> None:
    commit = phases[PhaseName.COMMIT]
    steps = tuple(step.model_copy(update={"done_if": None}) for step in commit.steps)
    phases[PhaseName.COMMIT] = commit.model_copy(update={"steps": steps})


def leak_lock_to_service(phases: Phases) -> None:
    start = phases[PhaseName.START]
    services = only(start, "start.services")
    leaking = {
        service.id: service.model_copy(update={"act": service.act.model_copy(update={"leaves_daemon": False})})
        for service in services
    }
    steps = tuple(leaking.get(step.id, step) for step in start.steps)
    phases[PhaseName.START] = start.model_copy(update={"steps": steps})


def claim_a_majority(patch: Patch) -> None:
    steps, barrier = Coordinator._steps, Coordinator._barrier

    async def majority_steps(self: Coordinator, phase: Phase) -> None:
        if phase.name is not PhaseName.CLAIM:
            return await steps(self, phase)
        results = [result for step in phase.steps for result in await self._runner.run(step, phase=phase)]
        if sum(result.ok for result in results) <= len(results) // 2:
            raise failure_of(phase.name, [result for result in results if not result.ok], self.plan.run)
        return None

    async def skip_claim_barrier(self: Coordinator, phase: Phase, probe: Probe) -> None:
        if phase.name is not PhaseName.CLAIM:
            await barrier(self, phase, probe)

    patch.setattr(Coordinator, "_steps", majority_steps)
    patch.setattr(Coordinator, "_barrier", skip_claim_barrier)


HANGS = Fault(Fate.HANGS, for_s=30)


def hide_held_masters(patch: Patch) -> None:
    patch.setattr(running, "still_down", lambda *_: {})


def always_resume(patch: Patch) -> None:
    patch.setattr(coordinator, "with_way_out", lambda error, *_: error)


def stuck_rollback() -> Iterator[Story]:
    """Roll back to data that was modified after it was set aside, so that the run fails with every master held."""

    async def begin(world: World) -> Ending:
        await restoring()(world)
        world.masters[0].disk.write(f"{DATA}.kr-{RUN}/snap/db", "changed")
        return await take_back(world, "rollback", RUN)

    yield follow(begin)


UNDO_MISTAKES = {
    "a failed run does not report the held masters": Mistake(
        hide_held_masters, stuck_rollback, "without reporting that the host is held"
    ),
    "next: is always resume": Mistake(
        always_resume, lambda: iter([follow(ROLLBACK_WITHOUT_QUORUM)]), "following next: never finishes"
    ),
    "a rollback starts each master as it gets its old data back": Mistake(
        mutate_undo_plan("rollback", start_each_as_it_is_swapped),
        fault_in_each_undo_call("rollback", "commit.swap", fault=HANGS),
        NOT_ALL,
    ),
    "an abort starts what is still scheduled": Mistake(
        mutate_undo_plan("abort", start_without("commit.unschedule")),
        undone_at("abort", "start.lift", fault=Fault(Fate.LOST)),
        "is not on its old data",
    ),
    "an abort starts on the copy of the old data": Mistake(
        mutate_undo_plan("abort", start_without("commit.putback")),
        undone_at("abort", "commit.schedule"),
        "runs on a copy of its old data",
    ),
    "a finish removes before it proves": Mistake(
        mutate_undo_plan("finish", finish_unproven),
        finished_with_one_down,
        "before all members agree",
    ),
    "the undone run is not fenced": Mistake(skip_fencing, late_action_during_abort, "two runs are active at once"),
    "a rollback leaves restore.db where it is": Mistake(
        forget_restore_db, undone_at("rollback", "start.lift"), "restore.db exists"
    ),
    "old data is deleted without a rename": Mistake(
        remove_in_place, fault_in_each_undo_call("finish", "release.unkeep", fault=DIED), "it has changed"
    ),
    "a rename comes before the flush": Mistake(
        rename_the_list_unflushed,
        in_each(KEEP, "keep/is_set_aside.sh", fault=REBOOTS),
        "the list of the old files is missing",
    ),
    "a restore.db lost in a power cut counts as scheduled": Mistake(
        replanned(skip_commit_checks), power_cuts_while_committed, "is not that file"
    ),
    "a majority of claims is enough": Mistake(
        claim_a_majority, one_master_claimed_by_other_run, "two runs are active at once"
    ),
    "a service inherits the lock of the action that started it": Mistake(
        replanned(leak_lock_to_service), once(), "never finishes"
    ),
}
