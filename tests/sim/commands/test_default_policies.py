"""An inventory without policies, from the file to the restart of the workers."""

import asyncio

import pytest

from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.core.inventory.parser import parse_inventory
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.distros import DISTROS
from tests.sim.commands.site import simulate


def write_policies(site, text):
    document = f"{{format: 1, cluster: c, distribution: kublr, masters: [m], policies: {text}}}"
    policies = parse_inventory(read_yaml(document), "i.yml", DISTROS).policies
    site.world.inventory = site.world.inventory.model_copy(update={"policies": policies})


async def restore_until_staged(site):
    site.events["stage"] = site.crash_laptop
    with pytest.raises(asyncio.CancelledError):
        await site.restore()
    await asyncio.sleep(120)


@pytest.mark.parametrize(("policies", "restart"), [("{}", "services"), ("{bump_revision: 'off'}", "pods")])
def test_nothing_reboots_and_a_resume_keeps_the_default(policies, restart):
    async def story(site):
        write_policies(site, policies)
        await site.back_up()
        await restore_until_staged(site)
        assert "no reboot" in dict(summary_lines(site.shown_plan))["outage"]
        assert "blind-pods" not in {finding.name for finding in site.shown_plan.findings}

        resumed = await site.resume()
        assert resumed.error is None
        assert resumed.plan.inventory.policies.workers.restart == restart
        assert not any("planning their restart again" in note for note in site.notes)

    simulate(story)


@pytest.mark.parametrize("is_saved", [False, True])
def test_run_of_an_earlier_release_keeps_its_reboots(is_saved):
    async def story(site):
        site.patch.setattr("orchestrator.app.session.plan_header.__version__", "0.12.0")
        write_policies(site, "{workers: {restart: reboot}}")  # what a missing key meant then
        await site.back_up()
        if is_saved:
            plan = await site.save_plan()
            write_policies(site, "{}")
            result = await site.apply(plan)
        else:
            await restore_until_staged(site)
            write_policies(site, "{}")
            result = await site.resume()
        assert result.error is None
        assert dict(result.summary_lines())["workers"].startswith("2 rebooted")

    simulate(story)
