"""From every state, the printed `next:` lines lead to a serving cluster, by the least destructive commands."""

import asyncio

import pytest

from tests.sim.clock import play
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.faults import Fate, Fault
from tests.sim.following import ROLLBACK_WITHOUT_QUORUM, follow, restoring, restoring_without_a_worker, undoing
from tests.sim.host import STATE, VOLUME, Vendor
from tests.sim.laptop import restore, status, take_back
from tests.sim.undo_mistakes import stuck_rollback

DIES = Fault(Fate.DONE)


def action_calls(begin):
    """Return the numbers of the calls that change a host, in the last of the initial commands."""
    return [number for number, call in enumerate(follow(begin).calls) if call.verb == "act"]


@pytest.mark.parametrize("disaster", [False, True])
def test_interrupted_restore_needs_only_resume(disaster, sample):
    for number in sample(action_calls(restoring(disaster=disaster)), 4, disaster):
        scenario = follow(restoring({number: DIES}, disaster=disaster))
        assert (scenario.violations, scenario.did in ("resume", "")) == ([], True), number


def test_rollback_onto_data_without_a_quorum_is_refused():
    async def main():
        world = make_world()
        world.live()
        return await undoing("rollback", restoring(disaster=True))(world), len(world.quorum())

    refused, serving = play(main())
    assert (refused.error.exit_code, "--override old-quorum" in refused.error.message, serving) == (3, True, 3)


def test_new_restore_takes_over_from_a_rollback_that_cannot_finish(sample):
    scenario = follow(ROLLBACK_WITHOUT_QUORUM)
    assert (scenario.violations, scenario.did) == ([], "restore")
    for number in sample(action_calls(ROLLBACK_WITHOUT_QUORUM)[:-3], 4, 0):
        scenario = follow(undoing("rollback", restoring(disaster=True), {number: DIES}, "old-quorum"))
        assert (scenario.violations, scenario.did) == ([], "resume restore"), number


def test_rollback_to_changed_data_reports_outage_and_suggests_recovery():
    (scenario,) = stuck_rollback()
    assert (scenario.violations, scenario.did) == ([], "resume restore")
    assert all("etcd" in down for down in scenario.endings[0].error.down.values())


def test_abort_in_a_disaster_leads_to_a_new_restore():
    stops = next(
        number for number, call in enumerate(follow(restoring(disaster=True)).calls) if call.what == "keep.copy"
    )
    scenario = follow(undoing("abort", restoring({stops: DIES}, disaster=True)))
    assert (scenario.violations, scenario.did) == ([], "plan")


@pytest.mark.parametrize(("disaster", "way"), [(False, "rollback"), (True, "restore")])
def test_next_commands_recover_from_agent_that_ignores_restore(disaster, way):
    scenario = follow(restoring(disaster=disaster), Vendor(ignores_restore=True))
    assert (scenario.violations, scenario.did.removeprefix("resume ")) == ([], way)


def test_permanently_lost_worker_is_eventually_skipped():
    scenario = follow(restoring_without_a_worker)
    assert (scenario.violations, scenario.did) == ([], "resume resume")
    assert [session.error.down for session in scenario.endings[:2]] == [{}, {}], "the control plane runs meanwhile"
    assert scenario.endings[1].error.next_step.words[-2:] == ("--without", "worker-1")


def test_finish_deletes_what_a_rollback_and_its_restore_have_left():
    async def main():
        world = make_world()
        world.live()
        await restore(world, make_plan(INVENTORY, RUN))
        await asyncio.sleep(120)
        assert (await take_back(world, "rollback", RUN)).is_done
        await asyncio.sleep(120)
        assert (await restore(world, make_plan(INVENTORY, "20271122t031007z-0000"))).is_done
        finished = await take_back(world, "finish", None)
        assert finished.is_done, finished.error
        return [path for host in world.masters for path in (*host.disk.below(VOLUME), *host.disk.below(STATE))]

    assert [path for path in play(main()) if ".kr-" in path or path.endswith("/snapshot.db")] == []


def test_complete_run_is_finished_after_two_masters_were_replaced():
    async def main():
        world = make_world()
        world.live()
        await restore(world, make_plan(INVENTORY, RUN))
        for host in world.masters[1:]:
            host.disk.remove(STATE)
        return await status(world, RUN), await take_back(world, "finish", None)

    outlook, finished = play(main())
    assert outlook.sentence.startswith("COMPLETE")
    assert finished.is_done, finished.error
