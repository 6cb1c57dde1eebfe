"""The world changes while a command waits at its prompt, or for its upload."""

import asyncio
import json
from dataclasses import replace

import pytest

from orchestrator.app.restore.commands import RestoreRequest, restore
from orchestrator.app.runs import recheck
from orchestrator.app.runs.execute import RunOptions
from orchestrator.app.runs.listing import list_runs, read_status
from orchestrator.app.session import confirm, plan_header
from orchestrator.app.stored_runs.resume import ResumeRequest, resume
from orchestrator.core.model.check_name import Check
from orchestrator.errors import HaltedError, LockedError, NotConfirmedError
from tests.sim.commands.site import simulate
from tests.sim.history import OLD
from tests.sim.host import DB, STATE
from tests.sim.remote import SimRemote
from tests.unit.core.applications.objects import stored

WAITS = ("prompt", "upload")


def during(site, wait, event):
    """Let ``event`` happen once, while the next command waits."""
    pending = [event]

    async def happen():
        if pending:
            await pending.pop()(site)

    async def ask(question):
        await happen()
        return site.world.inventory.cluster

    push = SimRemote.push

    async def slow_push(remote, source, path, *arguments):
        if path.endswith("snapshot.db"):
            await happen()
        return await push(remote, source, path, *arguments)

    if wait == "prompt":
        site.patch.setattr(confirm, "ask", ask)
    else:
        site.patch.setattr(SimRemote, "push", slow_push)


async def set_down(site, masters):
    for host in site.world.masters:
        host.error_messages = {OLD: "no space left on device"} if host in masters else {}
    for host in masters:
        host.kill_etcd()
    await asyncio.sleep(20)


async def lose_quorum(site):
    await set_down(site, site.world.masters)


async def recover(site):
    await set_down(site, [])
    await write(site)


async def write(site):
    await site.change(lambda shop: shop.add(stored("Namespace", "newer")))


async def flap_below_quorum(site):
    await set_down(site, site.world.masters[1:])
    await set_down(site, site.world.masters[:-1])


async def restore_as_colleague(site):
    await site.restore()
    await write(site)


async def roll_back_as_colleague(site):
    await site.undo("rollback")
    await write(site)


async def finish_as_colleague(site):
    await site.undo("finish")
    await write(site)


async def restore_by_hand(site):
    disk = site.world.masters[-1].disk
    disk.create(DB, disk.read(DB))
    await write(site)


def restore_plainly(site, *overrides, **changes):
    request = replace(site._plan_request(), overrides=frozenset(overrides), **changes)
    return site._run(restore, RestoreRequest(request, RunOptions()))


def has_newer_data(site):
    return bool(site.store.live.read("Namespace", "newer"))


def locks(site):
    texts = (host.disk.text(f"{STATE}/claim") for host in site.world.masters)
    return {json.loads(text)["run"] for text in texts if text}


def files(site):
    """Return every path on the masters, except the records of runs."""
    records = ("/attempt", "/plan.json", "/undone", "/claim.released", "/converted")
    paths = {(host.name, path) for host in site.world.masters for path in host.disk.files}
    return {(host, path) for host, path in paths if "/steps/" not in path and not path.endswith(records)}


async def assert_stale(site, command, reason, next_command="check"):
    with pytest.raises(NotConfirmedError, match=reason) as error:
        await command
    assert error.value.next_step.command == next_command
    assert "nothing was changed" in error.value.message
    assert not locks(site)
    assert site.world.api_ready(site.world.masters[0])
    assert has_newer_data(site)


@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize(("masters", "strategy"), [(1, "manual"), (3, "aided")])
@pytest.mark.parametrize("is_saved", [False, True])
def test_cluster_that_has_recovered_is_not_replaced(wait, masters, strategy, is_saved):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        request = replace(site._plan_request(), overrides=frozenset())
        site._plan_request = lambda: request
        plan = await site.save_plan() if is_saved else None
        before = files(site)
        during(site, wait, recover)
        await assert_stale(site, site.apply(plan) if plan else site.restore(), "etcd has recovered")
        assert files(site) == before

        withdrawn = site.shown_plan.run
        assert (await site._run(read_status, withdrawn)).summary.sentence.startswith("WITHDRAWN")
        with pytest.raises(LockedError, match="withdrawn"):
            await site.resume(withdrawn)

    simulate(story, masters=masters, strategy=strategy)


def test_plan_that_was_stale_at_its_prompt_uploads_nothing():
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        during(site, "prompt", recover)
        during(site, "upload", lambda _: pytest.fail("the snapshot was uploaded"))
        await assert_stale(site, restore_plainly(site), "etcd has recovered")

    simulate(story)


@pytest.mark.parametrize("wait", WAITS)
def test_override_accepts_a_returned_quorum_and_takes_a_safety_snapshot(wait):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        during(site, wait, recover)
        completed = await site.restore()
        assert completed.error is None
        assert Check.QUORUM_RETURNS in {finding.name for finding in completed.plan.findings}
        assert any("etcd has a quorum again" in note for note in site.notes)
        assert any(host.disk.is_file(f"{STATE}/{completed.plan.run}/safety.db") for host in site.world.masters)
        assert not has_newer_data(site)

    simulate(story, masters=3)


@pytest.mark.parametrize("wait", WAITS)
def test_members_that_come_and_go_below_a_quorum_do_not_count(wait):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        during(site, wait, flap_below_quorum)
        assert (await restore_plainly(site)).error is None

    simulate(story, masters=3)


@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize("command", ["restore", "rollback"])
def test_ordinary_writes_do_not_count(wait, command):
    async def story(site):
        await site.back_up()
        if command == "rollback":
            await site.restore()
        during(site, wait, write)
        assert (await (site.restore() if command == "restore" else site.undo(command))).error is None

    simulate(story)


def test_colleagues_aborted_restore_does_not_count():
    async def restore_and_abort(site):
        site.events["commit"] = lambda: site.send_signal(2)
        with pytest.raises(Exception, match="interrupted"):
            await site.restore()
        await site.undo("abort")

    async def story(site):
        await site.back_up()
        during(site, "prompt", restore_and_abort)
        assert (await site.restore()).error is None

    simulate(story)


@pytest.mark.parametrize(
    ("command", "event"),
    [
        ("restore", restore_as_colleague),
        ("restore", roll_back_as_colleague),
        ("apply", restore_as_colleague),
        ("rollback", restore_as_colleague),
        ("rollback", roll_back_as_colleague),
        ("rollback", finish_as_colleague),
        ("finish", restore_as_colleague),
        ("finish", roll_back_as_colleague),
    ],
)
@pytest.mark.parametrize("strategy", ["manual", "aided"])
def test_no_command_acts_after_a_colleagues_run(command, event, strategy):
    async def story(site):
        await site.back_up()
        await site.restore()
        saved = await site.save_plan() if command == "apply" else None
        left = {}

        async def act(site):
            await event(site)
            left["files"] = files(site)
            left["runs"] = await commands_by_run(site)

        during(site, "prompt", act)
        commands = {"restore": site.restore, "apply": lambda: site.apply(saved)}
        await assert_stale(site, commands.get(command, lambda: site.undo(command))(), "since")
        assert files(site) == left["files"]
        assert (await commands_by_run(site)).items() >= left["runs"].items()

    simulate(story, strategy=strategy)


async def commands_by_run(site):
    runs = (await site._run(list_runs, None)).history.runs
    return {past.plan.run: (past.commands, past.undone_by) for past in runs}


@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize(("command", "next_command"), [("restore", "restore"), ("rollback", "check")])
def test_no_command_acts_after_a_manual_restore(wait, command, next_command):
    async def story(site):
        await site.back_up()
        restored = await site.restore()
        during(site, wait, restore_by_hand)
        run = site.restore() if command == "restore" else site.undo(command)
        await assert_stale(site, run, "data on master-3 has been replaced", next_command)
        assert (await site.undo("rollback")).plan.undoes == restored.plan.run

    simulate(story, masters=3)


def test_take_over_that_is_stale_hands_the_locks_back():
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await restore_plainly(site)
        first = site.shown_plan.run
        during(site, "upload", recover)
        with pytest.raises(NotConfirmedError, match="etcd has recovered"):
            await restore_plainly(site, take_over=first)
        assert locks(site) == {first}
        await site.undo("abort")
        assert not locks(site)
        assert has_newer_data(site)

    simulate(story, masters=3)


@pytest.mark.parametrize("is_old_format", [False, True])
@pytest.mark.parametrize("way_out", ["abort", "override"])
def test_resumed_run_is_checked_and_keeps_its_locks(way_out, is_old_format):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        if is_old_format:
            site.patch.setattr(plan_header, "with_recheck", lambda plan, *_: plan)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await restore_plainly(site)
        run = site.shown_plan.run
        await recover(site)
        with pytest.raises(NotConfirmedError, match="etcd has recovered") as error:
            await site.resume()
        assert error.value.next_step.command == "abort"
        assert locks(site) == {run}

        if way_out == "abort":
            await site.undo("abort")
        else:
            await site._run(
                resume, ResumeRequest(None, site._plan_request().snapshot, RunOptions(), {"quorum-healthy"})
            )
        assert has_newer_data(site) is (way_out == "abort")
        assert not locks(site)

    simulate(story)


@pytest.mark.parametrize(("phase", "next_command"), [("stage", "abort"), ("down", "check")])
def test_resumed_take_over_is_not_advised_to_restore(phase, next_command):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        site.events[phase] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await restore_plainly(site)
        await lose_quorum(site)
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await restore_plainly(site, "quorum-healthy", take_over=site.shown_plan.run)
        await set_down(site, [])
        await restore_by_hand(site)
        with pytest.raises(NotConfirmedError, match="has been replaced") as error:
            await site.resume()
        assert error.value.next_step.command == next_command
        if next_command == "abort":
            await site.undo("abort")
            assert not locks(site)
            assert has_newer_data(site)

    simulate(story, masters=3)


def test_resumed_rollback_is_not_advised_to_replace_what_the_check_has_protected():
    async def story(site):
        await site.back_up()
        await site.restore()
        site.events["stage"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.undo("rollback")
        assert site.shown_plan.is_edited_rollback
        await restore_by_hand(site)
        with pytest.raises(NotConfirmedError, match="has been replaced") as error:
            await site.resume()
        assert error.value.next_step.command == "check"
        assert error.value.tasks[0].step.command == "rollback"

    simulate(story, masters=3)


@pytest.mark.parametrize("command", ["resume", "abort"])
def test_run_that_has_stopped_something_is_never_checked(command):
    async def story(site):
        await site.back_up()
        site.events["down"] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        site.patch.setattr(recheck, "describe_other_runs", lambda *_: pytest.fail("the run was checked"))
        assert (await (site.resume() if command == "resume" else site.undo("abort"))).error is None

    simulate(story)


def delay_responses(site, delays_s, event=None):
    """Hold up master-1's responses to the last check. The last delay repeats, and ``event`` happens in its first."""
    query = SimRemote.query
    remaining_s = list(delays_s)
    events = [event] if event else []

    async def slow_query(remote, command):
        output = await query(remote, command)
        if command.argv[0] == "observe/recheck.sh" and remote.name == "master-1":
            if len(remaining_s) == 1 and events:
                await events.pop()(site)
            await asyncio.sleep(remaining_s.pop(0) if len(remaining_s) > 1 else remaining_s[0])
        return output

    site.patch.setattr(SimRemote, "query", slow_query)


@pytest.mark.parametrize("earlier_delays_s", [(), (30,), (90,), (30, 6), (8, 8), (6, 90, 90)])
def test_response_that_was_held_up_does_not_count(earlier_delays_s):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        site.confirm = site.world.inventory.cluster
        delay_responses(site, (*earlier_delays_s, 0), recover)
        await assert_stale(site, restore_plainly(site), "etcd has recovered")

    simulate(story, masters=3)


@pytest.mark.parametrize("delays_s", [(6,), (40,), (20, 25, 30), (90, 7)])
def test_master_that_is_always_slow_is_restored(delays_s):
    async def story(site):
        await site.back_up()
        await lose_quorum(site)
        delay_responses(site, delays_s)
        assert (await restore_plainly(site)).error is None

    simulate(story)


def test_run_halts_with_nothing_stopped_if_no_response_is_fresh():
    async def story(site):
        await site.back_up()
        delay_responses(site, (6, 50, 50, 50, 50, 0))
        with pytest.raises(HaltedError, match=r"(?s)too old.*nothing was stopped") as error:
            await site.restore()
        assert site.world.api_ready(site.world.masters[0])
        assert (await site.resume(*error.value.next_step.arguments)).error is None

    simulate(story)


def test_confirmed_restore_does_not_wait_for_the_check():
    async def story(site):
        await site.back_up()
        site.confirm = site.world.inventory.cluster
        finish = recheck.RunRecheck.finish
        waits_s = []

        async def timed(check):
            began_s = asyncio.get_running_loop().time()
            await finish(check)
            waits_s.append(asyncio.get_running_loop().time() - began_s)

        site.patch.setattr(recheck.RunRecheck, "finish", timed)
        await site.restore()
        assert waits_s == [0]

    simulate(story, strategy="aided")


@pytest.mark.parametrize("is_old_format", [False, True])
def test_runs_are_ordered_by_when_they_changed_the_data(is_old_format):
    """Releases before format 19 let a restore go on after a colleague's. Its id is then the older one."""

    async def restore_a_second_later(site):
        await asyncio.sleep(1)  # ids of the same second have a random order
        await restore_as_colleague(site)

    async def story(site):
        await site.back_up()
        if is_old_format:
            site.patch.setattr(plan_header, "with_recheck", lambda plan, *_: plan)
            site.patch.setattr(recheck, "describe_other_data", lambda *_: ())
            during(site, "prompt", restore_a_second_later)
        else:
            await site.restore()
            site.patch.setattr("orchestrator.app.restore.planning.new_run_id", lambda _: "20200101t000000z-0000")
            site.patch.setattr("orchestrator.app.runs.history.parse_lock_times", lambda *_: {})  # a clock has jumped
        last = (await site.restore()).plan.run
        runs = (await site._run(list_runs, None)).history.runs
        assert runs[0].plan.run == last < runs[1].plan.run
        for command in ("rollback", "finish"):
            assert (await site.undo(command, dry_run=True)).plan.undoes == last

    simulate(story)
