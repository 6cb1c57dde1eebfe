"""Carries out one step: on its host, on the laptop, or by asking the operator."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome, Command
from orchestrator.core.model.plan import Pause, Plan, Push, Query, Reboot, Step
from orchestrator.core.runs.progress import is_plain, resume
from orchestrator.engine.hooks import Hooks
from orchestrator.engine.transfer import Transfers
from orchestrator.errors import HaltedError
from orchestrator.ports import PushSource, Remote, Reporter


@dataclass(frozen=True, slots=True)
class ActionRunner:
    """The acts of one attempt at a plan; its fields are the coordinator's."""

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    reporter: Reporter
    open_source: Callable[[Push], Awaitable[PushSource]]
    ask: Callable[[Pause], Awaitable[bool]]
    hooks: Hooks
    transfers: Transfers | None

    async def act_all(self, steps: Sequence[Step], look: Query | None) -> Sequence[ActionOutcome]:
        """Carry out the steps of one host, which travel together. Return their ends up to the first that fails. If all
        succeed, the last has the answer to ``look``, which travels with them."""
        if not is_plain(steps[0]):
            return (await self.act(steps[0]),)
        acts = tuple((step.name, self.command(step)) for step in steps)
        command = self.plan.command(look.call) if look else None
        return await self.remotes[steps[0].host].run_actions(self.attempt, acts, command)

    async def act(self, step: Step) -> ActionOutcome:
        """Raises HaltedError if the operator does not confirm a pause."""
        remote = self.remotes[step.host]
        match step.act:
            case Push() as push:
                if self.transfers:
                    return await self._transfer(step.host, push, self.transfers)
                source = await self.open_source(push)
                total = source.size_bytes
                return await remote.push(
                    source,
                    push.path,
                    push.sha256,
                    self.attempt,
                    lambda moved: self.reporter.transfer_progress(step.host, moved, total),
                )
            case Pause() as pause:
                if not await self.ask(pause):
                    raise HaltedError(pause.question, resume(self.plan.run, pause.answer_flag))
            case LocalHook() as hook:
                return await self.hooks.run(step, hook)
        return await remote.run_action(step.name, self.attempt, self.command(step))

    async def _transfer(self, host: str, push: Push, transfers: Transfers) -> ActionOutcome:
        def moved(done_bytes: int, total_bytes: int) -> None:
            self.reporter.transfer_progress(host, done_bytes, total_bytes)

        return await transfers.bring(host, push, lambda: self.open_source(push), moved)

    def command(self, step: Step) -> Command:
        """The command that runs on the host, and whose marker records that the step has ended."""
        match step.act:
            case Push() | Pause() | LocalHook():
                return Command(("true",))  # what the operator did has no command: the marker records its end
            case Reboot(argv=argv, timeout_s=timeout_s):
                return Command(argv, timeout_s=timeout_s)
            case call:
                return self.plan.command(call)
