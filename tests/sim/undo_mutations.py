"""Mutations of abort, rollback and finish, and of the code that makes data survive a power cut."""

import asyncio
from collections.abc import Callable, Iterator

from orchestrator.app.runs import execute
from orchestrator.app.stored_runs import undo as undoing
from orchestrator.app.stored_runs.undo import PlannedUndo, UndoKind
from orchestrator.core.model.plan import Phase, Probe, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.undo.target import UndoTarget
from orchestrator.core.runs.progress import step_failure_error
from orchestrator.engine import coordinator
from orchestrator.engine.coordinator import Coordinator
from tests.sim import host_scripts, undo_actions
from tests.sim.actions import ScriptCall
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, OTHER_RUN, RUN, make_plan, make_world
from tests.sim.disk import Disk
from tests.sim.faults import Fault, FaultKind, Faults
from tests.sim.host import DATA, SimHost
from tests.sim.laptop import LaptopSession, restore, resume, undo_run
from tests.sim.mutations import (
    DIED,
    DONE,
    KEEP,
    REBOOTS,
    STARTS_TOO_EARLY,
    Mutation,
    Patch,
    Phases,
    Scenarios,
    fault_in_each_call,
    mutate_plan,
    steps_named,
    without_faults,
    without_steps,
)
from tests.sim.next_commands import ROLLBACK_WITHOUT_QUORUM, follow_next_commands, initial_restore
from tests.sim.scenario import TAKEOVER_AFTER_S, ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.sim.units import ALL
from tests.sim.world import World

# --- scenarios --------------------------------------------------------------------------------------------


def crash_restore_at(step_name: str, fault: Fault = DONE) -> Faults:
    """Return a fault in the restore's first call to the given step."""
    calls = run_scenario(max_laptops=1).calls
    return {next(number for number, call in enumerate(calls) if call.name == step_name): fault}


def undone_at(kind: UndoKind, step_name: str, fault: Fault = DONE) -> Scenarios:
    """Return one scenario, in which the laptop crashes in the given step of the restore and nothing else fails."""
    return lambda: iter([run_undo_scenario(kind, crash_restore_at(step_name, fault), max_laptops=2)])


def finished_with_one_down() -> Iterator[ScenarioResult]:
    """Finish a run after one master has been stopped permanently."""

    def stop(world: World) -> None:
        for unit in ALL:
            world.masters[2].units.stop(unit)

    yield run_undo_scenario("finish", {}, between=stop, max_laptops=1)


def fault_in_each_undo_call(kind: UndoKind, *step_names: str, fault: Fault) -> Scenarios:
    """Return one scenario per call of the undo to any of these steps, with the fault in that call.

    The restore completes before the undo starts.
    """

    def scenarios() -> Iterator[ScenarioResult]:
        for number, call in enumerate(run_undo_scenario(kind, {}, max_laptops=1).calls):
            if call.name in step_names:
                yield run_undo_scenario(kind, {}, {number: fault}, max_laptops=4)

    return scenarios


def late_action_during_abort() -> Iterator[ScenarioResult]:
    """Let an action of the restore start while the abort is already running."""
    for step_name in ("stop.hold", "stop.unit.kublr", KEEP):
        for after_s in (1.0, 2.0, 3.0, 5.0):
            yield run_undo_scenario(
                "abort", crash_restore_at(step_name, Fault(FaultKind.AFTER_SETTLE, after_s=after_s)), max_laptops=2
            )


def power_cuts_while_committed() -> Iterator[ScenarioResult]:
    """Reboot a master just as the restore is scheduled on it, and crash the laptop at the same time."""
    calls = run_scenario(max_laptops=1).calls
    for number, call in enumerate(calls):
        if call.name == "commit.schedule":
            late = Fault(FaultKind.LATE, at=4)
            yield run_scenario({number - 3: Fault(FaultKind.REBOOTS, after_s=4.0), number: late}, max_laptops=4)


def one_master_claimed_by_other_run() -> Iterator[ScenarioResult]:
    """Crash a run's laptops once all masters but one are released. Start another run, then resume the first."""

    first_dies = crash_restore_at("release.claim")
    resumed = [call.name for call in run_scenario(first_dies, max_laptops=2).sessions[1].link.calls]
    second_dies = {resumed.index("release.hosts"): DONE}

    async def main() -> ScenarioResult:
        world = make_world()
        world.start_ticking()
        scenario = ScenarioResult()
        await restore(world, make_plan(INVENTORY, RUN), first_dies)
        await asyncio.sleep(TAKEOVER_AFTER_S)
        await resume(world, RUN, second_dies)
        await asyncio.sleep(TAKEOVER_AFTER_S)
        scenario.sessions.append(await restore(world, make_plan(INVENTORY, OTHER_RUN)))
        scenario.sessions.append(await resume(world, RUN))
        scenario.violations = list(world.checker.violations)
        return scenario

    yield run_in_virtual_time(main())


# --- mutations --------------------------------------------------------------------------------------------


def mutate_undo_plan(kind: UndoKind, change: Callable[[Phases], None]) -> Callable[[Patch], None]:
    """Return a mutation of the planner for this kind of undo."""
    plan = undoing._PLANNERS[kind]

    def changed(undone: UndoTarget) -> tuple[Phase, ...]:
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
        phases[PhaseName.COMMIT] = without_steps(phases[PhaseName.COMMIT], name).model_copy(update={"barrier": None})
        steps = tuple(without_precondition(step) for step in start.steps)
        phases[PhaseName.START] = start.model_copy(update={"steps": steps, "barrier": None})

    return change


def finish_unverified(phases: Phases) -> None:
    phases[PhaseName.START] = phases[PhaseName.START].model_copy(update={"barrier": None})


def skip_fencing(patch: Patch) -> None:
    async def fence(undoing: PlannedUndo) -> None: ...

    async def in_claim(host: SimHost, call: ScriptCall, undone: str) -> None: ...

    patch.setattr(undoing, "_fence", fence)
    patch.setattr(host_scripts, "_fence", in_claim)


def forget_restore_db(patch: Patch) -> None:
    patch.setattr(undo_actions, "set_aside", lambda host, armed, undone, call: None)


def remove_in_place(patch: Patch) -> None:
    """Delete the old data under its own name, without renaming it first."""

    async def unkeep(world: World, host: SimHost, call: ScriptCall) -> int:
        kept, undone = call["kept"], call["undone"]
        if not host.disk.is_dir(kept):
            return 0
        before = host.disk.text(f"{call.state}/{undone}/kept.sums").splitlines()
        if sorted(host_scripts.checksums(host, kept)) != sorted(before):
            call.print_line("refused: it has changed")
            return host_scripts.REFUSED
        await undo_actions.remove_all(host, kept, call)
        return 0

    patch.setitem(undo_actions.UNDO_ACTIONS, "release/unkeep.sh", unkeep)


def rename_the_list_unflushed(patch: Patch) -> None:
    flush = Disk.sync
    patch.setattr(Disk, "sync", lambda self, *paths: flush(self, *(path for path in paths if "/kept" not in path)))


def skip_commit_checks(phases: Phases) -> None:
    commit = phases[PhaseName.COMMIT]
    steps = tuple(step.model_copy(update={"done_if": None}) for step in commit.steps)
    phases[PhaseName.COMMIT] = commit.model_copy(update={"steps": steps})


def leak_lock_to_service(phases: Phases) -> None:
    start = phases[PhaseName.START]
    services = steps_named(start, "start.services")
    leaking = {
        service.id: service.model_copy(update={"act": service.act.model_copy(update={"leaves_daemon": False})})
        for service in services
    }
    steps = tuple(leaking.get(step.id, step) for step in start.steps)
    phases[PhaseName.START] = start.model_copy(update={"steps": steps})


def claim_a_majority(patch: Patch) -> None:
    steps, barrier = Coordinator._run_steps, Coordinator._wait_at_barrier

    async def majority_steps(self: Coordinator, phase: Phase) -> None:
        if phase.name is not PhaseName.CLAIM:
            return await steps(self, phase)
        results = [result for step in phase.steps for result in await self._runner.run(step, phase=phase)]
        if sum(result.ok for result in results) <= len(results) // 2:
            raise step_failure_error(phase.name, [result for result in results if not result.ok], self.plan.run)
        return None

    async def skip_claim_barrier(self: Coordinator, phase: Phase, probe: Probe) -> None:
        if phase.name is not PhaseName.CLAIM:
            await barrier(self, phase, probe)

    patch.setattr(Coordinator, "_run_steps", majority_steps)
    patch.setattr(Coordinator, "_wait_at_barrier", skip_claim_barrier)


HANGS = Fault(FaultKind.HANGS, for_s=30)


def hide_held_masters(patch: Patch) -> None:
    patch.setattr(execute, "still_down", lambda *_: {})


def always_resume(patch: Patch) -> None:
    patch.setattr(coordinator, "with_fallback", lambda error, *_, **__: error)


def stuck_rollback() -> Iterator[ScenarioResult]:
    """Roll back to data that was modified after it was set aside, so that the run fails with every master held."""

    async def begin(world: World) -> LaptopSession:
        await initial_restore()(world)
        world.masters[0].disk.write(f"{DATA}.kr-{RUN}/snap/db", "changed")
        return await undo_run(world, "rollback", RUN)

    yield follow_next_commands(begin)


UNDO_MUTATIONS = {
    "a failed run does not report the held masters": Mutation(
        hide_held_masters, stuck_rollback, "without reporting that the host is held"
    ),
    "next: is always resume": Mutation(
        always_resume, lambda: iter([follow_next_commands(ROLLBACK_WITHOUT_QUORUM)]), "following next: never finishes"
    ),
    "a rollback starts each master as it gets its old data back": Mutation(
        mutate_undo_plan("rollback", start_each_as_it_is_swapped),
        fault_in_each_undo_call("rollback", "commit.swap", fault=HANGS),
        STARTS_TOO_EARLY,
    ),
    "an abort starts what is still scheduled": Mutation(
        mutate_undo_plan("abort", start_without("commit.unschedule")),
        undone_at("abort", "start.lift", fault=Fault(FaultKind.LOST)),
        "is not on its old data",
    ),
    "an abort starts on the copy of the old data": Mutation(
        mutate_undo_plan("abort", start_without("commit.putback")),
        undone_at("abort", "commit.schedule"),
        "runs on a copy of its old data",
    ),
    "a finish removes before it proves": Mutation(
        mutate_undo_plan("finish", finish_unverified),
        finished_with_one_down,
        "before all members agree",
    ),
    "the undone run is not fenced": Mutation(skip_fencing, late_action_during_abort, "two runs are active at once"),
    "a rollback leaves restore.db where it is": Mutation(
        forget_restore_db, undone_at("rollback", "start.lift"), "restore.db exists"
    ),
    "old data is deleted without a rename": Mutation(
        remove_in_place, fault_in_each_undo_call("finish", "release.unkeep", fault=DIED), "it has changed"
    ),
    "a rename comes before the flush": Mutation(
        rename_the_list_unflushed,
        fault_in_each_call(KEEP, "keep/is_set_aside.sh", fault=REBOOTS),
        "the list of the replaced files is missing",
    ),
    "a restore.db lost in a power cut counts as scheduled": Mutation(
        mutate_plan(skip_commit_checks), power_cuts_while_committed, "is not that file"
    ),
    "a majority of claims is enough": Mutation(
        claim_a_majority, one_master_claimed_by_other_run, "two runs are active at once"
    ),
    "a service inherits the lock of the action that started it": Mutation(
        mutate_plan(leak_lock_to_service), without_faults(), "never finishes"
    ),
}
