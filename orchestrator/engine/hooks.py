"""Run hooks on the laptop, and let the operator confirm a hook whose result is unknown.

A hook that runs on a master is an ordinary step of the plan. A hook that runs on the laptop needs extra markers, so
that another laptop does not run it a second time.

Every master gets a start marker before the hook starts, and an end marker with the exit status afterwards. If the start
marker cannot be written on some master, the hook does not run, and the other masters get an end marker.

A start marker without an end marker means that the hook may still run: the laptop crashed, or the orchestrator exited.
The result of a hook that was killed is unknown too. `core.runs.hooks` decides how the run may continue.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace

from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.hooks import BEGUN_SUFFIX, LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Command
from orchestrator.core.model.plan import Plan, Step
from orchestrator.core.timeouts import FENCE_QUERY_S
from orchestrator.engine.observe import read_newest_attempt_name
from orchestrator.ports import Clock, HostReadError, Remote

_NOT_RUN_EXIT_CODE = 125
"""The exit status that is recorded for a hook that was never started. The value follows the convention of env(1)."""
_MAX_TRIES = 3

RunLocalHook = Callable[[LocalHook, str], Awaitable[ActionOutcome]]
"""Runs a hook on the laptop, given the hook and its step's name. If the call is cancelled, the hook keeps running."""


@dataclass(frozen=True, slots=True)
class HookRunner:
    """Runs the hooks of one attempt.

    Attributes:
        confirmation_flags: The command-line options that the operator passed to confirm that hooks are done.
    """

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    clock: Clock
    run_locally: RunLocalHook
    confirmation_flags: frozenset[str] = frozenset()

    async def run(self, step: Step, hook: LocalHook) -> ActionOutcome:
        """Write the start marker, run the hook on the laptop, and write the end marker unless it may still run."""
        start_outcome = await self.record_start(step)
        if start_outcome.result is ActionResult.DONE:
            start_outcome = await self._check_still_newest()
        if start_outcome.result is not ActionResult.DONE:
            await self._write_marker(step, step.name, _NOT_RUN_EXIT_CODE)
            return start_outcome
        outcome = await self.run_locally(hook, step.name)
        if outcome.exit_code is None:
            return replace(outcome, result=ActionResult.DIED)
        end_outcome = await self._write_marker(step, step.name, outcome.exit_code)
        if end_outcome.result is ActionResult.DONE:
            return outcome
        detail = f"it exited with status {outcome.exit_code}, but this could not be recorded: {end_outcome.detail}"
        return replace(end_outcome, detail=detail)

    async def record_start(self, step: Step) -> ActionOutcome:
        """Record on every master that the volumes may change from now on."""
        return await self._write_marker(step, step.name + BEGUN_SUFFIX, 0)

    async def confirm(self, step: Step) -> ActionOutcome:
        """Write the end marker of a hook that the operator has confirmed as done."""
        if isinstance(step.act, LocalHook):
            return await self._write_marker(step, step.name, 0)
        return await self.remotes[step.host].run_action(step.name, self.attempt, Command(("true",)))

    async def _write_marker(self, step: Step, name: str, exit_code: int) -> ActionOutcome:
        """Write a marker with this name and exit status on every master. Return the first failure, or else success."""
        command = Command(("true",) if exit_code == 0 else ("sh", "-c", f"exit {exit_code}"))
        outcomes = await asyncio.gather(
            *(self.remotes[host].run_action(name, self.attempt, command) for host in self.plan.masters)
        )
        for host, outcome in zip(self.plan.masters, outcomes, strict=True):
            if outcome.exit_code != exit_code:
                return replace(outcome, detail=f"{host}: {outcome.detail}" if host != step.host else outcome.detail)
        return ActionOutcome(ActionResult.DONE, 0)

    async def _check_still_newest(self) -> ActionOutcome:
        """Return a successful outcome only if this attempt is still the newest one on every master.

        While this laptop was asleep, another laptop may have taken over. The operator may even have done the hook's
        work manually and started the masters. A response that took too long may be outdated, so the query is repeated.
        """
        for _ in range(_MAX_TRIES):
            queried_at_s = self.clock.time()
            newest_attempts = await asyncio.gather(
                *(self._read_newest_attempt(host) for host in self.plan.inventory.masters)
            )
            for host, attempt in zip(self.plan.masters, newest_attempts, strict=True):
                if not attempt:
                    return ActionOutcome(ActionResult.LOST, detail=f"{host}: cannot read which attempt is the newest")
                if attempt != self.attempt:
                    return ActionOutcome(ActionResult.FENCED, detail=f"{host}: attempt {attempt} has taken over")
            if self.clock.time() - queried_at_s < FENCE_QUERY_S:
                return ActionOutcome(ActionResult.DONE, 0)
        return ActionOutcome(
            ActionResult.LOST, detail="the masters respond too slowly: another laptop may have taken over"
        )

    async def _read_newest_attempt(self, host: Host) -> str:
        """Return the newest attempt recorded on the host, or an empty string if it cannot be read."""
        try:
            return await read_newest_attempt_name(self.remotes, host, self.plan.run)
        except HostReadError:
            return ""
