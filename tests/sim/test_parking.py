"""Parked pods: the workers are left alone in the outage, and no crash leaves a pod parked unnamed, or running twice."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import cache

import pytest

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.engine import pod_steps
from orchestrator.engine.parked_pods import ParkedPods
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import PARKING, RUN, SimDistro, make_plan, make_world, with_login
from tests.sim.conftest import Sampler
from tests.sim.faults import CallRecord, Fault, FaultKind, Faults
from tests.sim.host import VendorBehaviour
from tests.sim.laptop import LaptopSession, parked_in_status, restore, resume, undo_run
from tests.sim.random_scenarios import with_late_master
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.undo_scenario import run_undo_scenario
from tests.sim.world import World
from tests.support import builders

PARKS = VendorBehaviour(has_pods=True, parks=True, idle=True)
REPLACES = replace(PARKS, replaces_pod=True)
INVENTORY = builders.inventory(3, 2, restart=Restart.SERVICES)


def run(faults: Faults, vendor: VendorBehaviour = PARKS) -> ScenarioResult:
    return run_scenario(faults, vendor=vendor, inventory=INVENTORY)


@cache
def calls(vendor: VendorBehaviour) -> list[CallRecord]:
    return run({}, vendor).calls


def first_call(name: str, vendor: VendorBehaviour = PARKS) -> int:
    return [call.name for call in calls(vendor)].index(name)


def workers_asked_in_outage(vendor: VendorBehaviour) -> set[str]:
    outage = calls(vendor)[first_call("stop.hold", vendor) : first_call("api/parked.sh", vendor)]
    return {call.host for call in outage if call.host.startswith("worker")}


def in_world(story: Callable[[World], Awaitable[None]], inventory: Inventory = INVENTORY) -> None:
    async def main() -> None:
        world = make_world(PARKS, inventory)
        world.start_ticking()
        await story(world)
        assert not world.checker.violations

    run_in_virtual_time(main())


async def begin(world: World, faults: Faults | None = None) -> LaptopSession:
    return await restore(world, make_plan(world.inventory, RUN, manual=True, parks=True), faults)


@pytest.mark.parametrize("restart", Restart)
def test_the_pod_is_released_with_every_worker_policy(restart: Restart) -> None:
    scenario = run_scenario(vendor=PARKS, inventory=builders.inventory(3, 2, restart=restart))
    assert scenario.violations == []
    assert scenario.resumes == 0


def test_no_worker_is_queried_in_the_outage() -> None:
    assert workers_asked_in_outage(PARKS) == set()
    assert "api.kubelet" not in [call.name for call in calls(PARKS)]


def test_resume_does_not_query_workers_before_the_api_is_ready() -> None:
    resumed = run({first_call("down.replaced"): Fault(FaultKind.DONE)}).sessions[-1].link.calls
    api_back = [call.name for call in resumed].index("api/parked.sh")
    assert [call for call in resumed[:api_back] if call.host.startswith("worker")] == []


def test_a_pod_that_was_replaced_after_the_plan_stops_on_its_worker_alone() -> None:
    assert run({}, REPLACES).violations == []
    assert workers_asked_in_outage(REPLACES) == {"worker-1"}


@pytest.mark.parametrize("vendor", [PARKS, REPLACES], ids=["as planned", "replaced after the plan"])
@pytest.mark.parametrize("kind", FaultKind)
def test_no_fault_leaves_a_pod_parked_or_running_twice(
    kind: FaultKind, vendor: VendorBehaviour, sample: Sampler
) -> None:
    distinct = {call: number for number, call in enumerate(calls(vendor)) if number >= first_call("down.replaced")}
    for number in sample(sorted(distinct.values()), 2, list(FaultKind).index(kind) * 3):
        assert run({number: Fault(kind, at=3)}, vendor).violations == [], calls(vendor)[number]


@pytest.mark.parametrize("call", ["down.replaced", "api/gone_pods.sh", "release.claim"])
def test_abort_or_rollback_brings_the_newer_pod_back(call: str) -> None:
    faults = {first_call(call): Fault(FaultKind.LOST)}
    assert run_undo_scenario("abort", faults, vendor=PARKS, inventory=INVENTORY).violations == []


@pytest.mark.parametrize("restart", [Restart.SERVICES, Restart.NONE])
def test_a_dead_worker_keeps_the_pod_parked_until_it_responds(restart: Restart) -> None:
    async def story(world: World) -> None:
        world.hosts["worker-1"].is_reachable = False
        session = await begin(world)
        assert session.error
        assert "worker-1" in session.error.message
        assert await parked_in_status(world, RUN) == {"db-old"}
        world.hosts["worker-1"].is_reachable = True
        assert (await resume(world, RUN)).is_done
        assert await parked_in_status(world, RUN) == set()

    in_world(story, builders.inventory(3, 2, restart=restart))


def test_a_run_without_the_dead_worker_ends_and_names_the_pod() -> None:
    async def story(world: World) -> None:
        world.hosts["worker-1"].is_reachable = False
        await begin(world)
        world.inventory = world.inventory.leave_out(["worker-1"])
        result = (await resume(world, RUN)).result
        assert result
        assert [entry.reason for entry in result.parked_pods] == [
            "its replacement pod may still be running on worker-1, which the run cannot query"
        ]
        assert await parked_in_status(world, RUN) == {"db-old"}

    in_world(story)


def test_a_refused_release_keeps_the_run_open_and_says_why() -> None:
    async def story(world: World) -> None:
        world.pod_records.refuses_bindings = True
        session = await begin(world)
        assert session.error
        assert "shop/db-0: the API server refused to release it: 500 failed calling webhook" in session.error.message
        world.pod_records.parked.clear()  # the operator has run the printed command
        assert (await resume(world, RUN)).is_done

    in_world(story)


@pytest.mark.parametrize("refuses_bindings", [False, True])
def test_the_old_api_server_of_a_late_master_is_not_believed(refuses_bindings: bool) -> None:
    faults = {first_call("stop.unit.kublr"): Fault(FaultKind.FULL)}

    async def story(world: World) -> None:
        world.pod_records.refuses_bindings = refuses_bindings
        session = await begin(world, faults)
        assert session.error
        assert "master-1" in session.error.down
        assert world.pod_records.parked == ({"db-old"} if refuses_bindings else set())
        assert await parked_in_status(world, RUN) == world.pod_records.parked

    in_world(story, with_late_master(INVENTORY))


def test_the_pod_starts_within_seconds_of_its_replacements_termination() -> None:
    async def story(world: World) -> None:
        session = asyncio.ensure_future(begin(world))
        replacement_host, pod_host = world.workers
        while "db-new" in replacement_host.pods.mounted or not replacement_host.pods.mounted:
            await asyncio.sleep(1)
        await asyncio.sleep(3)
        assert "db-old" in pod_host.pods.running
        await session

    in_world(story)


def test_a_release_that_does_not_wait_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ParkedPods, "_replacements", lambda *_: [])
    assert "db-old runs beside db-new" in run({}).violations


def test_a_run_that_overlooks_a_replaced_pod_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_steps, "replaced_pods", lambda *_: {})
    assert "ledger runs beside ledger-2" in run({}, REPLACES).violations


def plan_with(**changes: object) -> Plan:
    plan = make_plan(INVENTORY, RUN, manual=True, parks=True)
    assert plan.parking
    return plan.model_copy(update={"parking": plan.parking.model_copy(update=changes)})


def test_hanging_webhooks_do_not_leave_a_pod_untried() -> None:
    (database,) = PARKING.pods
    pods = (database, *(database.model_copy(update={"uid": f"pod-{number}"}) for number in range(300)))

    async def story(world: World) -> None:
        world.pod_records.parked = {pod.uid for pod in pods}
        world.pod_records.binding_s = 30
        assert (await restore(world, plan_with(pods=pods))).is_done
        assert world.pod_records.parked == set()

    in_world(story)


EARLIER = ParkedPod(name="shop/queue-0", uid="queue", node="worker-2")


def test_a_rollback_releases_the_pods_that_an_earlier_restore_parked(monkeypatch: pytest.MonkeyPatch) -> None:
    read_host = SimDistro.read_host
    monkeypatch.setattr(SimDistro, "read_host", lambda *arguments: with_login(read_host(*arguments)))

    async def story(world: World) -> None:
        world.pod_records.parked_before = {EARLIER.uid}
        await restore(world, plan_with(parked_before=(EARLIER,)))
        assert (await undo_run(world, PlanKind.ROLLBACK, RUN)).is_done
        assert world.pod_records.parked_before == set()

    in_world(story)


def test_an_abort_lists_the_pods_that_an_earlier_restore_parked() -> None:
    faults = {first_call("down.replaced"): Fault(FaultKind.LOST)}

    async def story(world: World) -> None:
        await restore(world, plan_with(parked_before=(EARLIER,)), faults)
        result = (await undo_run(world, PlanKind.ABORT, RUN)).result
        assert result
        assert [entry.pod for entry in result.parked_pods] == [EARLIER]

    in_world(story)
