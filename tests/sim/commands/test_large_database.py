"""With the API down, a restore reads the live objects from a master's disk. That must not keep it from running."""

import asyncio
import errno
from pathlib import Path
from signal import SIGINT
from unittest.mock import Mock

import pytest

from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.runs import snapshot_copy
from orchestrator.core.timeouts import LIVE_OBJECTS_S
from orchestrator.errors import RefusedError, UsageError
from tests.sim.clock import VirtualClock
from tests.sim.commands.objects import DATABASE_BYTES
from tests.sim.commands.shop import begin_work, finish_work
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES


def after_outage(masters=1):
    """Run the test once a Job has finished since the backup, and every member has stopped."""

    def decorate(test):
        async def story(site):
            begin_work(site.shop)
            await site.back_up()
            await site.change(finish_work)
            site.facts["database_bytes"] = DATABASE_BYTES
            site.stop_etcd()
            await test(site)

        return lambda: simulate(story, masters=masters)

    return decorate


def assert_held_back(plan, reason):
    assert any(reason in line for line in plan.applications.unknown)
    assert "suspend-job" in {write.kind for write in plan.writes}


@after_outage(masters=3)
async def test_one_compressed_file_shows_what_has_happened(site):
    site.download_s = LIVE_OBJECTS_S - 30

    plan = await site.save_plan()

    assert site.downloads == 1
    assert {"finish-job", "reserve-volume"} <= {write.kind for write in plan.writes}


@after_outage(masters=3)
async def test_all_downloads_together_take_five_minutes_at_most(site):
    site.destroy_etcd()
    site.download_s = LIVE_OBJECTS_S / 2 + 1
    began_s = VirtualClock().monotonic()

    plan = await site.save_plan()

    assert VirtualClock().monotonic() - began_s < LIVE_OBJECTS_S + 30
    assert_held_back(plan, "could not be downloaded in")


@after_outage()
async def test_ctrl_c_skips_the_download_only_if_a_prompt_follows(site):
    site.download_s = 60
    site.confirm = site.world.inventory.cluster
    site.events["download"] = lambda: site.send_signal(SIGINT)
    with pytest.raises(asyncio.CancelledError):
        await site.restore()

    site.confirm = None
    site.events["download"] = lambda: site.send_signal(SIGINT)
    completed = await site.restore()

    assert_held_back(completed.plan, "you have interrupted the download")
    assert completed.error.exit_code == 21


def leave_room(site, *, in_tmpdir, in_cache):
    site.patch.setenv("TMPDIR", "/small")
    site.patch.setattr(Spool, "free_bytes", lambda spool: in_tmpdir if spool.path.match("small*") else in_cache)


def mount_newer_volume(site):
    host_facts = site.shop.host_facts

    def with_newer_volume(node):
        facts = host_facts(node)
        return facts | {"running": facts["running"].replace("pv-db-1", "unseen")}

    site.shop.host_facts = with_newer_volume


@after_outage()
async def test_the_cache_directory_takes_what_tmpdir_cannot(site):
    leave_room(site, in_tmpdir=1, in_cache=DATABASE_BYTES)

    completed = await site.restore()

    assert completed.error is None
    assert site.store.received.read("PersistentVolume", "newer")


@after_outage()
async def test_the_download_is_freed_before_the_copy_is_written(site):
    maps = []
    write = snapshot_copy.write_parts

    def write_copy(*arguments):
        maps.append(Path("/proc/self/maps").read_text())
        return write(*arguments)

    site.patch.setattr(snapshot_copy, "write_parts", write_copy)

    await site.save_plan()

    mapped = [line for line in maps[0].splitlines() if str(site.directory) in line]
    assert all(line.endswith("/backup.db") for line in mapped)


@pytest.mark.parametrize("size_bytes", [DATABASE_BYTES, 20 << 20])
def test_without_room_the_plan_names_tmpdir_instead_of_the_masters_file(size_bytes):
    @after_outage()
    async def story(site):
        site.facts["database_bytes"] = size_bytes
        leave_room(site, in_tmpdir=size_bytes - 1, in_cache=1)

        plan = await site.save_plan()

        assert site.downloads == 0
        assert_held_back(plan, "set TMPDIR")

    story()


@after_outage()
async def test_without_room_only_a_restore_that_loses_a_mounted_pv_is_refused(site):
    leave_room(site, in_tmpdir=DATABASE_BYTES - 1, in_cache=1)
    mount_newer_volume(site)
    with pytest.raises(RefusedError, match=r"PV unseen, .* set TMPDIR .* --override laptop-space"):
        await site.restore()

    await site.restore(overrides=["laptop-space"])

    assert not site.store.live.read("PersistentVolume", "newer")
    site.stop_etcd()
    rollback = await site.undo(dry_run=True, overrides=["old-quorum"])
    assert any("set TMPDIR" in line for line in rollback.plan.applications.unknown)


def test_the_file_of_a_member_that_still_writes_is_not_downloaded():
    async def story(site):
        begin_work(site.shop)
        await site.back_up()
        site.facts["database_bytes"] = DATABASE_BYTES
        site.patch.setitem(PROBES, "observe/live_keys.sh", _fail)

        plan = await site.save_plan()

        assert site.downloads == 0
        assert_held_back(plan, "while etcd writes to it")

    simulate(story)


async def _fail(*_):
    return 1


@after_outage()
async def test_without_room_for_the_copy_nothing_changes_and_the_error_has_the_cure(site):
    full_disk = OSError(errno.ENOSPC, "No space left on device")
    site.patch.setattr("orchestrator.app.runs.snapshot_copy.write_parts", Mock(side_effect=full_disk))

    with pytest.raises(UsageError, match="set TMPDIR"):
        await site.restore()

    assert site.shown_plan is None
