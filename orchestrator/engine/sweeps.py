"""Run the sweeps of `core.runs.sweeps` while a barrier waits."""

import asyncio
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import count

from orchestrator.core.model.outcome import ActionResult, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Probe, Step
from orchestrator.core.runs.result import StepResult
from orchestrator.core.runs.sweeps import sweep_marker, sweep_steps
from orchestrator.core.timeouts import SWEEP_PAUSE_S
from orchestrator.engine.actions import ActionRunner
from orchestrator.ports import Clock


@dataclass(slots=True)
class _HostSweep:
    task: asyncio.Task[StepResult | None]
    pause_s: float
    next_at_s: float

    def may_repeat(self, now_s: float) -> bool:
        """Return whether the pause is over, and the sweep has ended without losing its host."""
        return now_s >= self.next_at_s and self.task.done() and self.task.result() is None


@dataclass(slots=True)
class Sweeps:
    """The sweeps of one attempt."""

    actions: ActionRunner
    clock: Clock
    _numbers: Iterator[int] = field(default_factory=lambda: count(1))
    _latest: dict[str, _HostSweep] = field(default_factory=dict)

    def start(self, barrier: Probe, verdict: ProbeVerdict) -> None:
        """Sweep the hosts that the barrier waits for. The pause doubles, because a sweep may not help."""
        if verdict.answer is not ProbeAnswer.NO:
            return
        now_s = self.clock.monotonic()
        for host in verdict.reasons:
            latest = self._latest.get(host)
            if latest and not latest.may_repeat(now_s):
                continue
            if steps := sweep_steps(self.actions.plan, barrier, host):
                pause_s = 2 * latest.pause_s if latest else SWEEP_PAUSE_S
                self._latest[host] = _HostSweep(asyncio.create_task(self._sweep(steps)), pause_s, now_s + pause_s)

    def hosts(self) -> frozenset[str]:
        return frozenset(self._latest)

    async def finish(self, late: Collection[str]) -> list[StepResult]:
        """Wait for the sweeps, and return those that may still run. They would kill what the next phases start."""
        tasks = [sweep.task for host, sweep in self._latest.items() if host not in late]
        if tasks:
            await asyncio.wait(tasks)
        return [lost for task in tasks if (lost := task.result())]

    def cancel(self) -> None:
        for sweep in self._latest.values():
            sweep.task.cancel()
        self._latest.clear()

    async def _sweep(self, steps: Sequence[Step]) -> StepResult | None:
        """Return a result only if the host stopped responding. The barrier judges every other outcome."""
        for step in steps:
            marker = sweep_marker(next(self._numbers))
            remote = self.actions.remotes[step.host]
            outcome = await remote.run_action(marker, self.actions.attempt, self.actions.command(step))
            if outcome.result is ActionResult.LOST:
                return StepResult.from_failed_action(step, outcome)
        return None
