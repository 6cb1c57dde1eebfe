"""Mutation tests: each mutation of the product must cause the expected violation."""

import pytest

from tests.sim.byzantine_mutations import BYZANTINE_MUTATIONS
from tests.sim.faults import Fault, FaultKind
from tests.sim.mutations import MUTATIONS, Mutation, settle_without_waiting
from tests.sim.scenario import run_scenario
from tests.sim.undo_mutations import UNDO_MUTATIONS
from tests.sim.undo_scenario import run_undo_scenario

ALL = MUTATIONS | UNDO_MUTATIONS | BYZANTINE_MUTATIONS


def first_violation(mutation: Mutation) -> str:
    """Return the first violation that exposes the mutation, or an empty string if no scenario exposes it."""
    for scenario in mutation.scenarios():
        if matches := [violation for violation in scenario.violations if mutation.expected in violation]:
            return matches[0]
    return ""


@pytest.mark.full
@pytest.mark.parametrize("name", ALL)
def test_mutation_is_caught(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    mutation = ALL[name]
    assert first_violation(mutation) == "", "the scenarios must pass without the mutation"
    mutation.apply(monkeypatch)
    caught = first_violation(mutation)
    assert caught
    print(f"{name}: {caught}")


def test_settle_without_waiting_is_harmless(monkeypatch: pytest.MonkeyPatch, sample) -> None:
    """An action may still run after the next laptop has settled: later actions wait for its lock and recheck under it.

    The wait in settle is therefore only a second safeguard, and removing it causes no violation. Settle must still
    record the new attempt, or no run can continue.
    """
    settle_without_waiting(monkeypatch)
    calls = [number for number, call in enumerate(run_scenario(max_laptops=1).calls) if call.verb == "act"]
    for number in sample(calls, 1, 0):
        late = {number: Fault(FaultKind.LATE, at=2)}
        assert run_scenario(late, max_laptops=3).violations == []
        assert run_undo_scenario("abort", late, max_laptops=2).violations == []
