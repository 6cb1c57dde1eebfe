"""Restart several workers: each is restarted, and at most one batch is out of service, whatever interrupts the run."""

import asyncio
from functools import cache

import pytest

from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.outcome import Output
from orchestrator.engine import rolling
from orchestrator.engine.probes import Prober
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.sim.cluster import MAX_MASTERS, RUN, make_plan, make_world
from tests.sim.conftest import Sampler
from tests.sim.faults import Fault, FaultKind
from tests.sim.host import DB
from tests.sim.laptop import LaptopSession, restart_workers, restore, resume, undo_run
from tests.sim.scenario import run_scenario
from tests.sim.world import World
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


def restarted(session: LaptopSession) -> list[str]:
    return [call.host for call in session.link.calls if (call.verb, call.name) == ("act", "workers.restart")]


def destroy_quorum(world: World) -> None:
    for master in world.masters[:-1]:
        master.kill_etcd()
        master.disk.write(DB, "destroyed")


def test_restart_without_a_control_plane_needs_an_override() -> None:
    async def main() -> None:
        world = make_world(inventory=builders.inventory(MAX_MASTERS, 1))
        world.start_ticking()
        destroy_quorum(world)
        refused = await restart_workers(world)
        assert refused.error is not None
        assert refused.error.exit_code == 3
        assert "--override worker-api" in refused.error.message
        assert restarted(await restart_workers(world, frozenset([Check.WORKER_API_UNKNOWN]))) == []
        assert restarted(await restart_workers(world, frozenset([Check.WORKER_API]))) == ["worker-1"]
        assert "worker-1 restarts although it reaches no API server" in world.checker.violations

    run_in_virtual_time(main())


def test_outage_between_batches_leaves_the_other_workers_untouched(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        world = make_world(inventory=builders.inventory(MAX_MASTERS, 4, batch=2))
        world.start_ticking()

        async def fail_after_a_batch(restart: rolling.RollingRestart) -> None:
            if restart.restarted:
                destroy_quorum(world)

        monkeypatch.setattr(rolling.RollingRestart, "_await_last_batch", fail_after_a_batch)
        halted = await restart_workers(world)
        assert restarted(halted) == ["worker-1", "worker-2"]
        assert halted.error is not None
        assert halted.error.next_step is not None
        assert halted.error.next_step.command == "unlock"
        assert (await undo_run(world, "unlock", halted.run)).is_done

    run_in_virtual_time(main())


@pytest.mark.parametrize(("max_failures", "count"), [(0, 0), (1, 3)])
def test_cut_off_worker_counts_as_one_failure_and_restarts_once_it_is_reachable(max_failures: int, count: int) -> None:
    async def main() -> None:
        policy = TWO_BATCHES.policies.workers.model_copy(update={"max_failures": max_failures})
        policies = TWO_BATCHES.policies.model_copy(update={"workers": policy})
        inventory = TWO_BATCHES.model_copy(update={"policies": policies})
        world = make_world(inventory=inventory)
        world.start_ticking()
        world.cut_off_workers.add("worker-1")
        halted = await restore(world, make_plan(inventory, RUN))
        assert len(restarted(halted)) == count
        world.cut_off_workers.clear()
        await asyncio.sleep(120)
        assert (await resume(world, RUN)).is_done
        assert not world.checker.violations

    run_in_virtual_time(main())


def test_resumed_plan_of_an_earlier_release_gets_the_check() -> None:
    starting = next(number for number, call in enumerate(run_scenario().calls) if call.name == "start.lift")

    async def main() -> None:
        world = make_world()
        world.start_ticking()
        world.cut_off_workers.add("worker-1")
        plan = make_plan(world.inventory, RUN)
        *before, workers, release = plan.phases
        steps = tuple(step.model_copy(update={"requires": None}) for step in workers.steps)
        phases = (*before, workers.model_copy(update={"steps": steps}), release)
        await restore(world, plan.model_copy(update={"phases": phases}), {starting: Fault(FaultKind.DONE)})
        await asyncio.sleep(120)
        halted = await resume(world, RUN)
        assert "cannot reach a ready API server" in str(halted.error)
        assert restarted(halted) == []

    run_in_virtual_time(main())


@pytest.mark.parametrize(
    ("report", "period_s", "broken_s", "fails"),
    [
        ("kubelet exits at every start ({} times): checkpoint", 10, 40, True),
        ("systemd has stopped restarting kubelet\nkubelet has exited: checkpoint", 10, 40, True),
        ("kubelet exits at every start ({} times): no runtime", 1, 15, False),
        ("kubelet exits at every start (2 times): no runtime", 10, 40, False),
        ("the host is still booting\nkubelet exits at every start ({} times): no runtime", 10, 60, False),
    ],
)
def test_only_lasting_kubelet_exits_fail_a_worker(report, period_s, broken_s, fails, monkeypatch) -> None:
    run_query = Prober.run_query
    times_s = []

    async def with_exits(prober, query):
        output = await run_query(prober, query)
        if query.call.file != "workers/is_restarted.sh" or output.exit_code != 0:
            return output
        times_s.append(VirtualClock().monotonic())
        elapsed_s = times_s[-1] - times_s[0]
        if len(times_s) == 1 or elapsed_s > broken_s:  # its first start lasts long enough to renew the Lease
            return output
        return Output(1, report.format(2 + int(elapsed_s / period_s)).encode())

    async def main() -> None:
        world = make_world(inventory=builders.inventory(MAX_MASTERS, 1, restart=Restart.SERVICES))
        world.start_ticking()
        monkeypatch.setattr(Prober, "run_query", with_exits)
        session = await restart_workers(world)
        error = session.error
        assert bool(error) == fails
        if error:
            assert "checkpoint" in error.message
            assert "--without" not in error.message
            assert error.next_step.command == "resume"
            await asyncio.sleep(broken_s)
            assert (await resume(world, session.run)).error is None

    run_in_virtual_time(main())
