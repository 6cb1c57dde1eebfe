"""A run refuses to start a member that cannot start, and does not wait for one that keeps exiting."""

import asyncio

from harness.next_steps import render_after
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import INVENTORY, RUN, make_plan, make_world
from tests.sim.faults import Fault, FaultKind
from tests.sim.host import RESTORED, VendorBehaviour
from tests.sim.laptop import restore, resume, status, undo_run
from tests.sim.next_commands import follow_next_commands, initial_restore, initial_undo

DOWNGRADE = "invalid downgrade; server version is lower than determined cluster version"


def in_world(story, vendor=None):
    async def main():
        world = make_world(vendor)
        world.start_ticking()
        await story(world)

    run_in_virtual_time(main())


def exit_on_old_data(world, error_message=DOWNGRADE):
    for host in world.masters:
        host.error_messages[host.etcd.log] = error_message


def test_rollback_onto_newer_data_is_refused():
    async def story(world):
        for host in world.masters:
            host.data_version = "3.6"
        refused = await initial_undo("rollback", initial_restore())(world)
        assert "the data from before the restore is from etcd 3.6, but would run under 3.5" in refused.error.message
        assert len(world.quorum()) == 3
        assert (await undo_run(world, "rollback", RUN, None, frozenset({"refused-version"}))).is_done

    in_world(story)


def test_rollback_stops_waiting_and_leads_back_to_a_serving_cluster():
    async def begin(world):
        exit_on_old_data(world)
        await initial_restore()(world)
        began_s = asyncio.get_running_loop().time()
        session = await undo_run(world, "rollback", RUN)
        assert asyncio.get_running_loop().time() - began_s < 200
        assert DOWNGRADE in session.error.message
        restart, go_on, _ = session.error.tasks
        assert render_after()(restart.step).count("systemctl restart --no-block kublr-kubelet") == 3
        assert go_on.step.command == "resume"
        summary = await status(world, session.run)
        assert DOWNGRADE in summary.sentence
        assert summary.choices[0].step == session.error.next_step
        return session

    scenario = follow_next_commands(begin)
    assert (scenario.violations, scenario.operation) == ([], "restore")


def test_abort_whose_members_exit_leads_to_a_new_restore():
    calls = [call.name for call in follow_next_commands(initial_restore()).calls]

    async def begin(world):
        exit_on_old_data(world)
        return await initial_undo("abort", initial_restore({calls.index("keep.copy"): Fault(FaultKind.DONE)}))(world)

    scenario = follow_next_commands(begin)
    assert (scenario.violations, scenario.operation) == ([], "restore")


def test_restore_whose_members_exit_leads_to_a_rollback():
    async def begin(world):
        for host in world.masters:
            host.error_messages[RESTORED] = DOWNGRADE
        return await initial_restore()(world)

    scenario = follow_next_commands(begin)
    assert (scenario.violations, scenario.operation) == ([], "rollback")


def test_others_serve_without_one_member_that_exits():
    async def story(world):
        broken = world.masters[0]
        broken.error_messages[RESTORED] = "flag provided but not defined: -feature-gates"
        session = await restore(world, make_plan(INVENTORY, RUN, manual=True))
        assert session.error.next_step.options == {"late": [broken.name]}
        world.late = frozenset({broken.name})
        await resume(world, RUN)
        assert all(host.api for host in world.masters[1:])
        broken.error_messages.clear()
        world.late = frozenset()
        assert (await resume(world, RUN)).is_done

    in_world(story, VendorBehaviour(idle=True))


def test_run_outwaits_an_exit_that_passes():
    async def story(world):
        for host in world.masters:
            host.error_messages[RESTORED] = "bind: address already in use"
            asyncio.get_running_loop().call_later(300, host.error_messages.clear)
        assert (await initial_restore()(world)).is_done

    in_world(story)
