"""A master falls behind: the others serve without it, and a later attempt restores it."""

import re
from functools import cache
from itertools import product
from typing import Any

import pytest

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.inventory.inventory import Inventory
from tests.sim.cluster import INVENTORY
from tests.sim.conftest import Sampler
from tests.sim.faults import Fault, FaultKind, Faults
from tests.sim.host import DB, STATE, VendorBehaviour
from tests.sim.host_scripts import now_s
from tests.sim.invariants import SHARED_ETCD_SIZE
from tests.sim.random_scenarios import with_late_master
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.sim.world import World
from tests.support import builders

MANUAL, POLICY = VendorBehaviour(idle=True), with_late_master(INVENTORY)
GONE = Fault(FaultKind.UNREACHABLE, for_s=600.0)
LATE_FAULTS = {
    "briefly unreachable": Fault(FaultKind.UNREACHABLE, for_s=60.0),
    "long unreachable": GONE,
    "reboots": Fault(FaultKind.REBOOTS, after_s=0.4),
}


@cache
def baseline() -> ScenarioResult:
    return run_scenario(vendor=MANUAL, inventory=POLICY)


def calls_at(*step_names: str) -> list[int]:
    return [number for number, call in enumerate(baseline().calls) if call.name in step_names]


@pytest.mark.parametrize("fault", LATE_FAULTS.values(), ids=LATE_FAULTS)
def test_a_quorum_serves_without_a_late_master(fault: Fault, sample: Sampler) -> None:
    """Whatever the late master was doing, the run stays open until the next laptop has started that master."""
    for number in sample(
        calls_at("start.lift", "start.services"), 3, list(LATE_FAULTS.values()).index(fault), thinning=1
    ):
        late, serving = baseline().calls[number].host, list[set[str]]()

        def record_serving(world: World, serving: list[set[str]] = serving) -> None:
            serving.append({host.name for host in world.masters if host.responds and world.api_ready(host)})

        scenario = run_scenario({number: fault}, vendor=MANUAL, inventory=POLICY, between=record_serving)
        assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers)
        assert f"{late} is not started yet" in str(scenario.sessions[0].error)
        assert serving[0] >= {"master-1", "master-2", "master-3"} - {late}


def serving_after(faults: Faults, inventory: Inventory = POLICY, **more: Any) -> tuple[ScenarioResult, set[str]]:
    """Run a scenario that must succeed. Return it with the masters that serve after its first laptop has exited."""
    serving: list[set[str]] = []

    def record_serving(world: World) -> None:
        serving.append({host.name for host in world.masters if host.responds and world.api_ready(host)})

    scenario = run_scenario(faults, vendor=MANUAL, inventory=inventory, between=record_serving, **more)
    assert (scenario.violations, scenario.is_done) == ([], True)
    return scenario, serving[0]


@pytest.mark.parametrize(
    "fault", [Fault(FaultKind.FULL), Fault(FaultKind.HANGS, for_s=110.0)], ids=["full disk", "hangs"]
)
def test_quorum_serves_without_reachable_master_that_fails_to_start(fault: Fault) -> None:
    scenario, serving = serving_after({calls_at("start.services")[0]: fault})
    assert "master-1 is not started yet" in str(scenario.sessions[0].error)
    assert serving == {"master-2", "master-3"}


def test_failed_lift_does_not_block_other_masters() -> None:
    assert serving_after({calls_at("start.lift")[-1]: Fault(FaultKind.FULL)})[1] == {"master-1", "master-2"}


def test_master_frozen_in_api_phase_does_not_block_controllers() -> None:
    scenario, _ = serving_after({calls_at("api.proven")[-1]: GONE})
    assert "master-3 is not started yet" in str(scenario.sessions[0].error)
    assert "release.hold" in {call.name for call in scenario.calls}
    assert scenario.leftovers == baseline().leftovers


def pause_and_lose_master(inventory: Inventory) -> tuple[Inventory, Faults]:
    """Return the inventory with a volume pause, and a fault that makes master-3 unreachable during the pause."""
    policies = inventory.policies.model_copy(update={"volumes": Volumes.PAUSE})
    inventory = inventory.model_copy(update={"policies": policies})
    calls = run_scenario(vendor=MANUAL, inventory=inventory).calls
    pause = next(number for number, call in enumerate(calls) if call.name == "volumes.pause")
    last = max(number for number, call in enumerate(calls[:pause]) if call.host == "master-3")
    return inventory, {last: Fault(FaultKind.UNREACHABLE, after_s=20.0, for_s=600.0)}


def test_quorum_serves_without_master_unreachable_since_pause() -> None:
    inventory, faults = pause_and_lose_master(POLICY)
    assert serving_after(faults, inventory)[1] == {"master-1", "master-2"}


def test_only_unreachable_master_is_suggested_for_without() -> None:
    inventory, faults = pause_and_lose_master(INVENTORY)
    error = str(serving_after(faults, inventory)[0].sessions[0].error)
    assert re.findall(r"--without (\S+)", error) == ["master-3"]


def test_halted_run_suggests_resume_late() -> None:
    scenario, _ = serving_after({first_call("start.services", INVENTORY): Fault(FaultKind.FULL)}, INVENTORY)
    assert scenario.sessions[0].error.tasks[0].step.options == {"late": ["master-1"]}


def test_resume_late_continues_without_late_master() -> None:
    """By default the run waits. `resume --late` continues, and the following `resume` starts the late master."""

    def choose(world: World) -> None:
        world.late = frozenset(("master-1",)) - world.late

    scenario = run_scenario(
        {first_call("start.services", INVENTORY): GONE}, vendor=MANUAL, between=choose, wait_s=400.0
    )
    assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers)
    first, second = (str(session.error) for session in scenario.sessions[:2])
    assert "does not respond" in first and "master-1 is not started yet" in second


BEFORE_THE_START = ("stop.unit.kublr", "stop.processes", "down.last", "down.unit.docker", "keep.aside", "commit.place")


def test_a_quorum_serves_without_a_master_that_is_late_before_the_start(sample: Sampler) -> None:
    for step, fault in sample(list(product(BEFORE_THE_START, LATE_FAULTS.values())), 2, 0, thinning=1):
        number = calls_at(step)[0]
        scenario, serving = serving_after({number: fault})
        assert serving == {"master-1", "master-2", "master-3"} - {baseline().calls[number].host}, (step, fault)
        assert scenario.leftovers == baseline().leftovers, (step, fault)


def test_a_master_that_is_late_before_the_start_is_rolled_back(sample: Sampler) -> None:
    """The fault that kills the action also crashes the laptop. The next laptop continues with `--late`."""
    for step, fault in sample(list(product(BEFORE_THE_START, (GONE, Fault(FaultKind.DIED, at=2)))), 3, 2, thinning=1):
        number = calls_at(step)[0]
        late = frozenset((baseline().calls[number].host,))
        faults = {number: fault}
        scenario = run_undo_scenario("rollback", faults, vendor=MANUAL, inventory=POLICY, wait_s=700.0, late=late)
        assert (scenario.operation, scenario.violations) == ("rollback", []), (step, fault)


def test_a_run_with_a_late_master_can_be_aborted_before_the_start() -> None:
    faults = {calls_at("stop.unit.kublr")[0]: GONE}
    calls = run_scenario(faults, vendor=MANUAL, inventory=POLICY).calls
    placed = next(number for number, call in enumerate(calls) if call.name == "commit.place")
    scenario = run_undo_scenario(
        "abort", faults | {placed: Fault(FaultKind.DONE)}, vendor=MANUAL, inventory=POLICY, wait_s=700.0
    )
    assert (scenario.operation, scenario.violations) == ("abort", [])


def test_late_master_replaces_another_that_becomes_unreachable() -> None:
    serving: list[set[str]] = []

    def swap(world: World) -> None:
        serving.append({host.name for host in world.masters if host.responds and world.api_ready(host)})
        world.late = frozenset(("master-2",)) - world.late
        world.hosts["master-2"].is_reachable = not world.late

    frozen = {calls_at("stop.unit.kublr")[0]: LATE_FAULTS["briefly unreachable"]}
    scenario = run_scenario(frozen, vendor=MANUAL, inventory=POLICY, between=swap)
    assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers)
    assert serving == [{"master-2", "master-3"}, {"master-1", "master-3"}]


def test_restore_survives_laptop_crash_while_master_is_late_or_catching_up(sample) -> None:
    first = calls_at("stop.unit.kublr")[0]
    gone = {first: LATE_FAULTS["briefly unreachable"]}
    continuing_calls, catch_up_calls = (
        session.link.calls for session in run_scenario(gone, vendor=MANUAL, inventory=POLICY).sessions
    )
    dies = Fault(FaultKind.DONE)
    scenarios = [(gone | {number: dies},) for number in sample(range(first + 1, len(continuing_calls)), 2, 0)]
    for faults in (*scenarios, *((gone, {number: dies}) for number in sample(range(len(catch_up_calls)), 2, 0))):
        scenario = run_scenario(*faults, vendor=MANUAL, inventory=POLICY)
        assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers), faults


@pytest.mark.parametrize(("masters", "step"), [(3, "stop.hold"), (SHARED_ETCD_SIZE, "commit.place")])
def test_resume_late_is_refused_too_early(masters: int, step: str) -> None:
    def insist(world: World) -> None:
        world.late = frozenset(("master-1",))

    inventory = builders.inventory(masters, 1)
    died = {first_call(step, inventory): Fault(FaultKind.DONE)}
    scenario = run_scenario(died, vendor=MANUAL, inventory=inventory, between=insist, max_laptops=2)
    assert scenario.errors == ["", "RefusedError"]


@pytest.mark.parametrize("step", ["stop.processes", "keep.aside", "commit.place"])
def test_all_wait_before_the_start_if_an_api_server_uses_other_members(step: str) -> None:
    inventory = with_late_master(builders.inventory(SHARED_ETCD_SIZE, 1))
    scenario = run_scenario({first_call(step, inventory): GONE}, vendor=MANUAL, inventory=inventory)
    assert scenario.violations == []
    assert "is not started yet" not in str(scenario.sessions[0].error)


def first_call(step_name: str, inventory: Inventory) -> int:
    return [call.name for call in run_scenario(vendor=MANUAL, inventory=inventory).calls].index(step_name)


def lose_first_to_start() -> Faults:
    return {calls_at("start.services")[0]: GONE}


def test_late_master_is_restored_after_reboot_before_start() -> None:
    scenario = run_scenario(
        lose_first_to_start(),
        vendor=MANUAL,
        inventory=POLICY,
        between=lambda world: world.hosts["master-1"].reboot(now_s()),
    )
    assert (scenario.violations, scenario.leftovers) == ([], baseline().leftovers)


def test_a_late_master_that_returns_without_its_markers_is_not_started() -> None:
    """The master was reinstalled, so the state of its data is unknown."""

    def reinstall(world: World) -> None:
        world.hosts["master-1"].disk.remove(STATE)

    scenario = run_scenario(
        lose_first_to_start(), vendor=MANUAL, inventory=POLICY, between=reinstall, wait_s=700.0, max_laptops=2
    )
    assert "master-1" in str(scenario.sessions[-1].error) and "reinstalled" in str(scenario.sessions[-1].error)


def test_a_run_with_a_late_master_can_be_rolled_back() -> None:
    scenario = run_undo_scenario("rollback", lose_first_to_start(), vendor=MANUAL, inventory=POLICY, wait_s=700.0)
    assert (scenario.operation, scenario.violations) == ("rollback", [])


def test_no_abort_is_suggested_if_only_a_skipped_master_has_started() -> None:
    def skip_it_once(world: World) -> None:
        world.late = frozenset(("master-1",)) - world.late
        world.hosts["master-2"].disk.write(DB, "changed")

    faults = {first_call("start.lift", INVENTORY): Fault(FaultKind.DONE)}
    scenario = run_scenario(faults, vendor=MANUAL, between=skip_it_once, max_laptops=3)
    assert [session.error.next_step.command for session in scenario.sessions[1:]] == ["status", "rollback"]
