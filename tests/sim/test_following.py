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


def acts_of(begin):
    """Return the numbers of the calls that change a host, in the last command of a beginning."""
    return [number for number, call in enumerate(follow(begin).calls) if call.verb == "act"]


@pytest.mark.parametrize("disaster", [False, True])
def test_interrupted_restore_is_resumed_and_nothing_else(disaster, some):
    for number in some(acts_of(restoring(disaster=disaster)), 4, disaster):
        story = follow(restoring({number: DIES}, disaster=disaster))
        assert (story.violations, story.did in ("resume", "")) == ([], True), number


def test_rollback_onto_data_without_a_quorum_is_refused():
    async def story():
        world = make_world()
        world.live()
        return await undoing("rollback", restoring(disaster=True))(world), len(world.quorum())

    refused, serving = play(story())
    assert (refused.error.exit_code, "--override old-quorum" in refused.error.message, serving) == (3, True, 3)


def test_new_restore_takes_over_from_a_rollback_that_cannot_finish(some):
    story = follow(ROLLBACK_WITHOUT_QUORUM)
    assert (story.violations, story.did) == ([], "restore")
    for number in some(acts_of(ROLLBACK_WITHOUT_QUORUM)[:-3], 4, 0):
        story = follow(undoing("rollback", restoring(disaster=True), {number: DIES}, "old-quorum"))
        assert (story.violations, story.did) == ([], "resume restore"), number


def test_rollback_to_changed_data_says_what_is_down_and_leads_on():
    (story,) = stuck_rollback()
    assert (story.violations, story.did) == ([], "resume restore")
    assert all("etcd" in down for down in story.endings[0].error.down.values())


def test_abort_in_a_disaster_leads_to_a_new_restore():
    stops = next(
        number for number, call in enumerate(follow(restoring(disaster=True)).calls) if call.what == "keep.copy"
    )
    story = follow(undoing("abort", restoring({stops: DIES}, disaster=True)))
    assert (story.violations, story.did) == ([], "plan")


@pytest.mark.parametrize(("disaster", "way"), [(False, "rollback"), (True, "restore")])
def test_agent_that_ignores_the_restore_is_no_dead_end(disaster, way):
    story = follow(restoring(disaster=disaster), Vendor(ignores_restore=True))
    assert (story.violations, story.did.removeprefix("resume ")) == ([], way)


def test_worker_that_is_gone_is_skipped_at_last():
    story = follow(restoring_without_a_worker)
    assert (story.violations, story.did) == ([], "resume resume")
    assert [ending.error.down for ending in story.endings[:2]] == [{}, {}], "the control plane runs meanwhile"
    assert story.endings[1].error.next_step.words[-2:] == ("--without", "worker-1")


def test_finish_deletes_what_a_rollback_and_its_restore_have_left():
    async def story():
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

    assert [path for path in play(story()) if ".kr-" in path or path.endswith("/snapshot.db")] == []


def test_complete_run_is_finished_after_two_masters_were_replaced():
    async def story():
        world = make_world()
        world.live()
        await restore(world, make_plan(INVENTORY, RUN))
        for host in world.masters[1:]:
            host.disk.remove(STATE)
        return await status(world, RUN), await take_back(world, "finish", None)

    found, finished = play(story())
    assert found.sentence.startswith("COMPLETE")
    assert finished.is_done, finished.error
