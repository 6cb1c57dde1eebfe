"""The world changes while a command waits at its prompt, or for its upload."""

import asyncio
import json
from dataclasses import replace

import pytest

from orchestrator.app.restore.commands import RestoreRequest, restore
from orchestrator.app.runs.execute import RunOptions
from orchestrator.app.runs.listing import list_runs, read_status
from orchestrator.app.session import confirm
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import parse_plan
from orchestrator.errors import LockedError, NotConfirmedError, RefusedError
from tests.sim.commands.site import simulate
from tests.sim.history import OLD
from tests.sim.host import DB, STATE
from tests.sim.remote import SimRemote
from tests.support.releases import written_by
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


def test_runs_are_ordered_by_when_they_changed_the_data_although_a_clock_has_jumped():
    async def story(site):
        await site.back_up()
        await site.restore()
        site.patch.setattr("orchestrator.app.restore.planning.new_run_id", lambda _: "20200101t000000z-0000")
        site.patch.setattr("orchestrator.app.runs.history.parse_lock_times", lambda *_: {})
        last = (await site.restore()).plan.run
        runs = (await site._run(list_runs, None)).history.runs
        assert runs[0].plan.run == last < runs[1].plan.run
        for command in ("rollback", "finish"):
            assert (await site.undo(command, dry_run=True)).plan.undoes == last

    simulate(story)


def add_released_run(site, release, *, later_s=0):
    """Give every master the directory of a release's recorded run, whose steps began that much later."""
    plan = written_by(release, "plan.json")
    run = parse_plan(plan).run
    recorded = json.loads(written_by(release, "host.json"))
    for host in site.world.masters:
        host.disk.write(f"{STATE}/{run}/plan.json", plan)
        for path, text in recorded.items():
            if path.endswith("/started"):
                process, _, began_s = text.rpartition(" ")
                host.disk.write(path, f"{process} {int(began_s) + later_s}")
            elif path.startswith(f"{STATE}/{run}/"):
                host.disk.write(path, text)
    return run


@pytest.mark.parametrize("waited_days", [0, 3])
def test_runs_of_older_releases_are_ordered_by_when_they_locked_the_masters(waited_days):
    """Before plan format 19, a plan names no earlier run, and could go on after a colleague's restore."""

    async def story(site):
        planned_first = add_released_run(site, "0.12.0", later_s=waited_days * 86400)
        colleagues = add_released_run(site, "0.13.0")
        assert planned_first < colleagues
        newest_first = [planned_first, colleagues] if waited_days else [colleagues, planned_first]
        runs = (await site._run(list_runs, None)).history.runs
        assert [past.plan.run for past in runs] == newest_first
        for command in ("rollback", "finish"):  # the recorded runs were interrupted before their start
            with pytest.raises(RefusedError, match=f"run {newest_first[0]} (has not reached|is unfinished)"):
                await site.undo(command, dry_run=True)

    simulate(story, masters=3)
