"""Interrupt an abort, rollback or finish at every call: the cluster ends on the old or only the restored data."""

import asyncio
from collections import Counter
from functools import cache

import pytest

from orchestrator.app.stored_runs.undo import UndoKind
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.conftest import Sampler
from tests.sim.faults import CRASHES, CallRecord, Fault, FaultKind, Faults
from tests.sim.laptop import restore, resume, undo_run
from tests.sim.random_scenarios import run_seed
from tests.sim.scenario import TAKEOVER_AFTER_S, ScenarioResult, run_scenario
from tests.sim.undo_scenario import check_final_undo_state, run_undo_scenario

UNDO_CASES: tuple[tuple[UndoKind, str], ...] = (
    ("abort", "stop.unit.kublr"),
    ("abort", "keep.copy"),
    ("abort", "commit.schedule"),
    ("rollback", ""),
    ("finish", ""),
)
"""Each undo, with the step at whose first call the restore's laptop crashed. An empty step means no crash."""
CRASH_FAULTS = [
    Fault(FaultKind.DONE),
    Fault(FaultKind.DIED, at=2),
    Fault(FaultKind.LATE),
    Fault(FaultKind.AFTER_SETTLE, after_s=3),
]
HOST_FAULTS = [Fault(FaultKind.FULL, at=2), Fault(FaultKind.HANGS, for_s=90), Fault(FaultKind.REBOOTS, after_s=0.4)]


@cache
def restore_calls() -> list[CallRecord]:
    return run_scenario().calls


def faults_stopping_at(what: str) -> Faults:
    return (
        {next(n for n, call in enumerate(restore_calls()) if call.name == what): Fault(FaultKind.DONE)} if what else {}
    )


@cache
def undo_calls(kind: UndoKind, what: str) -> list[CallRecord]:
    """Return the calls of an undo without faults."""
    scenario = run_undo_scenario(kind, faults_stopping_at(what))
    assert scenario.violations == []
    assert (scenario.operation, scenario.errors) == (kind, [""])
    return scenario.calls


@pytest.mark.parametrize(("kind", "what"), UNDO_CASES)
@pytest.mark.parametrize("fault", CRASH_FAULTS, ids=lambda fault: str(fault.kind))
def test_undo_survives_laptop_crash_in_any_action(kind: UndoKind, what: str, fault: Fault, sample: Sampler) -> None:
    changing = [number for number, call in enumerate(undo_calls(kind, what)) if call.verb not in ("look", "read")]
    for number in sample(changing, 3, CRASH_FAULTS.index(fault)):
        assert_undone(kind, what, number, fault)


@pytest.mark.parametrize(("kind", "what"), UNDO_CASES)
@pytest.mark.parametrize("fault", HOST_FAULTS, ids=lambda fault: str(fault.kind))
def test_undo_survives_any_fault_of_a_host(kind: UndoKind, what: str, fault: Fault, sample: Sampler) -> None:
    for number in sample(range(len(undo_calls(kind, what))), 8, HOST_FAULTS.index(fault)):
        assert_undone(kind, what, number, fault)


def assert_undone(kind: UndoKind, what: str, number: int, fault: Fault) -> None:
    scenario = run_undo_scenario(kind, faults_stopping_at(what), {number: fault})
    assert (scenario.operation, scenario.violations) == (kind, []), undo_calls(kind, what)[number]


def test_restore_interrupted_at_any_call_can_be_undone(sample: Sampler) -> None:
    """Abort before the first start, roll back after it. Before the first lock there is nothing to undo."""
    undo_counts = Counter[str]()
    crashes = [
        (number, fault_kind)
        for number, call in enumerate(restore_calls())
        for fault_kind in CRASHES
        if fault_kind is FaultKind.LOST or call.verb not in ("look", "read")
    ]
    for number, fault_kind in sample(crashes, 17, 0, thinning=1):
        scenario = run_undo_scenario("abort", {number: Fault(fault_kind, at=2, after_s=3)})
        assert scenario.violations == [], restore_calls()[number]
        undo_counts[scenario.operation] += 1
    assert min(undo_counts["abort"], undo_counts["rollback"]) > 5


def test_laptop_that_slept_through_abort_is_fenced(sample: Sampler) -> None:
    acts = [n for n, call in enumerate(restore_calls()) if call.name.startswith(("stop.", "keep.", "commit."))]
    for number in sample(acts, 5, 0, thinning=1):
        error, scenario = sleep_through_abort(number)
        assert scenario.violations == [], restore_calls()[number]
        assert error == "LockedError", restore_calls()[number]


def sleep_through_abort(number: int) -> tuple[str, ScenarioResult]:
    """Return the error type of the laptop that slept, and the result of the abort scenario."""

    async def main() -> tuple[str, ScenarioResult]:
        world = make_world()
        world.start_ticking()
        scenario = ScenarioResult()
        faults = {number: Fault(FaultKind.SLEEPS, for_s=TAKEOVER_AFTER_S + 60)}
        sleeper = asyncio.create_task(restore(world, make_plan(INVENTORY, RUN), faults))
        while not (scenario.sessions and scenario.is_done):
            await asyncio.sleep(TAKEOVER_AFTER_S + 30)
            undo = next((session.run for session in scenario.sessions if session.run), "")
            scenario.sessions.append(await (resume(world, undo) if undo else undo_run(world, "abort", RUN)))
        session = await sleeper
        await check_final_undo_state(world, scenario, "abort")
        return type(session.error).__name__, scenario

    return run_in_virtual_time(main())


def test_restore_survives_reboot_between_verification_and_rename_of_restore_db() -> None:
    """With seed 3945, the host is restoring again when the action starts. Its restore must not stay incomplete."""
    assert run_seed(3945).violations == ()
