"""No pod starts while a hook may still write, or the volumes may be half restored."""

import asyncio
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from orchestrator.adapters.runs import hook_process
from orchestrator.app.restore.commands import RestoreRequest, restore
from orchestrator.app.runs import execute, hooks
from orchestrator.app.runs.execute import RunOptions
from orchestrator.app.session import checking
from orchestrator.app.stored_runs.resume import ResumeRequest, resume
from orchestrator.app.stored_runs.undo import UndoRequest, undo_run
from orchestrator.core.inventory.declared import HookPlace, Volumes
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.plans import volumes
from orchestrator.errors import HaltedError, InterruptedRunError, RefusedError
from tests.sim.commands.site import simulate
from tests.sim.hooks import HOOK, POLICIES, UNDO

ON_LAPTOP = POLICIES[HookPlace.LAPTOP]
PID = 4242
OVERRIDE = frozenset({"hook-running"})


class LaptopHooks:
    """A stand-in for the processes of hooks. The first one hangs until it is ended, or times out."""

    def __init__(self, site):
        self.site = site
        self.started = []
        self.is_hanging = False
        self.timeouts_s = []
        self.timeout_status = 124
        site.patch.setattr(hooks, "run_local_command", self._run)
        site.patch.setattr(hook_process, "group_exists", lambda _: self.is_hanging)
        site.patch.setattr(hook_process, "_is_unlocked", lambda _: not self.is_hanging)
        site.patch.setattr(checking.shutil, "which", lambda name: name)

    async def _run(self, argv, env, timeout_s, log, clock, timeout_signals):
        _, _, _, name, program, *_ = argv
        Path(f"{name}.pid").write_text(f"{PID - 1} {PID}\n")
        self.started.append(program)
        self.exit_file = Path(f"{name}.exit")
        self.timeouts_s.append(timeout_s)
        if len(self.started) > 1:
            self.exit_file.write_text("0\n")
            return ActionOutcome(ActionResult.DONE, 0)
        self.is_hanging = True
        self.site._trigger("hook")
        await asyncio.sleep(timeout_s)
        self.is_hanging = False
        return ActionOutcome(ActionResult.DIED, self.timeout_status)


def press_ctrl_c_twice(site):
    site.send_signal(2)
    site.send_signal(2)


async def leave_hook_running(site):
    processes = LaptopHooks(site)
    await site.back_up()
    site.events["hook"] = lambda: press_ctrl_c_twice(site)
    with pytest.raises(InterruptedRunError, match=f"still runs on this laptop, as process {PID}") as error:
        await site.restore()
    assert "aborted" not in error.value.message
    await asyncio.sleep(100)
    return processes


def go_on(site, command, overrides=frozenset(), *, volumes_done=False):
    options = RunOptions(volumes_done)
    if command == "resume":
        return site._run(resume, ResumeRequest(None, None, options, overrides))
    if command == "take-over":
        request = replace(site._plan_request(overrides=overrides), take_over=site.shown_plan.run)
        return site._run(restore, RestoreRequest(request, options))
    return site._run(undo_run, UndoRequest(command, None, overrides, options, False))


def is_down(site):
    return not any(host.etcd for host in site.world.masters)


def set_policy(site, policy):
    inventory = site.world.inventory
    policies = inventory.policies.model_copy(update={"volumes": policy})
    site.world.inventory = inventory.model_copy(update={"policies": policies})


async def offers(site):
    choices = (await site.status()).summary.choices
    return [(choice.step.command, *choice.step.options) for choice in choices]


@pytest.mark.parametrize("command", ["resume", "abort", "take-over"])
@pytest.mark.parametrize("is_other_laptop", [False, True])
def test_nothing_acts_beside_a_hook(command, is_other_laptop):
    async def story(site):
        processes = await leave_hook_running(site)
        if is_other_laptop:
            site._use_new_laptop()
        seen = "this laptop cannot see its process" if is_other_laptop else f"as process {PID}"
        with pytest.raises(RefusedError, match=f"hook-running: .*{seen}"):
            await go_on(site, command)
        assert processes.started == [HOOK]
        assert is_down(site)
        assert seen in (await site.status()).summary.sentence
        assert ("resume",) not in await offers(site)

        assert (await go_on(site, command, OVERRIDE)).error is None
        assert processes.started == [HOOK, UNDO if command == "abort" else HOOK]

    simulate(story, volumes=ON_LAPTOP.model_copy(update={"rerunnable": True}))


def test_volumes_done_does_not_pass_a_hook_that_is_seen_to_run():
    async def story(site):
        processes = await leave_hook_running(site)
        with pytest.raises(RefusedError, match="hook-running"):
            await go_on(site, "resume", volumes_done=True)
        site._use_new_laptop()  # as after the first one's death
        assert (await go_on(site, "resume", volumes_done=True)).error is None
        assert processes.started == [HOOK]

    simulate(story, volumes=ON_LAPTOP)


def test_commands_go_on_once_the_hook_has_ended():
    async def story(site):
        processes = await leave_hook_running(site)
        processes.is_hanging = False
        assert [offer[0] for offer in await offers(site)] == ["grep", "resume", "abort"]
        assert ("resume",) not in await offers(site)
        assert (await go_on(site, "abort")).error is None

    simulate(story, volumes=ON_LAPTOP)


def test_hook_that_has_succeeded_unseen_is_not_repeated():
    async def story(site):
        processes = await leave_hook_running(site)
        processes.exit_file.write_text("0\n")  # its daemon keeps the process group alive
        assert ("resume",) in await offers(site)
        assert "half restored" not in (await site.status()).summary.sentence
        assert (await site.resume()).error is None
        assert processes.started == [HOOK]

    simulate(story, volumes=ON_LAPTOP.model_copy(update={"rerunnable": True}))


@pytest.mark.parametrize("is_other_laptop", [False, True])
def test_inventorys_limits_apply_after_a_timeout(is_other_laptop):
    async def story(site):
        processes = LaptopHooks(site)
        await site.back_up()
        with pytest.raises(HaltedError, match="timed out after 10m") as error:
            await site.restore()
        assert error.value.next_step.then[-1].options == {"volumes_done": True}
        if is_other_laptop:
            site._use_new_laptop()
        set_policy(site, ON_LAPTOP.model_copy(update={"rerunnable": True, "timeout_s": 7200}))
        assert ("resume",) in await offers(site)
        assert (await site.resume()).error is None
        assert processes.timeouts_s == [600, 7200]
        assert any("the inventory apply: timeout_s: 7200, rerunnable: true" in note for note in site.notes)

    simulate(story, volumes=ON_LAPTOP)


def test_status_on_another_laptop_writes_the_plan_that_the_hook_reads():
    async def story(site):
        LaptopHooks(site)
        await site.back_up()
        with pytest.raises(HaltedError) as error:
            await site.restore()
        original = Path(error.value.next_step.arguments[-1])
        site._use_new_laptop()

        guard = (await site.status()).summary.choices[0].step
        copy = Path(guard.arguments[-1])
        assert f"ORCHESTRATOR_FACTS={copy} " in guard.then[0].commands[0]
        assert copy != original
        assert copy.read_bytes() == original.read_bytes()

    simulate(story, volumes=ON_LAPTOP)


def test_hook_does_not_start_without_its_plan():
    async def story(site):
        processes = LaptopHooks(site)
        await site.back_up()
        with site.patch.context() as full_disk:
            full_disk.setattr(hooks, "save_plan", Mock(side_effect=OSError(28, "No space left on device")))
            with pytest.raises(HaltedError, match="cannot write its plan") as error:
                await site.restore()
        assert not processes.started
        assert error.value.next_step.command == "resume"

    simulate(story, volumes=ON_LAPTOP)


def forget_process(processes):
    """Before format 19, a laptop did not record a hook's process."""
    processes.exit_file.with_suffix(".pid").unlink()


@pytest.mark.parametrize("command", ["resume", "abort", "take-over"])
def test_journal_settles_a_timeout_that_no_master_has_recorded(command):
    async def story(site):
        processes = LaptopHooks(site)
        await site.back_up()
        processes.timeout_status = None  # as before format 19, which wrote no end marker
        with pytest.raises(HaltedError):
            await site.restore()
        forget_process(processes)
        assert (await go_on(site, command)).error is None

    simulate(story, volumes=ON_LAPTOP.model_copy(update={"rerunnable": True}))


def test_unrecorded_hook_of_this_laptop_is_not_said_to_be_elsewhere():
    async def story(site):
        forget_process(await leave_hook_running(site))
        with pytest.raises(RefusedError, match=r"(?s)may still run on this laptop.*look for it with `ps`"):
            await go_on(site, "abort")
        assert [offer[0] for offer in await offers(site)] == ["resume", "abort"]

    simulate(story, volumes=ON_LAPTOP)


def answer_pauses(site, *answers):
    """Return the questions that are asked."""
    questions = []
    remaining = list(answers)

    async def ask(question):
        questions.append(question)
        return remaining.pop(0)

    site.patch.setattr(execute, "ask", ask)
    site.patch.setattr("sys.stderr.isatty", lambda: True, raising=False)
    return questions


async def stop_at_pause(site):
    await site.back_up()
    answer_pauses(site, "no")
    with pytest.raises(HaltedError, match="Restore the persistent volumes now"):
        await site.restore()


@pytest.mark.parametrize("is_old_format", [False, True])
def test_abort_asks_about_the_volumes_once_the_pause_was_reached(is_old_format):
    async def story(site):
        with site.patch.context() as old:
            if is_old_format:
                pause = volumes.Pause
                old.setattr(volumes, "Pause", lambda **fields: pause(**fields | {"is_recorded": False}))
                old.setattr(execute.HookRunner, "record_start", succeed)
            await stop_at_pause(site)
        summary = (await site.status()).summary
        assert "volumes may be half restored" in summary.sentence
        assert "nothing is lost" not in summary.choices[-1].meaning

        answer_pauses(site, "no")
        with pytest.raises(HaltedError, match="volumes may be half restored"):
            await site.undo("abort")
        assert any("persistent volumes" in text for text in site.shown_plan.lost)
        assert is_down(site)
        assert (await go_on(site, "resume", volumes_done=True)).error is None

    simulate(story, volumes=Volumes.PAUSE)


async def succeed(*_):
    return ActionOutcome(ActionResult.DONE, 0)


def test_abort_asks_nothing_before_the_pause():
    async def story(site):
        await site.back_up()
        site.events["commit"] = lambda: site.send_signal(2)
        with pytest.raises(InterruptedRunError):
            await site.restore()
        questions = answer_pauses(site)
        assert (await site.undo("abort")).error is None
        assert not questions

    simulate(story, volumes=Volumes.PAUSE)


def test_take_over_without_a_policy_still_asks_about_the_volumes():
    async def story(site):
        await stop_at_pause(site)
        set_policy(site, Volumes.NONE)
        questions = answer_pauses(site, "yes")
        assert (await go_on(site, "take-over")).error is None
        assert "half restored" in questions[0]

    simulate(story, volumes=Volumes.PAUSE)


def test_pause_asks_again_after_an_unclear_answer():
    async def story(site):
        await site.back_up()
        questions = answer_pauses(site, "y", "yse", "yes")
        assert (await site.restore()).error is None
        assert len(questions) == 3

    simulate(story, volumes=Volumes.PAUSE)
