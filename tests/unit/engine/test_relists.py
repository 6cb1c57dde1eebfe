"""The order of the early restarts, in virtual time. The API server is ready after 5 s, and each step takes 1 s."""

import asyncio
from types import SimpleNamespace

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.pods import pod_step
from orchestrator.core.timeouts import PAUSED_KUBELET_S, STALLED_RESTARTS_S
from orchestrator.engine.relists import Relists
from orchestrator.engine.stop import StopState
from tests.sim.clock import run_in_virtual_time
from tests.support import builders

BROKEN = "worker-40"
SLOW = "worker-41"
STEPS = (
    pod_step(StepName.API_RELIST, "worker-1", "", {}, 0),
    pod_step(StepName.API_PROXY, "worker-1", "", {}, 0),
    pod_step(StepName.API_PROXY, "worker-2", "", {}, 0),
    pod_step(StepName.API_DNS, "master-1", "", {}, 0),
    pod_step(StepName.API_RELIST, "worker-2", "", {"parked": "uid"}, 0),
)


def start_times(unready=None, late=(), api_s=5, fails_at_s=None, steps=STEPS, released_s=0, inventory=None):
    plan = builders.plan(inventory)
    api = plan.phase(PhaseName.API)
    phase = api.model_copy(update={"pod_steps": steps, "queries": api.barrier.looks})
    plan = plan.model_copy(update={"phases": (phase,)})
    started = {}

    async def main():
        now_s = asyncio.get_running_loop().time
        began_s = now_s()

        async def run_step(step, _):
            started[step.id] = round(now_s() - began_s)
            await asyncio.sleep(40 if step.host == SLOW else 1)
            return "kubelet exits" if step.host == BROKEN else None

        async def run_query(_):
            return Output(0 if now_s() - began_s >= api_s else 1)

        def is_parked(_):
            return now_s() - began_s < released_s

        prober = SimpleNamespace(run_query=run_query, started_earlier=set())
        runner = SimpleNamespace(prober=prober, await_pods=lambda _: asyncio.sleep(3, unready))
        clock = SimpleNamespace(monotonic=now_s, sleep=asyncio.sleep)
        relists = Relists(
            plan, runner, run_step, is_parked, SimpleNamespace(hosts=late), clock, QuietReporter(), StopState()
        )
        relists.before(phase)
        await asyncio.sleep(fails_at_s or api_s)
        await (relists.after_failure() if fails_at_s else relists.finish())

    run_in_virtual_time(main())
    return started


def test_kube_proxies_follow_the_restored_pods_and_a_parked_pod_waits_for_neither():
    assert start_times() == {
        "api.relist/worker-1": 5,
        "api.relist/worker-2": 5,
        "api.proxy/worker-1": 9,
        "api.proxy/worker-2": 10,
        "api.dns/master-1": 11,
    }


def test_kube_proxies_are_left_alone_if_no_restored_pod_becomes_ready():
    assert set(start_times(unready="not ready")) == {"api.relist/worker-1", "api.relist/worker-2", "api.dns/master-1"}


def test_a_masters_kubelet_does_not_stay_paused():
    assert start_times(late=("master-3",)) == {"api.dns/master-1": 0}
    assert start_times(fails_at_s=2) == {"api.dns/master-1": 2}
    assert start_times(api_s=300)["api.dns/master-1"] == PAUSED_KUBELET_S


def test_workers_that_exchange_disks_restart_in_batches_and_only_after_a_release():
    steps = tuple(pod_step(StepName.API_RELIST, f"worker-{n}", "", {"on_release": "uid"}, 0) for n in (1, 2))
    assert start_times(steps=steps, released_s=20) == {"api.relist/worker-1": 20, "api.relist/worker-2": 24}
    assert start_times(steps=steps, unready="kubelet exits") == {"api.relist/worker-1": 5}
    assert start_times(steps=steps, released_s=1000) == {}
    assert start_times(steps=steps, late=("master-3",)) == {}


def test_a_kubelet_that_has_backed_off_waits_only_for_its_own_kube_proxy():
    hosts = ((StepName.API_PROXY, "worker-1"), (StepName.API_PROXY, SLOW), (StepName.API_RELIST, "worker-1"))
    steps = tuple(pod_step(name, host, "", {"stalled": "yes"}, 0) for name, host in hosts)
    times_s = start_times(steps=steps, inventory=builders.inventory(1, 41))
    assert times_s == {"api.proxy/worker-1": 5, f"api.proxy/{SLOW}": 5, "api.relist/worker-1": 6}


def test_kubelets_that_have_backed_off_restart_only_briefly_and_until_one_fails():
    inventory = builders.inventory(1, 40, batch=2)
    steps = tuple(pod_step(StepName.API_RELIST, worker.name, "", {"stalled": "yes"}, 0) for worker in inventory.workers)
    times_s = start_times(steps=steps, inventory=inventory).values()
    assert STALLED_RESTARTS_S - 4 < max(times_s) - min(times_s) <= STALLED_RESTARTS_S
    assert len(start_times(steps=steps[::-1], inventory=inventory)) == 2
