"""`restart-workers` says what it stops: before, during and after the run."""

import asyncio
import json

import pytest

from orchestrator.core.report.plan.summary import summary_lines
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES


def serve_lists(site, lists):
    """Let the API server list these objects, by the end of their path."""

    async def list_objects(world, host, call):
        path = call["page"].partition("?")[0]
        found = [{"items": items, "metadata": {}} for end, items in lists.items() if path.endswith(end)]
        call.print_line(f"0\n{json.dumps(found[0] if found else {'message': 'not found'})}")
        return 0

    site.patch.setitem(PROBES, "observe/list.sh", list_objects)


def report_pods(site, is_ready):
    async def are_pods_ready(world, host, call):
        if is_ready(host.name):
            return 0
        call.print_line("shop/db-0 is not ready")
        return 1

    site.patch.setitem(PROBES, "workers/are_pods_ready.sh", are_pods_ready)


def pod(node):
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    return {"metadata": {"namespace": "shop", "labels": {"app": "web"}}, "spec": {"nodeName": node}, "status": status}


BUDGET = {
    "metadata": {"namespace": "shop", "name": "web"},
    "spec": {"selector": {"matchLabels": {"app": "web"}}},
    "status": {"disruptionsAllowed": 1},
}


@pytest.mark.parametrize(
    ("path", "warning"),
    [
        ("v1/poddisruptionbudgets", "will break 1 PodDisruptionBudget: shop/web (2 pods at once, 1 allowed)"),
        ("v1beta1/poddisruptionbudgets", "shop/web"),
        ("nothing", "not checked: which PodDisruptionBudgets"),
    ],
)
def test_dry_run_names_the_broken_budgets_and_changes_nothing(path, warning):
    async def story(site):
        serve_lists(site, {path: [BUDGET], "/pods": [pod("worker-1"), pod("worker-1")]})
        await site.back_up()
        site.events["claim"] = lambda: pytest.fail("the run has begun")
        plan = (await site.restart_workers("reboot", dry_run=True)).plan
        assert dict(summary_lines(plan))["pods"].startswith("EVERY pod will stop, on 2 workers at a time")
        assert plan.findings[-1].name == "disruption-budget"
        assert warning in plan.findings[-1].what

    simulate(story)


@pytest.mark.parametrize(("ready_after_s", "text"), [(90, "are ready again"), (9999, "shop/db-0 is not ready")])
def test_result_waits_for_the_pods_of_the_last_batch(ready_after_s, text):
    async def story(site):
        await site.back_up()
        clock = asyncio.get_running_loop().time
        ready_at_s = clock() + ready_after_s
        report_pods(site, lambda host: host != "worker-2" or clock() > ready_at_s)
        result = await site.restart_workers("reboot")
        assert text in dict(result.summary_lines())["pods"]
        assert bool(result.document().unready_pods) == (clock() < ready_at_s)

    simulate(story)


def test_status_and_dry_run_after_an_interruption():
    async def story(site):
        await site.back_up()
        report_pods(site, lambda _: site.crash_laptop())
        with pytest.raises(asyncio.CancelledError):
            await site.restart_workers("reboot")
        report_pods(site, lambda _: True)
        await asyncio.sleep(120)

        status = await site.status()
        assert "pods were stopped on worker-1, worker-2, and may not be running again yet" in status.summary.sentence
        assert (await site.restart_workers(dry_run=True)).plan.run == status.plan.run
        assert (await site.status()).summary.is_open

    simulate(story)
