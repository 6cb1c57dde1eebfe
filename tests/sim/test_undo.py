"""Interrupt an abort, rollback or finish at every call: the cluster ends on the old or only the restored data."""

from __future__ import annotations

import asyncio
from collections import Counter
from functools import cache

import pytest

from orchestrator.app.undo import Kind
from tests.sim.chance import run
from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.conftest import Some
from tests.sim.faults import CRASHES, Called, Fate, Fault, Faults
from tests.sim.laptop import restore, resume, take_back
from tests.sim.story import SILENCE_S, Story, tell
from tests.sim.undoing import judge_undo, tell_undo

UNDO_CASES: tuple[tuple[Kind, str], ...] = (
    ("abort", "stop.unit.kublr"),
    ("abort", "keep.copy"),
    ("abort", "commit.schedule"),
    ("rollback", ""),
    ("finish", ""),
)
"""Each undo, with the step at whose first call the restore's laptop crashed. An empty step means no crash."""
CRASH_FAULTS = [Fault(Fate.DONE), Fault(Fate.DIED, at=2), Fault(Fate.LATE), Fault(Fate.AFTER_SETTLE, after_s=3)]
HOST_FAULTS = [Fault(Fate.FULL, at=2), Fault(Fate.HANGS, for_s=90), Fault(Fate.REBOOTS, after_s=0.4)]


@cache
def restore_calls() -> list[Called]:
    return tell().calls


def crash_at(what: str) -> Faults:
    return {next(n for n, call in enumerate(restore_calls()) if call.what == what): Fault(Fate.DONE)} if what else {}


@cache
def undo_calls(kind: Kind, what: str) -> list[Called]:
    """Return the calls of an undo without faults."""
    scenario = tell_undo(kind, crash_at(what))
    assert scenario.violations == []
    assert (scenario.did, scenario.errors) == (kind, [""])
    return scenario.calls


@pytest.mark.parametrize(("kind", "what"), UNDO_CASES)
@pytest.mark.parametrize("fault", CRASH_FAULTS, ids=lambda fault: str(fault.kind))
def test_undo_survives_laptop_crash_in_any_action(kind: Kind, what: str, fault: Fault, sample: Some) -> None:
    changing = [number for number, call in enumerate(undo_calls(kind, what)) if call.verb not in ("look", "read")]
    for number in sample(changing, 3, CRASH_FAULTS.index(fault)):
        assert_undone(kind, what, number, fault)


@pytest.mark.parametrize(("kind", "what"), UNDO_CASES)
@pytest.mark.parametrize("fault", HOST_FAULTS, ids=lambda fault: str(fault.kind))
def test_undo_survives_any_fault_of_a_host(kind: Kind, what: str, fault: Fault, sample: Some) -> None:
    for number in sample(range(len(undo_calls(kind, what))), 8, HOST_FAULTS.index(fault)):
        assert_undone(kind, what, number, fault)


def assert_undone(kind: Kind, what: str, number: int, fault: Fault) -> None:
    scenario = tell_undo(kind, crash_at(what), {number: fault})
    assert (scenario.did, scenario.violations) == (kind, []), undo_calls(kind, what)[number]


@pytest.mark.parametrize("fault_kind", CRASHES)
def test_restore_interrupted_at_any_call_can_be_undone(fault_kind: Fate, sample: Some) -> None:
    """Abort before the first start, roll back after it. Before the first claim there is nothing to undo."""
    undo_counts = Counter[str]()
    calls = [
        n for n, call in enumerate(restore_calls()) if fault_kind is Fate.LOST or call.verb not in ("look", "read")
    ]
    for number in sample(calls, 3, CRASHES.index(fault_kind), thinning=1):
        scenario = tell_undo("abort", {number: Fault(fault_kind, at=2, after_s=3)})
        assert scenario.violations == [], restore_calls()[number]
        undo_counts[scenario.did] += 1
    assert min(undo_counts["abort"], undo_counts["rollback"]) > 5


def test_laptop_that_slept_through_abort_is_fenced() -> None:
    acts = [n for n, call in enumerate(restore_calls()) if call.what.startswith(("stop.", "keep.", "commit."))]
    for number in acts[::2]:
        error, scenario = sleep_through_abort(number)
        assert scenario.violations == [], restore_calls()[number]
        assert error == "LockedError", restore_calls()[number]


def sleep_through_abort(number: int) -> tuple[str, Story]:
    """Return the error type of the laptop that slept, and the result of the abort scenario."""

    async def main() -> tuple[str, Story]:
        world = make_world()
        world.live()
        scenario = Story()
        faults = {number: Fault(Fate.SLEEPS, for_s=SILENCE_S + 60)}
        sleeper = asyncio.create_task(restore(world, make_plan(INVENTORY, RUN), faults))
        while not (scenario.endings and scenario.is_done):
            await asyncio.sleep(SILENCE_S + 30)
            undo = next((session.run for session in scenario.endings if session.run), "")
            scenario.endings.append(await (resume(world, undo) if undo else take_back(world, "abort", RUN)))
        session = await sleeper
        await judge_undo(world, scenario, "abort")
        return type(session.error).__name__, scenario

    return play(main())


def test_restore_survives_reboot_between_proof_and_rename_of_restore_db() -> None:
    """With seed 3945, the host is restoring again when the action starts. Its restore must not stay incomplete."""
    assert run(3945).violations == ()
