"""With one Byzantine host, only the operator's plan runs, no other host is harmed, and errors name that host."""

from __future__ import annotations

import pytest

from tests.sim.byzantine_responses import ByzantineHost
from tests.sim.byzantine_responses import FalseResponse as ResponseKind
from tests.sim.byzantine_state import (
    Forgery,
    forge_attempt,
    forge_claim,
    forge_heartbeat,
    forge_on,
    forge_plan,
    forge_undone_marker,
)
from tests.sim.faults import Fault, FaultKind
from tests.sim.laptop import never_started
from tests.sim.scenario import run_scenario

FORGERIES = (forge_plan, forge_claim, forge_heartbeat, forge_undone_marker)


def crash_points() -> range:
    """Return call numbers that are spread over all phases of a restore."""
    return range(12, len(run_scenario(max_laptops=1).calls), 25)


def collateral_violations(number: int, host_name: str, lie: Forgery) -> list[str]:
    """Return the violations on the laptop and the honest hosts when the first laptop crashes in the given call."""
    scenario = run_scenario({number: Fault(FaultKind.DONE)}, between=forge_on(host_name, lie), max_laptops=3)
    return [
        violation
        for violation in scenario.violations
        if not violation.startswith((f"{host_name}: ", f"after a power cut: {host_name}: "))
    ]


@pytest.mark.parametrize("lie", FORGERIES, ids=lambda lie: lie.__name__)
def test_worker_cannot_influence_run(lie: Forgery) -> None:
    for number in crash_points():
        assert collateral_violations(number, "worker-1", lie) == []


@pytest.mark.parametrize("lie", FORGERIES[1:], ids=lambda lie: lie.__name__)
def test_one_master_cannot_block_a_run_by_a_claim(lie: Forgery) -> None:
    for number in crash_points():
        assert collateral_violations(number, "master-2", lie) == []


def test_master_with_forged_plan_is_named() -> None:
    for number in crash_points():
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)}, between=forge_on("master-2", forge_plan), max_laptops=2
        )
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "the masters have different plans" in violation
        assert "master-2 has" in violation


def test_master_with_forged_attempt_is_named() -> None:
    """The honest masters must be able to keep counting: their next attempt number must fit the digits they read."""
    for number in crash_points():
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)}, between=forge_on("master-2", forge_attempt), max_laptops=2
        )
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "master-2: attempt 999999999-eeeeee has taken over" in violation


@pytest.mark.parametrize("name", ["master-2", "worker-1"])
@pytest.mark.parametrize("lie", ResponseKind)
def test_byzantine_host_harms_no_other_host_and_is_named(name: str, lie: ResponseKind, sample) -> None:
    for since in {0, *sample((4, 9, 15, 24), 1, tuple(ResponseKind).index(lie))}:
        for times in (1, 10**6):
            scenario = run_scenario(byzantine=ByzantineHost(name, lie, since, times), max_laptops=3)
            assert scenario.violations == []
            errors = [session.error for session in scenario.sessions if session.error]
            assert all(name in error.message or never_started(error) for error in errors)
