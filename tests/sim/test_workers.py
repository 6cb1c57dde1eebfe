"""Restart several workers: each is restarted, and at most one batch is out of service, whatever interrupts the run."""

from __future__ import annotations

from functools import cache

import pytest

from orchestrator.core.inventory.declared import Restart
from orchestrator.engine import rolling
from tests.sim.conftest import Sampler
from tests.sim.faults import Fault, FaultKind
from tests.sim.scenario import run_scenario
from tests.support import builders

TWO_BATCHES = builders.inventory(3, 4, batch=2)


@cache
def restart_calls() -> list[int]:
    calls = run_scenario(inventory=TWO_BATCHES).calls
    numbers = [number for number, call in enumerate(calls) if call.name == "workers.restart"]
    assert len(numbers) == len(TWO_BATCHES.workers)
    return numbers


@pytest.mark.parametrize(("restart", "batch"), [(Restart.SERVICES, 1), (Restart.PODS, "50%")])
def test_workers_can_be_restarted_by_their_services(restart: Restart, batch: int | str) -> None:
    assert run_scenario(inventory=builders.inventory(3, 4, restart=restart, batch=batch)).violations == []


@pytest.mark.parametrize("kind", [FaultKind.DONE, FaultKind.AFTER_SETTLE, FaultKind.UNREACHABLE, FaultKind.SLEEPS])
def test_fault_in_a_batch_does_not_widen_the_outage(kind: FaultKind, sample: Sampler) -> None:
    for number in sample(restart_calls(), 1, 1):
        assert run_scenario({number: Fault(kind)}, inventory=TWO_BATCHES).violations == []


@pytest.mark.parametrize("restart", [Restart.REBOOT, Restart.SERVICES])
def test_oversized_batch_is_a_violation(restart: Restart, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rolling, "islice", lambda hosts, size: hosts)
    scenario = run_scenario(inventory=builders.inventory(3, 3, restart=restart, batch=2))
    assert scenario.violations == ["3 workers restart at once"]
