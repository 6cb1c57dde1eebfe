"""After a lost quorum, `restore` restarts the kubelets that have backed off, where no application can notice."""

import asyncio
from copy import replace

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.model.step_name import StepName
from orchestrator.core.report.runbook.page import runbook_markdown
from tests.sim.commands.shop import AWAY
from tests.sim.commands.site import simulate
from tests.sim.host_scripts import ACTIONS
from tests.sim.probes import PROBES
from tests.support import builders


def record_restarts(site):
    site.world.inventory = builders.inventory(1, 2, volumes=Volumes.NONE, restart=Restart.IF_NEEDED)
    restarts = []

    async def relist(world, host, call):
        restarts.append((host.name, call["stalled"]))
        return 0

    async def restart_proxy(world, host, call):
        restarts.append((host.name, "kube-proxy"))
        return 0

    async def are_pods_ready(*_):
        return 0

    site.patch.setitem(ACTIONS, "api/relist.sh", relist)
    site.patch.setitem(ACTIONS, "api/proxy.sh", restart_proxy)
    site.patch.setitem(PROBES, "workers/are_pods_ready.sh", are_pods_ready)
    kubelet = replace(builders.masters()["master-1"].kubelet, flags={"kubeconfig": "/kubelet.conf"})
    site.kubelets = {worker.name: kubelet for worker in site.world.inventory.workers}
    return restarts


@pytest.mark.parametrize("is_lost", [True, False])
def test_only_a_lost_quorum_restarts_the_worker_without_a_database(is_lost):
    async def story(site):
        restarts = record_restarts(site)
        await site.back_up()
        if is_lost:
            site.destroy_etcd()
        assert (await site.restore()).error is None
        proxies = [(worker.name, "kube-proxy") for worker in site.world.inventory.workers]
        assert sorted(restarts) == sorted([*proxies, (AWAY, "yes")] * is_lost)
        runbook = runbook_markdown(site.shown_plan, read_templates(), "restore.md")
        assert "./step api.relist" not in runbook
        assert "./step api.proxy" not in runbook

    simulate(story)


def test_a_resume_restarts_no_kubelet_of_a_cluster_that_has_served_since():
    async def story(site):
        restarts = record_restarts(site)
        await site.back_up()
        site.destroy_etcd()
        site.events["api"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        assert any(step.name == StepName.API_RELIST for phase in site.shown_plan.phases for step in phase.pod_steps)
        await asyncio.sleep(3600)
        assert (await site.resume()).error is None
        assert restarts == []

    simulate(story)
