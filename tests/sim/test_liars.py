"""With one Byzantine host, only the operator's plan runs, no other host is harmed, and errors name that host."""

from __future__ import annotations

import pytest

from tests.sim.faults import Fate, Fault
from tests.sim.laptop import never_began
from tests.sim.liars import (
    Lie,
    beats_for_ever,
    by,
    claims_another_run,
    makes_up_an_attempt,
    says_that_it_was_undone,
    tells_another_plan,
)
from tests.sim.lies import Liar
from tests.sim.lies import Lie as ResponseKind
from tests.sim.story import tell

FORGERIES = (tells_another_plan, claims_another_run, beats_for_ever, says_that_it_was_undone)


def crash_points() -> range:
    """Return call numbers that are spread over all phases of a restore."""
    return range(12, len(tell(most_laptops=1).calls), 25)


def collateral_violations(number: int, host_name: str, lie: Lie) -> list[str]:
    """Return the violations on the laptop and the honest hosts when the first laptop crashes in the given call."""
    scenario = tell({number: Fault(Fate.DONE)}, between=by(host_name, lie), most_laptops=3)
    return [
        violation
        for violation in scenario.violations
        if not violation.startswith((f"{host_name}: ", f"after a power cut: {host_name}: "))
    ]


@pytest.mark.parametrize("lie", FORGERIES, ids=lambda lie: lie.__name__)
def test_worker_cannot_influence_run(lie: Lie) -> None:
    for number in crash_points():
        assert collateral_violations(number, "worker-1", lie) == []


@pytest.mark.parametrize("lie", FORGERIES[1:], ids=lambda lie: lie.__name__)
def test_one_master_cannot_block_a_run_by_a_claim(lie: Lie) -> None:
    for number in crash_points():
        assert collateral_violations(number, "master-2", lie) == []


def test_master_with_forged_plan_is_named() -> None:
    for number in crash_points():
        scenario = tell({number: Fault(Fate.DONE)}, between=by("master-2", tells_another_plan), most_laptops=2)
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "the masters have different plans" in violation
        assert "master-2 has" in violation


def test_master_with_forged_attempt_is_named() -> None:
    """The honest masters must be able to keep counting: their next attempt number must fit the digits they read."""
    for number in crash_points():
        scenario = tell({number: Fault(Fate.DONE)}, between=by("master-2", makes_up_an_attempt), most_laptops=2)
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "master-2: attempt 999999999-eeeeee has taken over" in violation


@pytest.mark.parametrize("name", ["master-2", "worker-1"])
@pytest.mark.parametrize("lie", ResponseKind)
def test_byzantine_host_harms_no_other_host_and_is_named(name: str, lie: ResponseKind, sample) -> None:
    for since in {0, *sample((4, 9, 15, 24), 1, tuple(ResponseKind).index(lie))}:
        for times in (1, 10**6):
            scenario = tell(byzantine=Liar(name, lie, since, times), most_laptops=3)
            assert scenario.violations == []
            errors = [session.error for session in scenario.endings if session.error]
            assert all(name in error.message or never_began(error) for error in errors)
