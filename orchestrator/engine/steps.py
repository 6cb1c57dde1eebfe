"""Carries out steps on their hosts: looks, acts, and looks again."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, Answer, ProbeVerdict
from orchestrator.core.model.plan import Phase, Reboot, Step
from orchestrator.core.runs.markers import number
from orchestrator.core.runs.progress import (
    Before,
    is_confirmed,
    is_optional,
    judge_past,
    look_after,
    records_of,
    refusal,
    starts_outage,
    travel_together,
)
from orchestrator.core.runs.result import Result, StepEnd
from orchestrator.engine.actions import ActionRunner
from orchestrator.engine.fence import Fence
from orchestrator.engine.probes import Prober
from orchestrator.ports import Clock

HOOK_LINES = 20
"""The number of last lines that are shown of a hook that did not succeed."""


@dataclass(slots=True)
class StepRunner:
    """Runs the steps of one attempt. ``log`` writes to the journal. ``time_has_passed``: since the barrier that showed
    what a step requires, so that it must be looked at again. ``progress`` has this attempt's steps as
    markers, so that the end of the run is known without asking the hosts."""

    acting: ActionRunner
    looks: Prober
    fence: Fence
    clock: Clock
    result: Result
    log: Callable[..., None]
    time_has_passed: bool = False
    progress: dict[str, list[ActionRecord]] = field(default_factory=dict)

    async def chain(self, steps: Sequence[Step], phase: Phase) -> list[StepEnd]:
        """Run steps of a phase one after another, up to the first that fails and is not optional."""
        ends: list[StepEnd] = []
        while len(ends) < len(steps) and not self.looks.stop.requested:
            left = steps[len(ends) :]
            together = travel_together(left, self.fence.records, time_has_passed=self.time_has_passed)
            ends += await self.run(*left[:together], phase=phase)
            if not ends[-1].ok and not is_optional(ends[-1].step):
                break
        return ends

    async def run(self, *steps: Step, phase: Phase) -> list[StepEnd]:
        """Look, act, look again. A step that is already done is not repeated. Several steps travel together: they need
        no look between them, and the next look at their host travels with them.

        If nothing can have done it yet, there is no look before it: while the cluster is down, a look is outage.
        """
        first = steps[0]
        past = judge_past(first, records_of(first, self.fence.records))
        confirmed = is_confirmed(first, past, self.acting.hooks.answers)
        if end := await self._before(first, past, confirmed=confirmed):
            return [end]
        for step in steps:
            self._begins(step)
        if confirmed:
            outcomes: Sequence[ActionOutcome] = [await self.acting.hooks.confirm(first)]
        else:
            look = look_after(steps[-1], phase)
            outcomes = await self.acting.act_all(steps, look)
            self.looks.keep(look, outcomes[-1].query_output)
        return [await self._after(step, outcome) for step, outcome in zip(steps, outcomes, strict=False)]

    def _begins(self, step: Step) -> None:
        self._record(step, ActionState.RUNNING)
        self.log("step-started", step=step.id, attempt=self.acting.attempt)
        self.acting.reporter.step(step.host, step.id, "acting", step.title)
        if self.result.stopped_at_s is None and starts_outage(step):
            self.result.stopped_at_s = self.clock.monotonic()

    async def _after(self, step: Step, outcome: ActionOutcome) -> StepEnd:
        """The end of a step that has acted."""
        self._tell_of_hook(step, outcome)
        if outcome.result is ActionResult.FENCED:
            raise self.fence.locked(f"{step.host}: {outcome.detail}")
        if isinstance(step.act, Reboot):
            pass  # the connection and the marker are lost with the reboot: a look decides
        elif outcome.result is not ActionResult.DONE:
            return self._ended(StepEnd.failed(step, outcome), "failed")
        self._record(step, ActionState.ENDED, 0)
        if step.done_if and step.done_if.wait_s:
            verdict = await self.looks.poll(step.done_if, lambda seen: self._waiting(step, seen))
            if verdict.answer is not Answer.YES:
                return self._ended(StepEnd.refused(step, verdict, outcome), "failed")
        return self._ended(StepEnd(step, ok=True, outcome=outcome), "done")

    async def _before(self, step: Step, past: Before, *, confirmed: bool) -> StepEnd | None:
        """The end of a step that is already done, not needed, or not possible; None if it must act."""
        if step.repairs and not self.time_has_passed:
            return StepEnd(step, ok=True)
        if step.done_if and (self.time_has_passed or past is not Before.NEVER):
            verdict = await self.looks.look(step.done_if)
            if verdict.answer is Answer.YES:
                return self._ended(StepEnd(step, ok=True), "already")
            if verdict.answer is Answer.WRONG:
                return self._ended(StepEnd.refused(step, verdict), "failed")
        elif past is Before.DONE:
            return self._ended(StepEnd(step, ok=True), "already")
        if not confirmed and (reason := refusal(step, past)):
            return self._ended(StepEnd(step, False, Answer.NO, reason), "failed")
        if step.requires and self.time_has_passed and past is not Before.DONE:
            verdict = await self.looks.look(step.requires)
            if verdict.answer is not Answer.YES:
                return self._ended(StepEnd.refused(step, verdict), "failed")
        return None

    def _tell_of_hook(self, step: Step, outcome: ActionOutcome) -> None:
        """Show the last lines that a hook has printed, if it did not succeed."""
        if isinstance(step.act, Hook | LocalHook):
            self.log("hook", step=step.id, attempt=self.acting.attempt, exit_code=outcome.exit_code, output=outcome.log)
            for line in outcome.log.splitlines()[-HOOK_LINES:] if outcome.result is not ActionResult.DONE else ():
                self.acting.reporter.note(f"{step.name} {step.host}: {line}")

    def _record(self, step: Step, state: ActionState, exit_code: int | None = None) -> None:
        record = ActionRecord(step.name, number(self.acting.attempt), state, exit_code)
        self.progress.setdefault(step.host, []).append(record)

    def _ended(self, end: StepEnd, state: str) -> StepEnd:
        if state == "already":
            self._record(end.step, ActionState.ENDED, 0)
        self.log("step-ended", step=end.step.id, attempt=self.acting.attempt, ok=end.ok, state=state, reason=end.reason)
        self.acting.reporter.step(end.step.host, end.step.id, state, end.reason)
        past = judge_past(end.step, records_of(end.step, self.fence.records))
        was_refused = end.outcome is None and end.answer is Answer.NO  # by a state that an earlier attempt has left
        return replace(end, is_repeat=was_refused or past in (Before.DONE, Before.FAILED))

    def _waiting(self, step: Step, verdict: ProbeVerdict) -> None:
        self.acting.reporter.step(step.host, step.id, "waiting", "; ".join(dict.fromkeys(verdict.reasons.values())))
