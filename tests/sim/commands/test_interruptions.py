"""The operator comes back to an interrupted restore with another file, or the laptop's disk fills."""

import asyncio
import errno
import os

import pytest

from orchestrator.adapters.runs.journal import FileJournal, read_journal
from orchestrator.app.runs.listing import read_status
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session.ids import local_run_directory
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.stored_runs.resume import ResumeRequest, resume
from orchestrator.errors import HaltedError, InterruptedRunError, LockedError, OrchestratorError, UsageError
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import stored


async def interrupt_restore(site, phase):
    site.events[phase] = site.crash_laptop
    with pytest.raises(asyncio.CancelledError):
        await site.restore()
    await asyncio.sleep(100)  # its heartbeat expires
    return site.shown_plan


@pytest.mark.parametrize(("phase", "can_abort"), [("stage", True), ("commit", True), ("api", False)])
def test_newer_file_is_never_taken_for_that_of_the_interrupted_restore(phase, can_abort):
    async def story(site):
        path = site.directory / "backup.db"
        await site.back_up()
        old = path.read_bytes()
        await site.change(lambda shop: shop.add(stored("Namespace", "newer")))
        await site.back_up()
        newer = path.read_bytes()
        path.write_bytes(old)
        plan = await interrupt_restore(site, phase)
        with pytest.raises(LockedError) as same:
            await site.restore()
        assert same.value.next_step.command == "status"

        path.write_bytes(newer)
        with pytest.raises(LockedError, match=r"another snapshot: \S+backup\.db") as other:
            await site.restore()
        with pytest.raises(UsageError, match="another snapshot") as resumed:
            await site._run(resume, ResumeRequest(None, SnapshotRequest.parse(str(path), None), RunOptions()))
        for step in (other.value.next_step, resumed.value.next_step):
            assert (step.command == "abort") is can_abort
            assert can_abort or step.options == {"take_over": plan.run}
        assert str(path) in (await site._run(read_status, None)).document().snapshot

        if can_abort:
            await site.undo("abort")
            await site.restore()
            assert site.store.live.read("Namespace", "newer")
        else:
            await site.resume()
            assert any(note.startswith(f"run {plan.run} restores {path}") for note in site.notes)

    simulate(story)


class LaptopDisk:
    def __init__(self, site):
        self.is_full = False
        write = FileJournal.write

        def write_unless_full(journal, kind, **fields):
            if self.is_full:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            write(journal, kind, **fields)

        site.patch.setattr(FileJournal, "write", write_unless_full)

    def fill(self):
        self.is_full = True


def count_warnings(site):
    return sum("cannot write the journal" in note for note in site.notes)


def test_full_disk_halts_a_run_before_anything_is_stopped():
    async def story(site):
        await site.back_up()
        disk = LaptopDisk(site)
        site.events["stage"] = disk.fill
        with pytest.raises(HaltedError, match="free some space"):
            await site.restore()
        assert site.world.api_ready(site.world.masters[0])
        with pytest.raises(OrchestratorError, match="free some space") as refused:
            await site.resume()
        assert refused.value.next_step

        disk.is_full = False
        assert (await site.resume()).error is None

    simulate(story)


@pytest.mark.parametrize("phase", ["down", "commit", "api"])
def test_full_disk_only_warns_once_the_control_plane_has_stopped(phase):
    async def story(site):
        await site.back_up()
        site.events[phase] = LaptopDisk(site).fill
        assert (await site.restore()).error is None
        assert count_warnings(site) == 1

    simulate(story)


@pytest.mark.parametrize("command", ["resume", "abort", "resume with free space"])
def test_outage_can_be_ended_after_a_gap_in_the_journal(command):
    async def story(site):
        await site.back_up()
        disk = LaptopDisk(site)
        site.events["down"] = disk.fill
        site.events["keep"] = lambda: site.send_signal(2)
        with pytest.raises(InterruptedRunError):
            await site.restore()

        disk.is_full = "free space" not in command
        completed = await (site.undo("abort") if command == "abort" else site.resume())
        assert completed.error is None
        assert site.world.api_ready(site.world.masters[0])
        events = read_journal(local_run_directory(site.world.inventory.cluster, site.shown_plan.run))
        assert not any(event["kind"] == "damaged" for event in events)

    simulate(story)
