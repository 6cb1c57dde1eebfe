"""Interrupt hooks for persistent volumes at every call: a hook runs again only if it reported a failure."""

from functools import cache
from itertools import product

import pytest

from orchestrator.core.inventory.declared import HookPlace
from orchestrator.core.inventory.inventory import Inventory
from tests.sim.baseline import baseline
from tests.sim.concurrent_laptops import sleep_through
from tests.sim.conftest import Sampler
from tests.sim.faults import CRASHES, CallRecord, Fault, FaultKind
from tests.sim.hooks import POLICIES
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.support import builders

PLACES = tuple(HookPlace)
AROUND = 4
"""Number of calls before the phase and after it that also get a fault."""


def with_hook(place: HookPlace, *, rerunnable: bool = False) -> Inventory:
    return builders.inventory(3, 1, volumes=POLICIES[place].model_copy(update={"rerunnable": rerunnable}))


@cache
def calls(place: HookPlace) -> list[CallRecord]:
    scenario = run_scenario(inventory=with_hook(place))
    assert (scenario.violations, scenario.errors) == ([], [""])
    assert scenario.leftovers == baseline().leftovers
    return scenario.calls


def hook_call_numbers(place: HookPlace) -> list[int]:
    is_hook_call = [call.name.startswith("volumes.") for call in calls(place)]
    first, last = is_hook_call.index(True), len(is_hook_call) - 1 - is_hook_call[::-1].index(True)
    return list(range(first - AROUND, last + AROUND + 1))


def assert_completes(scenario: ScenarioResult) -> None:
    assert scenario.violations == [], (scenario.errors, [session.error for session in scenario.sessions])
    assert scenario.leftovers == baseline().leftovers


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("fault_kind", FaultKind)
def test_restore_survives_any_fault_around_hook(place: HookPlace, fault_kind: FaultKind, sample: Sampler) -> None:
    for number in sample(hook_call_numbers(place), 2, tuple(FaultKind).index(fault_kind)):
        for after_s in (0.0, 20.0) if fault_kind is FaultKind.AFTER_SETTLE else (0.4,):
            fault = Fault(fault_kind, at=2, after_s=after_s, for_s=200)
            assert_completes(run_scenario({number: fault}, inventory=with_hook(place)))


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("fault_kind", CRASHES)
def test_third_laptop_completes_after_two_crash_in_hook(
    place: HookPlace, fault_kind: FaultKind, sample: Sampler
) -> None:
    """The second laptop finds a hook with an unknown result."""
    for number in sample(hook_call_numbers(place), 4, CRASHES.index(fault_kind)):
        for second in sample(range(8, 30, 5), 1, CRASHES.index(fault_kind)):
            assert_completes(
                run_scenario(
                    {number: Fault(FaultKind.DIED, at=2)}, {second: Fault(fault_kind, at=2)}, inventory=with_hook(place)
                )
            )


@pytest.mark.parametrize("place", PLACES)
def test_failed_hook_runs_again_on_resume(place: HookPlace) -> None:
    scenario = run_scenario(inventory=with_hook(place), hook_exit_codes=(3, 4, 5))
    assert_completes(scenario)
    assert scenario.errors[:-1] == ["HaltedError"] * (len(scenario.errors) - 1)
    assert scenario.resumes == (3 if place is HookPlace.LAPTOP else 1)
    error = scenario.sessions[0].error
    assert error is not None
    assert error.message.endswith("`resume` runs it again, and with --volumes-done skips it as done")


@pytest.mark.parametrize("place", PLACES)
def test_interrupted_hook_reruns_only_if_rerunnable(place: HookPlace) -> None:
    hook_call = next(
        n for n, call in enumerate(calls(place)) if call.name == "volumes.hook" and call.verb in ("hook", "act")
    )
    scenario = run_scenario({hook_call: Fault(FaultKind.DIED, at=2)}, inventory=with_hook(place, rerunnable=True))
    assert_completes(scenario)
    assert scenario.errors == ["", ""]
    not_rerunnable = run_scenario({hook_call: Fault(FaultKind.DIED, at=2)}, inventory=with_hook(place))
    assert_completes(not_rerunnable)
    assert not_rerunnable.errors == ["", "HaltedError", ""]
    error = not_rerunnable.sessions[1].error
    assert error is not None
    assert error.message.endswith("resume with --volumes-done once its work is done")


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("fault_kind", [FaultKind.LOST, FaultKind.DONE, FaultKind.DIED, FaultKind.LATE])
def test_abort_undoes_started_hook(place: HookPlace, fault_kind: FaultKind, sample: Sampler) -> None:
    inventory = with_hook(place)
    for number in sample(hook_call_numbers(place)[: -AROUND - 1], 5, CRASHES.index(fault_kind), thinning=1):
        scenario = run_undo_scenario("abort", {number: Fault(fault_kind, at=2)}, inventory=inventory)
        assert scenario.violations == [], calls(place)[number]
        assert scenario.operation == "abort"


@pytest.mark.parametrize("place", PLACES)
def test_rollback_survives_any_fault(place: HookPlace, sample: Sampler) -> None:
    inventory = with_hook(place)
    first = run_undo_scenario("rollback", {}, inventory=inventory)
    assert (first.violations, first.errors) == ([], [""])
    undo_calls = [number for number, call in enumerate(first.calls) if call.name.startswith("volumes.undo")]
    for index, fault_kind in enumerate(
        (FaultKind.LOST, FaultKind.DONE, FaultKind.DIED, FaultKind.LATE, FaultKind.REBOOTS, FaultKind.FULL)
    ):
        for number in sample(undo_calls, 1, index):
            scenario = run_undo_scenario(
                "rollback", {}, {number: Fault(fault_kind, at=2, after_s=0.4)}, inventory=inventory
            )
            assert scenario.violations == [], (first.calls[number], fault_kind, scenario.errors)
            assert scenario.operation == "rollback"


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("lost", ["master-1", "master-2"])
def test_master_lost_during_hook_is_left_out(place: HookPlace, lost: str, sample: Sampler) -> None:
    """Every other master has the same record of a hook on the laptop."""
    for number in sample(hook_call_numbers(place), 5, 2 * (lost == "master-2"), thinning=1):
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)}, inventory=with_hook(place), between=lambda world: world.lose(lost)
        )
        assert scenario.violations == [], (calls(place)[number], scenario.errors)


@pytest.mark.parametrize("place", PLACES)
def test_laptop_that_slept_through_resume_runs_no_hook(place: HookPlace, sample: Sampler) -> None:
    """The laptop had recorded the hook's start on every master. While it slept, the operator confirmed that the
    hook's work is done, and the cluster started again.
    """
    for number, at in sample(list(product(hook_call_numbers(place), (1, 2))), 5, 0, thinning=1):
        session, scenario = sleep_through(number, with_hook(place), at=at, for_s=400)
        assert scenario.violations == [], calls(place)[number]
        assert type(session.error).__name__ == "LockedError", calls(place)[number]
