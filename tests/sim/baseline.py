"""The baseline: a restore without faults, simulated once."""

from functools import cache

from tests.sim.scenario import ScenarioResult, run_scenario


@cache
def baseline() -> ScenarioResult:
    return run_scenario()
