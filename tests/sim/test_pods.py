"""Held workers: no pod runs twice or loses its grace period, and no kubelet stays down, whatever interrupts the run."""

import asyncio
from functools import cache

import pytest

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.plans.undo import abort
from orchestrator.engine.pod_steps import PodSteps
from tests.sim import pod_scripts
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import RUN, make_plan, make_world
from tests.sim.conftest import Sampler
from tests.sim.faults import CallRecord, Fault, FaultKind, Faults
from tests.sim.host import VendorBehaviour
from tests.sim.laptop import restore
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.sim.units import KUBELET
from tests.sim.world import World
from tests.support import builders

WITH_PODS = VendorBehaviour(has_pods=True)
INVENTORY = builders.inventory(3, 2, restart=Restart.SERVICES)
STEPS = ("down.workloads", "api.kubelet", "workers.restart")


def run(faults: Faults) -> ScenarioResult:
    return run_scenario(faults, vendor=WITH_PODS, inventory=INVENTORY)


@cache
def calls() -> list[CallRecord]:
    return run({}).calls


def number_of(step: str, host: str = "worker-1") -> int:
    return calls().index(CallRecord("act", host, step))


def world_after(faults: Faults, seconds: float) -> World:
    """Return the cluster at that time after the start of a restore."""

    async def main() -> World:
        world = make_world(WITH_PODS, INVENTORY)
        world.start_ticking()
        await asyncio.wait([asyncio.ensure_future(restore(world, make_plan(INVENTORY, RUN), faults))], timeout=seconds)
        return world

    return run_in_virtual_time(main())


@pytest.mark.parametrize("is_manual", [False, True])
def test_pods_survive_a_restore_that_reboots_the_workers(is_manual: bool) -> None:
    vendor = VendorBehaviour(has_pods=True, idle=is_manual)
    assert run_scenario(vendor=vendor, inventory=builders.inventory(3, 2)).violations == []


@pytest.mark.parametrize("kind", FaultKind)
def test_resume_releases_a_held_worker(kind: FaultKind, sample: Sampler) -> None:
    for number in sample([number_of(step) for step in STEPS], 1, 1):
        assert run({number: Fault(kind, at=3)}).violations == []


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("kind", [FaultKind.DONE, FaultKind.DIED, FaultKind.AFTER_SETTLE])
def test_abort_or_rollback_releases_a_held_worker(step: str, kind: FaultKind) -> None:
    faults = {number_of(step): Fault(kind, at=3)}
    assert run_undo_scenario("abort", faults, vendor=WITH_PODS, inventory=INVENTORY).violations == []


def test_only_the_worker_with_a_newer_stateful_pod_is_held_and_its_other_pods_serve() -> None:
    held, free = world_after({number_of("start.lift", "master-1"): Fault(FaultKind.LOST)}, 100).workers
    assert not held.units.is_active(KUBELET)
    assert held.pods.running == {"cache", "web-new"}
    assert free.units.is_active(KUBELET)
    assert free.pods.running == {"ledger", "job-new"}


def test_worker_that_dies_does_not_keep_the_control_plane_down() -> None:
    world = world_after({number_of("down.workloads"): Fault(FaultKind.UNREACHABLE, for_s=1000)}, 30)
    assert [master.log for master in world.masters] == ["restored"] * 3


def test_master_that_hangs_does_not_keep_a_worker_held() -> None:
    world = world_after({number_of("start.services", "master-3"): Fault(FaultKind.HANGS, for_s=250)}, 100)
    assert world.workers[0].pods.running == {"cache", "web-old"}


async def do_nothing(*_: object) -> None:
    """Replace a safeguard."""


@pytest.mark.parametrize(
    ("owner", "name", "violation"),
    [
        (PodSteps, "_finish_stops", "worker-1: a newer stateful pod runs beside an API server"),
        (pod_scripts, "hold_kubelet", "worker-1: a newer stateful pod runs beside an API server"),
        (pod_scripts, "stop_pods", "worker-2: a pod loses its grace period"),
    ],
)
def test_missing_safeguard_is_a_violation(
    owner: object, name: str, violation: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner, name, do_nothing)
    assert violation in run({}).violations


def test_abort_that_forgets_the_workers_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(abort, "_with_releases", lambda target, phases: phases)
    faults = {number_of("down.workloads"): Fault(FaultKind.DONE)}
    scenario = run_undo_scenario("abort", faults, vendor=WITH_PODS, inventory=INVENTORY)
    assert f"worker-1: {KUBELET} is left stopped" in scenario.violations
