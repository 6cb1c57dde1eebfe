"""In `COMMAND || rollback --confirm`, the rollback undoes that command's run, and never last month's."""

import asyncio
import os
from unittest.mock import Mock

import pytest

from orchestrator.errors import InterruptedRunError
from tests.sim.commands.pasting import Operator
from tests.sim.commands.site import simulate
from tests.sim.host import DB

RESTORE = "orchestrator restore -i prod-1.yml --snapshot backup.db --strategy manual"
DRILL = f"{RESTORE} --override quorum-healthy"
ROLLBACK = "orchestrator rollback -i prod-1.yml"
CONFIRMED = f"{ROLLBACK} --confirm prod-1"


async def restore_once(site):
    await site.back_up()
    return (await site.restore()).plan.run


async def be_refused(site, operator):
    return await operator.paste(RESTORE)


async def miss_the_snapshot(site, operator):
    return await operator.paste(DRILL.replace("backup.db", "absent.db"))


async def withdraw(site, operator):
    disk = site.world.masters[0].disk
    site.events["confirmation"] = lambda: disk.create(DB, disk.read(DB))
    return await operator.paste(DRILL)


async def be_aborted(site, operator):
    site.events["stage"] = lambda: site.send_signal(2)
    screen = await operator.paste(DRILL)
    await site.undo("abort")
    return screen


async def fail_to_join(site, operator):
    return await operator.paste("orchestrator join master-9 -i prod-1.yml")


@pytest.mark.parametrize("fail", [be_refused, miss_the_snapshot, withdraw, be_aborted, fail_to_join])
def test_command_that_has_changed_nothing_is_not_rolled_back(fail):
    async def story(site):
        old_run = await restore_once(site)
        operator = Operator(site)
        assert (await fail(site, operator)).code != 0

        for _ in range(2):  # a refusal leaves the record alone
            refusal = await operator.paste(CONFIRMED)
            assert refusal.code == 3
            assert "on this laptop has changed nothing" in refusal.text
        assert "rollback" not in refusal.next_line
        (offer,) = refusal.task_lines
        assert offer == f"{ROLLBACK} {old_run}"

        await operator.paste(f"{offer} --confirm prod-1")
        assert site.shown_plan.undoes == old_run

    simulate(story)


def test_prompt_shows_the_run_and_its_age():
    async def story(site):
        old_run = await restore_once(site)
        operator = Operator(site)
        await asyncio.sleep(600)
        await be_refused(site, operator)
        warn = Mock()
        site.patch.setattr("orchestrator.app.session.confirm.print_warning", warn)

        assert (await operator.paste(ROLLBACK)).code == 0
        assert f"has changed nothing; this undoes run {old_run}, a restore from 1" in warn.call_args.args[1]

    simulate(story)


async def run_after_a_refusal(site, operator):
    await be_refused(site, operator)
    await operator.paste(DRILL)


async def be_refused_elsewhere(site, operator):
    await be_refused(site, operator)
    site._use_new_laptop()


async def be_refused_before_a_colleague_restores(site, operator):
    await be_refused(site, operator)
    own_state = os.environ["XDG_STATE_HOME"]
    site._use_new_laptop()
    await operator.paste(DRILL)
    site.patch.setenv("XDG_STATE_HOME", own_state)


async def mistype_the_rollback(site, operator):
    assert (await operator.paste(f"{ROLLBACK} --confirm prod-2")).code != 0


async def retry_an_open_run(site, operator):
    site.events["api"] = lambda: site.send_signal(2)
    with pytest.raises(InterruptedRunError):
        await site.restore()
    assert (await operator.paste(DRILL)).code != 0


async def resume_after_that_retry(site, operator):
    await retry_an_open_run(site, operator)
    await site.resume()


@pytest.mark.parametrize(
    "prepare",
    [
        run_after_a_refusal,
        be_refused_elsewhere,
        be_refused_before_a_colleague_restores,
        mistype_the_rollback,
        retry_an_open_run,
        resume_after_that_retry,
    ],
)
def test_restore_that_has_run_is_rolled_back(prepare):
    async def story(site):
        await restore_once(site)
        operator = Operator(site)
        await prepare(site, operator)
        restore = site.shown_plan.run

        screen = await operator.paste(CONFIRMED)

        assert screen.code == 0, screen.text
        assert site.shown_plan.undoes == restore

    simulate(story)
