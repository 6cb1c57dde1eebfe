"""A barrier does not wait for a process that kubelet started at the last moment, and that nothing would stop."""

import pytest

from tests.sim.faults import Fault, FaultKind
from tests.sim.host import VendorBehaviour
from tests.sim.scenario import run_scenario
from tests.sim.undo_scenario import run_undo_scenario

DELAYS_S = (0.1, 0.4, 0.7, 1.1, 1.6)


def straggler(delay_s):
    return VendorBehaviour(idle=True, late_api_s=delay_s, late_api_lifetime_s=10**6)


def sweeps(scenario):
    return [number for number, call in enumerate(scenario.calls) if call.name.startswith("attempt.sweep.")]


@pytest.mark.parametrize("delay_s", DELAYS_S)
def test_restore_stops_a_process_that_starts_late(delay_s):
    scenario = run_scenario(vendor=straggler(delay_s), max_laptops=1)
    assert (scenario.is_done, scenario.violations) == (True, [])


@pytest.mark.parametrize("delay_s", DELAYS_S)
def test_rollback_stops_a_process_that_starts_late(delay_s):
    scenario = run_undo_scenario("rollback", {}, vendor=straggler(delay_s), max_laptops=1)
    assert (scenario.is_done, scenario.violations) == (True, [])


def test_hosts_that_stay_down_are_not_swept():
    assert sweeps(run_scenario(max_laptops=1)) == []


@pytest.mark.parametrize(
    "fault",
    [
        Fault(FaultKind.HANGS, for_s=20),
        Fault(FaultKind.UNREACHABLE, for_s=400),
        Fault(FaultKind.DIED),
        Fault(FaultKind.AFTER_SETTLE, after_s=8.0),
    ],
    ids=lambda fault: fault.kind,
)
def test_delayed_sweep_kills_nothing_that_is_restored(fault):
    first, *_ = sweeps(run_scenario(vendor=straggler(1.1), max_laptops=1))
    scenario = run_scenario({first: fault}, vendor=straggler(1.1))
    assert (scenario.is_done, scenario.violations) == (True, [])
