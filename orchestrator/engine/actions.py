"""Perform the action of a plan's step: run a command on a host, push a file, run a hook or prompt the operator."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Command
from orchestrator.core.model.plan import Pause, Plan, Push, Query, Reboot, Step
from orchestrator.core.runs.progress import is_plain_command, suggest_resume
from orchestrator.core.text import format_duration
from orchestrator.core.timeouts import OPTIONAL_UPLOAD_S, unhurried_transfer_s
from orchestrator.engine.hooks import HookRunner
from orchestrator.engine.transfer import TransferManager
from orchestrator.errors import HaltedError, suggest_command
from orchestrator.ports import PushSource, Remote, Reporter


@dataclass(frozen=True, slots=True)
class ActionRunner:
    """Performs the actions of one attempt.

    Attributes:
        open_source: Opens the file that a push step sends.
        confirm_pause: Asks the operator, if one is present, whether to continue after a pause.
        hooks: Runs the hooks that belong on the laptop.
        transfers: Distributes a file from host to host. If it is None, the laptop pushes to each host separately.
    """

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    reporter: Reporter
    open_source: Callable[[Push], Awaitable[PushSource]]
    confirm_pause: Callable[[Pause], Awaitable[bool]]
    hooks: HookRunner
    transfers: TransferManager | None

    async def run_batch(
        self, steps: Sequence[Step], query: Query | None, on_done: Callable[[int], None]
    ) -> Sequence[ActionOutcome]:
        """Run consecutive steps of one host in a single remote call.

        Return the outcomes up to and including the first failure. If all steps succeed, ``query`` runs in the same
        call, and the last outcome carries the query's output. Only ordinary commands and scripts can be batched; any
        other step must be passed alone.
        """
        if not is_plain_command(steps[0]):
            return (await self.run_action(steps[0]),)
        actions = tuple((step.name, self.command(step)) for step in steps)
        command = self.plan.command(query.call) if query else None
        return await self.remotes[steps[0].host].run_actions(self.attempt, actions, command, on_done)

    async def run_action(self, step: Step) -> ActionOutcome:
        """Perform one step's action and return its outcome.

        Raises HaltedError if the step is a pause and the operator does not confirm it.
        """
        remote = self.remotes[step.host]
        match step.act:
            case Push() as push:
                return await self._push_in_time(step.host, push)
            case Pause() as pause:
                recorded = await self.hooks.record_start(step)
                if recorded.result is not ActionResult.DONE:
                    return recorded
                if not await self.confirm_pause(pause):
                    raise HaltedError(pause.question, suggest_resume(self.plan.run, volumes_done=True))
            case LocalHook() as hook:
                return await self.hooks.run(step, hook)
        return await remote.run_action(step.name, self.attempt, self.command(step))

    async def _push_in_time(self, host: str, push: Push) -> ActionOutcome:
        """Raise HaltedError if an optional copy is too slow, so that the plain rollback takes over."""
        if push.source_host or not self.plan.is_optional_copy:
            return await self._push(host, push)
        limit_s = max(OPTIONAL_UPLOAD_S, unhurried_transfer_s(self.plan.estimate.copy_s))
        try:
            async with asyncio.timeout(limit_s):
                return await self._push(host, push)
        except TimeoutError:
            message = f"the copy has not reached {host} within {format_duration(limit_s)}"
            raise HaltedError(message, suggest_command("rollback", self.plan.run)) from None

    async def _push(self, host: str, push: Push) -> ActionOutcome:
        def report_progress(done_bytes: int, total_bytes: int) -> None:
            self.reporter.transfer_progress(host, done_bytes, total_bytes)

        if self.transfers:
            return await self.transfers.copy_to(host, push, lambda: self.open_source(push), report_progress)
        source = await self.open_source(push)
        return await self.remotes[host].push(
            source, push.path, push.sha256, self.attempt, lambda done: report_progress(done, source.size_bytes)
        )

    def command(self, step: Step) -> Command:
        """Return the command that the step runs on its host. The wrapper that runs it writes the step's marker."""
        match step.act:
            case Push() | Pause() | LocalHook():
                return Command(("true",))  # nothing to run on the host: this no-op only writes the marker
            case Reboot() as reboot:
                return self.plan.command(reboot.call)
            case call:
                return self.plan.command(call)
