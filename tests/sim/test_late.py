"""A master that does not keep up: the others serve without it, and a later attempt restores it."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

import pytest

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.inventory.inventory import Inventory
from tests.sim.chance import with_late_master
from tests.sim.cluster import INVENTORY
from tests.sim.faults import Fate, Fault, Faults
from tests.sim.host import STATE, Vendor
from tests.sim.invariants import SHARING
from tests.sim.programs import now_s
from tests.sim.story import Story, tell
from tests.sim.undoing import tell_undo
from tests.sim.world import World
from tests.support import builders

MANUAL, POLICY = Vendor(idle=True), with_late_master(INVENTORY)
GONE = Fault(Fate.VANISHES, for_s=600.0)
GOES = {
    "frozen for a while": Fault(Fate.VANISHES, for_s=60.0),
    "gone for long": GONE,
    "reboots": Fault(Fate.REBOOTS, after_s=0.4),
}


@cache
def undisturbed() -> Story:
    return tell(vendor=MANUAL, inventory=POLICY)


def calls_at(*whats: str) -> list[int]:
    return [number for number, call in enumerate(undisturbed().calls) if call.what in whats]


@pytest.mark.parametrize("fault", GOES.values(), ids=GOES)
def test_a_quorum_serves_without_a_late_master(fault: Fault) -> None:
    """Whatever the master was doing, the run stays open until the next laptop has started it."""
    for number in calls_at("start.lift", "start.services"):
        late, serving = undisturbed().calls[number].host, list[set[str]]()

        def look(world: World, serving: list[set[str]] = serving) -> None:
            serving.append({host.name for host in world.masters if host.answers and world.api_ready(host)})

        story = tell({number: fault}, vendor=MANUAL, inventory=POLICY, between=look)
        assert (story.violations, story.left) == ([], undisturbed().left)
        assert f"{late} is not started yet" in str(story.endings[0].error)
        assert serving[0] >= {"master-1", "master-2", "master-3"} - {late}


def serving_after(faults: Faults, inventory: Inventory = POLICY, **more: Any) -> tuple[Story, set[str]]:
    """A story that ends well, and the masters that serve when its first laptop has ended."""
    serving: list[set[str]] = []

    def look(world: World) -> None:
        serving.append({host.name for host in world.masters if host.answers and world.api_ready(host)})

    story = tell(faults, vendor=MANUAL, inventory=inventory, between=look, **more)
    assert (story.violations, story.is_done) == ([], True)
    return story, serving[0]


@pytest.mark.parametrize("fault", [Fault(Fate.FULL), Fault(Fate.HANGS, for_s=110.0)], ids=["full disk", "hangs"])
def test_a_quorum_serves_without_a_master_that_answers_and_does_not_start(fault: Fault) -> None:
    story, serving = serving_after({calls_at("start.services")[0]: fault})
    assert "master-1 is not started yet" in str(story.endings[0].error)
    assert serving == {"master-2", "master-3"}


def test_a_failed_lift_keeps_no_other_master_down() -> None:
    assert serving_after({calls_at("start.lift")[-1]: Fault(Fate.FULL)})[1] == {"master-1", "master-2"}


def test_a_master_that_freezes_in_phase_api_keeps_no_controller_down() -> None:
    story, _ = serving_after({calls_at("api.proven")[-1]: GONE})
    assert "master-3 is not started yet" in str(story.endings[0].error)
    assert "release.hold" in {call.what for call in story.calls}
    assert story.left == undisturbed().left


def paused(inventory: Inventory) -> tuple[Inventory, Faults]:
    """The inventory with a pause for volumes, and the fault by which master-3 vanishes in it."""
    policies = inventory.policies.model_copy(update={"volumes": Volumes.PAUSE})
    inventory = inventory.model_copy(update={"policies": policies})
    calls = tell(vendor=MANUAL, inventory=inventory).calls
    pause = next(number for number, call in enumerate(calls) if call.what == "volumes.pause")
    last = max(number for number, call in enumerate(calls[:pause]) if call.host == "master-3")
    return inventory, {last: Fault(Fate.VANISHES, after_s=20.0, for_s=600.0)}


def test_a_quorum_serves_without_a_master_that_vanished_in_the_pause() -> None:
    inventory, faults = paused(POLICY)
    assert serving_after(faults, inventory)[1] == {"master-1", "master-2"}


def test_only_the_silent_master_is_offered_to_be_left_out() -> None:
    inventory, faults = paused(INVENTORY)
    error = str(serving_after(faults, inventory)[0].endings[0].error)
    assert re.findall(r"--without (\S+)", error) == ["master-3"]


def test_a_run_that_halts_says_how_the_others_can_serve() -> None:
    story, _ = serving_after({first_call("start.services", INVENTORY): Fault(Fate.FULL)}, INVENTORY)
    assert "resume --late master-1" in str(story.endings[0].error)


def test_the_operator_goes_on_without_a_late_master() -> None:
    """By default the run waits. `resume --late` goes on, and the `resume` after it starts that master."""

    def choose(world: World) -> None:
        world.late = frozenset(("master-1",)) - world.late

    story = tell({first_call("start.services", INVENTORY): GONE}, vendor=MANUAL, between=choose, wait_s=400.0)
    assert (story.violations, story.left) == ([], undisturbed().left)
    first, second = (str(ending.error) for ending in story.endings[:2])
    assert "does not answer" in first and "master-1 is not started yet" in second


BEFORE_THE_START = ("stop.unit.kublr", "stop.processes", "down.last", "down.unit.docker", "keep.aside", "commit.place")


@pytest.mark.parametrize("fault", GOES.values(), ids=GOES)
@pytest.mark.parametrize("step", BEFORE_THE_START)
def test_a_quorum_serves_without_a_master_that_is_late_before_the_start(step: str, fault: Fault) -> None:
    number = calls_at(step)[0]
    story, serving = serving_after({number: fault})
    assert serving == {"master-1", "master-2", "master-3"} - {undisturbed().calls[number].host}
    assert story.left == undisturbed().left


@pytest.mark.parametrize("fault", [GONE, Fault(Fate.DIED, at=2)], ids=["gone", "died"])
@pytest.mark.parametrize("step", BEFORE_THE_START)
def test_a_master_that_is_late_before_the_start_is_rolled_back(step: str, fault: Fault) -> None:
    """An act that dies ends its laptop too: the next one, with --late, goes on without that master."""
    number = calls_at(step)[0]
    late = frozenset((undisturbed().calls[number].host,))
    story = tell_undo("rollback", {number: fault}, vendor=MANUAL, inventory=POLICY, wait_s=700.0, late=late)
    assert (story.did, story.violations) == ("rollback", [])


def test_a_run_with_a_late_master_can_be_aborted_before_the_start() -> None:
    faults = {calls_at("stop.unit.kublr")[0]: GONE}
    calls = tell(faults, vendor=MANUAL, inventory=POLICY).calls
    placed = next(number for number, call in enumerate(calls) if call.what == "commit.place")
    story = tell_undo("abort", faults | {placed: Fault(Fate.DONE)}, vendor=MANUAL, inventory=POLICY, wait_s=700.0)
    assert (story.did, story.violations) == ("abort", [])


def test_the_late_master_takes_the_place_of_another_that_falls_silent() -> None:
    serving: list[set[str]] = []

    def swap(world: World) -> None:
        serving.append({host.name for host in world.masters if host.answers and world.api_ready(host)})
        world.late = frozenset(("master-2",)) - world.late
        world.hosts["master-2"].is_reachable = not world.late

    frozen = {calls_at("stop.unit.kublr")[0]: GOES["frozen for a while"]}
    story = tell(frozen, vendor=MANUAL, inventory=POLICY, between=swap)
    assert (story.violations, story.left) == ([], undisturbed().left)
    assert serving == [{"master-2", "master-3"}, {"master-1", "master-3"}]


def test_the_laptop_dies_anywhere_while_a_master_is_late_or_catches_up(some) -> None:
    first = calls_at("stop.unit.kublr")[0]
    gone = {first: GOES["frozen for a while"]}
    going_on, catching_up = (ending.line.calls for ending in tell(gone, vendor=MANUAL, inventory=POLICY).endings)
    dies = Fault(Fate.DONE)
    stories = [(gone | {number: dies},) for number in some(range(first + 1, len(going_on)), 2, 0)]
    for faults in (*stories, *((gone, {number: dies}) for number in some(range(len(catching_up)), 2, 0))):
        story = tell(*faults, vendor=MANUAL, inventory=POLICY)
        assert (story.violations, story.left) == ([], undisturbed().left), faults


@pytest.mark.parametrize(("masters", "step"), [(3, "stop.hold"), (SHARING, "commit.place")])
def test_the_operator_cannot_go_on_too_early(masters: int, step: str) -> None:
    def insist(world: World) -> None:
        world.late = frozenset(("master-1",))

    inventory = builders.inventory(masters, 1)
    died = {first_call(step, inventory): Fault(Fate.DONE)}
    story = tell(died, vendor=MANUAL, inventory=inventory, between=insist, most_laptops=2)
    assert story.errors == ["", "RefusedError"]


@pytest.mark.parametrize("step", ["stop.processes", "keep.aside", "commit.place"])
def test_all_wait_before_the_start_if_an_api_server_uses_other_members(step: str) -> None:
    inventory = with_late_master(builders.inventory(SHARING, 1))
    story = tell({first_call(step, inventory): GONE}, vendor=MANUAL, inventory=inventory)
    assert story.violations == []
    assert "is not started yet" not in str(story.endings[0].error)


def first_call(what: str, inventory: Inventory) -> int:
    return [call.what for call in tell(vendor=MANUAL, inventory=inventory).calls].index(what)


def first_to_start() -> Faults:
    return {calls_at("start.services")[0]: GONE}


def test_a_late_master_that_reboots_before_it_is_started() -> None:
    story = tell(
        first_to_start(),
        vendor=MANUAL,
        inventory=POLICY,
        between=lambda world: world.hosts["master-1"].reboot(now_s()),
    )
    assert (story.violations, story.left) == ([], undisturbed().left)


def test_a_late_master_that_comes_back_without_its_markers_is_not_started() -> None:
    """It was reinstalled: nobody knows what its data is."""

    def reinstall(world: World) -> None:
        world.hosts["master-1"].disk.remove(STATE)

    story = tell(first_to_start(), vendor=MANUAL, inventory=POLICY, between=reinstall, wait_s=700.0, most_laptops=2)
    assert "master-1" in str(story.endings[-1].error) and "reinstalled" in str(story.endings[-1].error)


def test_a_run_with_a_late_master_can_be_rolled_back() -> None:
    story = tell_undo("rollback", first_to_start(), vendor=MANUAL, inventory=POLICY, wait_s=700.0)
    assert (story.did, story.violations) == ("rollback", [])
