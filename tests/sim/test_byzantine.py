"""With one Byzantine host, only the operator's plan runs, no other host is harmed, and errors name that host."""

from collections.abc import Sequence
from itertools import product
from zlib import crc32

import pytest

from tests.sim.baseline import baseline
from tests.sim.byzantine_responses import ByzantineHost
from tests.sim.byzantine_responses import FalseResponse as ResponseKind
from tests.sim.byzantine_state import (
    Forgery,
    forge_attempt,
    forge_heartbeat,
    forge_on,
    forge_plan,
    forge_run_lock,
    forge_undone_marker,
)
from tests.sim.conftest import Sampler
from tests.sim.faults import Fault, FaultKind
from tests.sim.laptop import never_started
from tests.sim.scenario import run_scenario

FORGERIES = (forge_plan, forge_run_lock, forge_heartbeat, forge_undone_marker)


@pytest.fixture
def crash_points(request: pytest.FixtureRequest, sample: Sampler) -> Sequence[int]:
    """Call numbers that are spread over the phases of a restore. Each test gets a different sample."""
    return sample(range(12, len(baseline().calls), 25), 2, crc32(request.node.name.encode()), thinning=1)


def collateral_violations(number: int, host_name: str, lie: Forgery) -> list[str]:
    """Return the violations on the laptop and the honest hosts when the first laptop crashes in the given call."""
    scenario = run_scenario({number: Fault(FaultKind.DONE)}, between=forge_on(host_name, lie), max_laptops=3)
    return [
        violation
        for violation in scenario.violations
        if not violation.startswith((f"{host_name}: ", f"after a power cut: {host_name}: "))
    ]


@pytest.mark.parametrize("lie", FORGERIES, ids=lambda lie: lie.__name__)
def test_worker_cannot_influence_run(lie: Forgery, crash_points: Sequence[int]) -> None:
    for number in crash_points:
        assert collateral_violations(number, "worker-1", lie) == []


@pytest.mark.parametrize("lie", FORGERIES[1:], ids=lambda lie: lie.__name__)
def test_one_master_cannot_block_a_run_by_a_lock(lie: Forgery, crash_points: Sequence[int]) -> None:
    for number in crash_points:
        assert collateral_violations(number, "master-2", lie) == []


def test_master_with_forged_plan_is_reported(crash_points: Sequence[int]) -> None:
    for number in crash_points:
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)}, between=forge_on("master-2", forge_plan), max_laptops=2
        )
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "the masters have different plans" in violation
        assert "master-2 has" in violation


def test_master_with_forged_attempt_is_reported(crash_points: Sequence[int]) -> None:
    """The honest masters must be able to keep counting: their next attempt number must fit the digits they read."""
    for number in crash_points:
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)}, between=forge_on("master-2", forge_attempt), max_laptops=2
        )
        assert not scenario.is_done
        (violation,) = scenario.violations
        assert "master-2: attempt 999999999-eeeeee has taken over" in violation


@pytest.mark.parametrize("name", ["master-2", "worker-1"])
@pytest.mark.parametrize("lie", ResponseKind)
def test_byzantine_host_harms_no_other_host_and_is_reported(name: str, lie: ResponseKind, sample) -> None:
    starts = list(product((0, 4, 9, 15, 24), (1, 10**6)))
    for since, times in sample(starts, 5, tuple(ResponseKind).index(lie), thinning=1):
        scenario = run_scenario(byzantine=ByzantineHost(name, lie, since, times), max_laptops=3)
        assert scenario.violations == []
        errors = [session.error for session in scenario.sessions if session.error]
        assert all(name in error.message or never_started(error) for error in errors)
