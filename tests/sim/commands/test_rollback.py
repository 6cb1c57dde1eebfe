"""The rollback through an edited copy, and the rename that it falls back to."""

import asyncio
import re
from contextlib import suppress
from functools import partial, wraps
from signal import SIGINT, SIGTERM
from unittest.mock import AsyncMock, Mock

import pytest

from harness.wal import BASE_INDEX, committed, encode_segments, numbered
from orchestrator.app.sources.remote_snapshot import SnapshotJobError
from orchestrator.core.hosts.host_facts import Disk
from orchestrator.core.inventory.declared import HookPlace
from orchestrator.core.model.applications import EffectKind
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.errors import HaltedError, NotConfirmedError, OrchestratorError, RefusedError
from tests.sim.commands.objects import DATABASE_BYTES
from tests.sim.commands.shop import AWAY, HOME, Shop
from tests.sim.commands.site import simulate
from tests.sim.hooks import HOOK, POLICIES, UNDO
from tests.sim.host import STATE, VOLUME
from tests.sim.host_scripts import ACTIONS
from tests.sim.remote import SimRemote
from tests.unit.core.applications.objects import stored, workload

FAULTS = {
    "salvage": ("orchestrator.app.salvage.bases.Bases._fetch", SnapshotJobError("Input/output error")),
    "forecast": ("orchestrator.app.restore.applications.forecast_applications", ValueError()),
    "copy": ("orchestrator.app.runs.snapshot_copy.write_parts", OSError(28, "No space left on device")),
}


def after_restore(**options):
    """Run the test after a restore that has lost a Namespace. Its first parameter is the site."""

    def decorate(test):
        async def story(site, arguments):
            await site.back_up()
            await site.change(lambda shop: shop.add(stored("Namespace", "lost")))
            await site.restore()
            assert not site.store.live.read("Namespace", "lost")
            await test(site, **arguments)

        @wraps(partial(test, None))
        def run(**arguments):
            simulate(partial(story, arguments=arguments), **options)

        return run

    return decorate


def assert_rolled_back(site, completed, *, is_edited):
    assert completed.error is None
    assert completed.plan.is_edited_rollback is is_edited
    assert site.store.live.read("Namespace", "lost")
    for host in site.world.masters:
        assert site.world.api_ready(host)
        assert not host.disk.is_file(f"{STATE}/claim")
        assert not host.disk.is_file(f"{STATE}/hold")


def assert_disk_is_at_risk(site, completed):
    assert site.store.live.attached_nodes == [HOME]
    applications = site.shown_plan.applications
    assert EffectKind.DISK_MOVED in [effect.kind for effect in applications.effects]
    assert "cannot protect disks, primaries, PVs or Jobs" in applications.unknown[0]
    assert "files" in [workload.name for workload in completed.health.unconfirmed]


def use_thin_link(site):
    site.patch.setattr("tests.sim.commands.site._Remote.bytes_per_s", 100)


def without_volumes(site):
    site.patch.setattr("orchestrator.app.stored_runs.edited_rollback.may_have_stateful_data", lambda _: False)
    site.patch.setattr("orchestrator.app.stored_runs.edited_rollback._has_live_volumes", AsyncMock(return_value=False))


def leftovers(site):
    files = {(host.name, path): file for host in site.world.masters for path, file in host.disk.files.items()}
    return {place: file for place, file in files.items() if re.search(r"\.kr-|/snapshot\.db$", place[1])}


async def interrupt_rollback(site, phase):
    """Return the id of an edited rollback whose laptop has died at the start of the phase."""
    await site.change(Shop.move_disk)
    site.events[phase] = site.crash_laptop
    with pytest.raises(asyncio.CancelledError):
        await site.undo()
    assert site.shown_plan.is_edited_rollback
    await asyncio.sleep(100)  # its heartbeat expires
    return site.shown_plan.run


def json_types(value, path=""):
    """Yield the path and the type of each value that is not null, except for the scripts and their parameters."""
    if value is None or path.endswith((".values", ".files")):
        return
    yield path, type(value)
    if isinstance(value, dict):
        for key, item in value.items():
            yield from json_types(item, f"{path}.{key}")
    elif isinstance(value, list):
        for item in value:
            yield from json_types(item, f"{path}[]")


def result_types(completed):
    documents = {"plan": PlanPreview(completed.plan).document(), "result": completed.document()}
    return set(json_types({name: document.model_dump(mode="json") for name, document in documents.items()}))


@after_restore()
async def test_rename_suffices_over_a_thin_link_and_a_copy_keeps_its_json(site):
    use_thin_link(site)
    renamed = await site.undo()
    assert_rolled_back(site, renamed, is_edited=False)
    assert not renamed.plan.applications.unknown
    assert renamed.health.is_healthy

    await site.restore()
    await site.change(Shop.move_disk)
    edited = await site.undo()
    assert_rolled_back(site, edited, is_edited=True)
    assert site.store.live.attached_nodes == [AWAY]
    assert not result_types(renamed) - result_types(edited)
    assert renamed.plan.kind == edited.plan.kind == "rollback"


@after_restore(masters=3)
async def test_set_aside_data_is_untouched_until_finish_deletes_everything(site):
    set_aside = {place: file for place, file in leftovers(site).items() if place[1].startswith(VOLUME)}
    assert len(set_aside) == 6
    await site.change(Shop.move_disk)
    assert_rolled_back(site, await site.undo(), is_edited=True)
    assert set_aside.items() <= leftovers(site).items()
    await site.undo("finish")
    assert not list(leftovers(site))


@pytest.mark.parametrize("part", FAULTS)
@after_restore()
async def test_failure_leads_to_the_rename_with_its_risks(site, part):
    target, error = FAULTS[part]
    site.patch.setattr(target, Mock(side_effect=error))
    await site.change(Shop.move_disk)
    await site.change(Shop.switch_over)
    completed = await site.undo()
    assert_rolled_back(site, completed, is_edited=False)
    assert_disk_is_at_risk(site, completed)
    assert "db" in [workload.name for workload in completed.health.unconfirmed]


@after_restore()
async def test_no_copy_is_made_of_data_that_lacks_the_last_write(site):
    (longer,) = encode_segments(committed(numbered([b"", b""], BASE_INDEX)))
    site.patch.setattr("tests.sim.commands.objects.WAL_SEGMENT", longer)  # it is listed, but not downloaded
    await site.change(Shop.move_disk)
    completed = await site.undo()
    assert_rolled_back(site, completed, is_edited=False)
    assert "cannot be read to its last write" in completed.plan.applications.unknown[0]


@after_restore(masters=3)
async def test_no_copy_is_made_from_a_minority_of_the_wals(site):
    for host, path in leftovers(site):
        if host != "master-1" and path.endswith(".wal"):
            site.world.hosts[host].disk.remove(path)
    await site.change(Shop.move_disk)
    plan = (await site.undo(dry_run=True)).plan
    assert not plan.is_edited_rollback
    assert "too few masters" in plan.applications.unknown[0]


@after_restore(park=False)
async def test_park_false_keeps_the_copy(site):
    await site.change(Shop.move_disk)
    assert_rolled_back(site, await site.undo(), is_edited=True)
    assert site.store.live.attached_nodes == [AWAY]


@after_restore()
async def test_a_slow_download_is_awaited_only_while_the_api_is_up(site):
    await site.change(Shop.move_disk)
    site.download_s = 400
    assert (await site.undo(dry_run=True)).plan.is_edited_rollback
    assert any(note.endswith("/snap/db (217.0 MiB)") for note in site.notes)

    site.patch.setattr(type(site.world), "api_ready", lambda *_: False)  # etcd still runs
    plan = (await site.undo(dry_run=True)).plan
    assert not plan.is_edited_rollback
    assert "it took more than" in plan.applications.unknown[0]


@after_restore()
async def test_ctrl_c_offers_the_rename_only_before_a_prompt(site):
    async def assert_interrupted(*signals, dry_run=False):
        site.events["download"] = lambda: [site.send_signal(number) for number in signals]
        with pytest.raises(asyncio.CancelledError):
            await site.undo(dry_run=dry_run)
        assert leftovers(site) == before

    await site.change(Shop.move_disk)
    before = leftovers(site)
    await assert_interrupted(SIGINT, SIGINT)
    await assert_interrupted(SIGTERM)
    await assert_interrupted(SIGINT, dry_run=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin.isatty", lambda: False)
        await assert_interrupted(SIGINT)
    site.confirm = site.world.inventory.cluster
    await assert_interrupted(SIGINT)

    site.confirm = None
    site.events["download"] = lambda: site.send_signal(SIGINT)
    completed = await site.undo()
    assert_rolled_back(site, completed, is_edited=False)
    assert_disk_is_at_risk(site, completed)


@after_restore()
async def test_a_copy_of_the_old_data_leaves_room_for_the_running_etcd(site):
    await site.change(Shop.move_disk)
    read_founding = AsyncMock(return_value=())
    site.patch.setattr("orchestrator.app.salvage.search.Search.read_founding", read_founding)
    disk = Disk("/dev/sda1 /", DATABASE_BYTES + (1 << 20))
    site.facts |= {"state_disk": disk, "data_disk": disk, "data_bytes": 130 << 20}
    reason = (await site.undo(dry_run=True)).plan.applications.unknown[0]
    assert "not enough free space" in reason
    assert "--" not in reason
    assert site.downloads == 0
    read_founding.assert_not_called()  # the start of a replay of the whole WAL, which a master would confirm

    site.facts["data_disk"] = Disk("/dev/sdb1 /data", 40 << 30)
    await site.undo(dry_run=True)
    assert site.downloads == 1


@pytest.mark.parametrize("phase", [None, "volumes", "start", "api"])
@after_restore(volumes=POLICIES[HookPlace.MASTERS])
async def test_only_the_undo_hook_runs_and_only_once(site, phase):
    if phase:
        completed = await site.undo(run=await interrupt_rollback(site, phase))
    else:
        await site.change(Shop.move_disk)
        completed = await site.undo()
    assert_rolled_back(site, completed, is_edited=phase is None)
    assert [execution.program for execution in site.world.checker.hooks.executions] == [HOOK, UNDO]


@after_restore(masters=3, strategy="aided")
async def test_another_laptop_creates_the_copy_again(site):
    await interrupt_rollback(site, "stage")
    assert site.store.received is None
    assert_rolled_back(site, await site.resume(), is_edited=True)
    assert site.store.live.attached_nodes == [AWAY]


@pytest.mark.parametrize("phase", ["stage", "stop", "keep", "commit", "start", "api", "release"])
@after_restore()
async def test_rename_replaces_an_unfinished_rollback(site, phase):
    completed = await site.undo(run=await interrupt_rollback(site, phase))
    assert site.downloads == 1  # that of the unfinished rollback
    assert_rolled_back(site, completed, is_edited=False)
    assert_disk_is_at_risk(site, completed)
    await site.undo("finish")
    assert not list(leftovers(site))


@after_restore()
async def test_rollback_that_has_stopped_only_the_api_servers_gets_a_new_copy(site):
    assert_rolled_back(site, await site.undo(run=await interrupt_rollback(site, "down")), is_edited=True)


@after_restore()
async def test_rollback_that_a_failover_has_halted_is_planned_again(site):
    await site.change(Shop.move_disk)
    site.events["stop"] = lambda: site.change_now(Shop.switch_over)
    with pytest.raises(HaltedError):
        await site.undo()
    assert_rolled_back(site, await site.undo(run=site.shown_plan.run), is_edited=True)
    assert site.store.live.primary == "db-2"
    await site.undo("finish")
    assert not list(leftovers(site))


@after_restore()
async def test_rename_is_not_confirmed_after_a_failover_at_its_prompt(site):
    site.events["confirmation"] = lambda: site.change_now(Shop.switch_over)
    with pytest.raises(NotConfirmedError):
        await site.undo()
    assert_rolled_back(site, await site.undo(), is_edited=True)
    assert site.store.live.primary == "db-2"


@after_restore()
async def test_a_disk_that_moves_at_the_prompt_ends_the_rename(site):
    site.events["confirmation"] = lambda: site.change_now(Shop.move_disk)
    with pytest.raises(NotConfirmedError):
        await site.undo()

    assert_rolled_back(site, await site.undo(), is_edited=True)


@after_restore(masters=3)
async def test_a_failed_claim_keeps_the_rollback_resumable(site, monkeypatch):
    take = ACTIONS["claim/take.sh"]

    async def fail_last(world, host, command):
        return 1 if host.name == "master-3" else await take(world, host, command)

    await site.change(Shop.move_disk)
    with monkeypatch.context() as patch:
        patch.setitem(ACTIONS, "claim/take.sh", fail_last)
        with pytest.raises(OrchestratorError):
            await site.undo()

    assert_rolled_back(site, await site.resume(), is_edited=True)


@pytest.mark.parametrize("is_edited", [False, True])
def test_only_a_plain_rollback_warns_of_the_unlisted_nodes(is_edited):
    async def story(site):
        await site.back_up()
        await site.change(lambda shop: shop.add(stored("Node", "unlisted")))
        await site.restore()
        if not is_edited:
            use_thin_link(site)

        completed = await site.undo()

        plan = completed.plan
        assert ("watches working" in dict(completed.summary_lines())["API servers"]) is is_edited
        assert plan.is_edited_rollback is is_edited
        assert any(finding.what.endswith("reboot them: unlisted") for finding in plan.findings) is not is_edited

    simulate(story)


@pytest.mark.parametrize("has_volumes", [True, False])
@after_restore()
async def test_a_copy_raises_the_revision_even_without_an_edit(site, has_volumes):
    if not has_volumes:
        without_volumes(site)
    revision = site.world.masters[0].etcd.revision
    completed = await site.undo()
    assert_rolled_back(site, completed, is_edited=True)
    assert site.world.masters[0].etcd.revision > revision
    assert completed.plan.inventory.policies.workers.restart.is_kubelet_only


@pytest.mark.parametrize("obstacle", ["link", "size", "API", "stall", "disk", "tool", *FAULTS])
@after_restore()
async def test_an_urgent_rollback_is_plain_and_has_no_new_warning(site, obstacle):
    without_volumes(site)
    if obstacle == "link":
        use_thin_link(site)
    elif obstacle == "size":
        site.patch.setattr("tests.sim.commands.site._Remote.bytes_per_s", 70_000)
    elif obstacle == "API":
        site.patch.setattr(type(site.world), "api_ready", lambda *_: False)
    elif obstacle == "stall":
        site.download_s = 400
    elif obstacle == "disk":
        disk = Disk("/dev/sda1 /", 1 << 20)
        site.facts |= {"state_disk": disk, "data_disk": disk}
    elif obstacle == "tool":
        site.patch.setattr("orchestrator.app.restore.planning.bump_amount", lambda *_: 0)
    else:
        site.patch.setattr(FAULTS[obstacle][0], Mock(side_effect=FAULTS[obstacle][1]))
        site.patch.setattr("orchestrator.app.restore.planning.tools_can_bump", lambda *_: False)
    began_s = asyncio.get_running_loop().time()

    plan = (await site.undo(dry_run=True)).plan

    assert not plan.is_edited_rollback
    assert not plan.applications.unknown
    assert site.downloads == (obstacle in ("stall", "tool", "forecast", "copy"))
    assert asyncio.get_running_loop().time() - began_s < 70


@pytest.mark.parametrize("script", ["stage/restore.sh", "keep/copy.sh", "commit/schedule.sh"])
@pytest.mark.parametrize("is_resumed", [False, True])
def test_an_optional_copy_that_cannot_be_restored_gives_way_to_the_rename(script, is_resumed):
    @after_restore(masters=3, strategy="manual" if script.startswith("stage") else "aided")
    async def story(site):
        site.patch.setitem(ACTIONS, script, AsyncMock(return_value=1))
        if is_resumed:
            site.events["stage"] = site.crash_laptop
            with pytest.raises(asyncio.CancelledError):
                await site.undo()
            await asyncio.sleep(100)
        assert_rolled_back(site, await (site.resume() if is_resumed else site.undo()), is_edited=False)
        await site.undo("finish")
        assert not list(leftovers(site))

    story()


@pytest.mark.parametrize("moment", ["confirmation", "stage"])
@after_restore()
async def test_an_optional_copy_does_not_need_the_restored_etcd(site, moment):
    site.events[moment] = site.world.masters[0].kill_etcd
    assert (await site.undo()).error is None
    assert site.store.live.read("Namespace", "lost")


@after_restore()
async def test_an_optional_copy_does_not_give_way_after_a_failover(site):
    site.events["stop"] = lambda: site.change_now(Shop.switch_over)
    with pytest.raises(HaltedError, match="plan the rollback again"):
        await site.undo()


@pytest.mark.parametrize("is_optional", [True, False])
@after_restore(masters=3)
async def test_only_an_optional_copy_gives_way_if_the_link_slows_down(site, is_optional):
    if not is_optional:
        await site.change(Shop.move_disk)
    push = SimRemote.push

    async def slow_push(remote, source, path, *arguments):
        if path.endswith("/snapshot.db"):
            await asyncio.sleep(3000)
        return await push(remote, source, path, *arguments)

    site.patch.setattr(SimRemote, "push", slow_push)
    began_s = asyncio.get_running_loop().time()

    assert_rolled_back(site, await site.undo(), is_edited=not is_optional)
    assert (asyncio.get_running_loop().time() - began_s < 600) == is_optional


def slow_down(site):
    """At this rate, the copy takes about three minutes, of which the download and the upload each take over two."""
    without_volumes(site)
    site.patch.setattr("tests.sim.commands.site._Remote.bytes_per_s", 500_000)
    site.download_s = 200
    site.upload_s = 200
    push = SimRemote.push

    async def slow_push(remote, source, path, *arguments):
        if path.endswith("/snapshot.db"):
            await asyncio.sleep(site.upload_s)
        return await push(remote, source, path, *arguments)

    site.patch.setattr(SimRemote, "push", slow_push)


def stop_api(site):
    site.patch.setattr(type(site.world), "api_ready", lambda *_: False)


def after_work(test):
    """Run the test once a Job has finished since the restore, and the link has become slow."""

    async def story(site, arguments):
        site.shop.add(stored("Job", "shop/pay", {"completions": 1}, {"active": 1}))
        await site.back_up()
        await site.restore()
        complete = {"conditions": [{"type": "Complete", "status": "True"}]}
        await site.change(lambda shop: shop.add(stored("Job", "shop/pay", {"completions": 1}, complete)))
        slow_down(site)
        await test(site, **arguments)

    @wraps(partial(test, None))
    def run(**arguments):
        simulate(partial(story, arguments=arguments))

    return run


@after_work
async def test_a_large_copy_is_awaited_while_the_api_is_up(site):
    completed = await site.undo()

    assert completed.plan.is_optional_copy
    assert "conditions" in site.store.live.read("Job", "shop/pay")["status"]
    assert any(re.fullmatch(r"a copy of 217.0 MiB takes about 3m\d+s", note) for note in site.notes)


@pytest.mark.parametrize("direction", ["download", "upload"])
@after_work
async def test_a_large_copy_is_awaited_even_if_it_does_not_compress(site, direction):
    """The estimate expects a third of the size, but encrypted objects stay as they are."""
    transfer_s = DATABASE_BYTES / 500_000
    if direction == "download":
        site.download_s = transfer_s
    else:
        site.upload_s = transfer_s

    assert (await site.undo()).plan.is_optional_copy


@pytest.mark.parametrize("urgency", ["--no-protect", "no API", "the API goes down", "Ctrl-C"])
@after_work
async def test_a_large_copy_is_dropped_within_a_minute_if_the_rollback_is_urgent(site, urgency):
    if urgency == "no API":
        stop_api(site)
    elif urgency == "the API goes down":
        site.events["download"] = partial(stop_api, site)
    elif urgency == "Ctrl-C":
        site.events["download"] = partial(site.send_signal, SIGINT)
    began_s = asyncio.get_running_loop().time()
    waited_s = []
    site.events["confirmation"] = lambda: waited_s.append(asyncio.get_running_loop().time() - began_s)

    with suppress(HaltedError):  # this API never returns
        await site.undo(protects=urgency != "--no-protect")

    assert not site.shown_plan.is_edited_rollback
    assert waited_s[0] < 70


def enable_v2(site):
    site.etcd_settings["enables_v2"] = True


@pytest.mark.parametrize("has_volumes", [True, False])
@after_restore()
async def test_no_optional_copy_drops_the_v2_store(site, has_volumes):
    enable_v2(site)
    if not has_volumes:
        without_volumes(site)

    completed = await site.undo()

    assert_rolled_back(site, completed, is_edited=False)
    assert "v2-store" not in [finding.name for finding in completed.plan.findings]
    await site.undo("finish")


@after_restore()
async def test_finish_keeps_the_v2_store_that_a_necessary_copy_lacks(site):
    enable_v2(site)
    await site.change(Shop.move_disk)

    completed = await site.undo()

    assert_rolled_back(site, completed, is_edited=True)
    assert "v2-store" in [finding.name for finding in completed.plan.findings]
    kept = leftovers(site)
    for run in (None, completed.plan.run, completed.plan.undoes):
        with pytest.raises(RefusedError, match="--override v2-store"):
            await site.undo("finish", run)
    assert leftovers(site) == kept
    await site.undo("finish", overrides=["v2-store"])
    assert not leftovers(site)


def use_password(shop, password):
    kind, name, content = stored("ConfigMap", "shop/login")
    shop.add((kind, name, content | {"data": {"password": password}}))
    kind, name, content = workload("StatefulSet", "files")
    content["spec"]["selector"] = {}
    content["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"configMapRef": {"name": "login"}}]
    shop.add((kind, name, content))


def test_a_copy_lists_the_workloads_that_keep_running_on_the_configuration_that_it_reverts():
    async def story(site):
        use_password(site.shop, "old")
        await site.back_up()
        await site.change(partial(use_password, password="new"))
        restored = await site.restore()
        assert [workload.name for workload in restored.health.unconfirmed] == ["files"]

        rolled_back = await site.undo()

        assert rolled_back.plan.is_edited_rollback
        assert [workload.name for workload in rolled_back.health.unconfirmed] == ["files"]

    simulate(story)
