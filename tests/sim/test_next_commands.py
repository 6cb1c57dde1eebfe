"""From every state, the printed `next:` lines lead to a serving cluster, by the least destructive commands."""

import asyncio

import pytest

from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.faults import Fault, FaultKind
from tests.sim.host import STATE, VOLUME, VendorBehaviour
from tests.sim.laptop import restore, status, undo_run
from tests.sim.next_commands import (
    ROLLBACK_WITHOUT_QUORUM,
    follow_next_commands,
    initial_restore,
    initial_undo,
    restore_without_worker,
)
from tests.sim.undo_mutations import stuck_rollback

DIES = Fault(FaultKind.DONE)


def action_calls(begin):
    """Return the numbers of the calls that change a host, in the last of the initial commands."""
    return [number for number, call in enumerate(follow_next_commands(begin).calls) if call.verb == "act"]


@pytest.mark.parametrize("disaster", [False, True])
def test_interrupted_restore_needs_only_resume(disaster, sample):
    for number in sample(action_calls(initial_restore(disaster=disaster)), 4, disaster):
        scenario = follow_next_commands(initial_restore({number: DIES}, disaster=disaster))
        assert (scenario.violations, scenario.operation in ("resume", "")) == ([], True), number


def test_rollback_onto_data_without_a_quorum_is_refused():
    async def main():
        world = make_world()
        world.start_ticking()
        return await initial_undo("rollback", initial_restore(disaster=True))(world), len(world.quorum())

    refused, serving = run_in_virtual_time(main())
    assert (refused.error.exit_code, "--override old-quorum" in refused.error.message, serving) == (3, True, 3)


def test_new_restore_takes_over_from_a_rollback_that_cannot_finish(sample):
    scenario = follow_next_commands(ROLLBACK_WITHOUT_QUORUM)
    assert (scenario.violations, scenario.operation) == ([], "restore")
    for number in sample(action_calls(ROLLBACK_WITHOUT_QUORUM)[:-3], 4, 0):
        scenario = follow_next_commands(
            initial_undo("rollback", initial_restore(disaster=True), {number: DIES}, "old-quorum")
        )
        assert (scenario.violations, scenario.operation) == ([], "resume restore"), number


def test_rollback_to_changed_data_reports_outage_and_suggests_recovery():
    (scenario,) = stuck_rollback()
    assert (scenario.violations, scenario.operation) == ([], "resume restore")
    assert all("etcd" in down for down in scenario.sessions[0].error.down.values())


def test_abort_in_a_disaster_leads_to_a_new_restore():
    stops = next(
        number
        for number, call in enumerate(follow_next_commands(initial_restore(disaster=True)).calls)
        if call.name == "keep.copy"
    )
    scenario = follow_next_commands(initial_undo("abort", initial_restore({stops: DIES}, disaster=True)))
    assert (scenario.violations, scenario.operation) == ([], "plan")


@pytest.mark.parametrize(("disaster", "way"), [(False, "rollback"), (True, "restore")])
def test_next_commands_recover_from_agent_that_ignores_restore(disaster, way):
    scenario = follow_next_commands(initial_restore(disaster=disaster), VendorBehaviour(ignores_restore=True))
    assert (scenario.violations, scenario.operation.removeprefix("resume ")) == ([], way)


def test_permanently_lost_worker_is_eventually_skipped():
    scenario = follow_next_commands(restore_without_worker)
    assert (scenario.violations, scenario.operation) == ([], "resume resume")
    assert [session.error.down for session in scenario.sessions[:2]] == [{}, {}], "the control plane runs meanwhile"
    assert scenario.sessions[1].error.next_step.options == {"without": ["worker-1"]}


def test_finish_deletes_what_a_rollback_and_its_restore_have_left():
    async def main():
        world = make_world()
        world.start_ticking()
        await restore(world, make_plan(INVENTORY, RUN))
        await asyncio.sleep(120)
        assert (await undo_run(world, "rollback", RUN)).is_done
        await asyncio.sleep(120)
        assert (await restore(world, make_plan(INVENTORY, "20271122t031007z-0000"))).is_done
        finished = await undo_run(world, "finish", None)
        assert finished.is_done, finished.error
        return [
            path for host in world.masters for path in (*host.disk.files_under(VOLUME), *host.disk.files_under(STATE))
        ]

    assert [path for path in run_in_virtual_time(main()) if ".kr-" in path or path.endswith("/snapshot.db")] == []


def test_complete_run_is_finished_after_two_masters_were_replaced():
    async def main():
        world = make_world()
        world.start_ticking()
        await restore(world, make_plan(INVENTORY, RUN))
        for host in world.masters[1:]:
            host.disk.remove(STATE)
        return await status(world, RUN), await undo_run(world, "finish", None)

    outlook, finished = run_in_virtual_time(main())
    assert outlook.sentence.startswith("COMPLETE")
    assert finished.is_done, finished.error
