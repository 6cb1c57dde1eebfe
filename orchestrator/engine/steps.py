"""Run steps on their hosts: check whether a step is needed, perform its action, and verify the effect."""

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
"""How many lines from the end of a failed hook's output are shown."""


@dataclass(slots=True)
class StepRunner:
    """The runner for the steps of one attempt.

    Attributes:
        log: Writes an event to the journal.
        must_recheck: Whether the hosts may have changed since the last barrier, because the run was resumed or paused.
            If so, the preconditions of steps are probed again.
        progress: The steps that this attempt has started or finished, by host, in the same form as the hosts' markers.
            The final state of the run is therefore known without querying the hosts.
    """

    acting: ActionRunner
    looks: Prober
    fence: Fence
    clock: Clock
    result: Result
    log: Callable[..., None]
    time_has_passed: bool = False
    progress: dict[str, list[ActionRecord]] = field(default_factory=dict)

    async def chain(self, steps: Sequence[Step], phase: Phase) -> list[StepEnd]:
        """Run steps in order, stopping after the first failure of a step that is not optional."""
        results: list[StepEnd] = []
        while len(results) < len(steps) and not self.looks.stop.requested:
            remaining = steps[len(results) :]
            batch_size = travel_together(remaining, self.fence.records, time_has_passed=self.time_has_passed)
            results += await self.run(*remaining[:batch_size], phase=phase)
            if not results[-1].ok and not is_optional(results[-1].step):
                break
        return results

    async def run(self, *steps: Step, phase: Phase) -> list[StepEnd]:
        """Run one step or a batch of steps, and return their results. A step that is already done is not repeated.

        A batch consists of steps on one host that need no probe between them. It is sent in a single remote call,
        together with the next query for that host.

        A step that cannot have run yet is not probed beforehand, because every round trip prolongs the outage.
        """
        first = steps[0]
        history = judge_past(first, records_of(first, self.fence.records))
        confirmed = is_confirmed(first, history, self.acting.hooks.answers)
        if result := await self._check_before_action(first, history, confirmed=confirmed):
            return [result]
        for step in steps:
            self._start(step)
        if confirmed:
            outcomes: Sequence[ActionOutcome] = [await self.acting.hooks.confirm(first)]
        else:
            query = look_after(steps[-1], phase)
            outcomes = await self.acting.act_all(steps, query)
            self.looks.keep(query, outcomes[-1].query_output)
        return [await self._check_outcome(step, outcome) for step, outcome in zip(steps, outcomes, strict=False)]

    def _start(self, step: Step) -> None:
        self._record_progress(step, ActionState.RUNNING)
        self.log("step-started", step=step.id, attempt=self.acting.attempt)
        self.acting.reporter.step(step.host, step.id, "acting", step.title)
        if self.result.stopped_at_s is None and starts_outage(step):
            self.result.stopped_at_s = self.clock.monotonic()

    async def _check_outcome(self, step: Step, outcome: ActionOutcome) -> StepEnd:
        """Return the result of a step whose action has run, after waiting for its effect if the plan asks for that."""
        self._report_hook_output(step, outcome)
        if outcome.result is ActionResult.FENCED:
            raise self.fence.locked(f"{step.host}: {outcome.detail}")
        if isinstance(step.act, Reboot):
            pass  # a reboot loses the connection and the marker, so only the probe below can tell the result
        elif outcome.result is not ActionResult.DONE:
            return self._finish(StepEnd.failed(step, outcome), "failed")
        self._record_progress(step, ActionState.ENDED, 0)
        if step.done_if and step.done_if.wait_s:
            verdict = await self.looks.poll(step.done_if, lambda interim: self._report_waiting(step, interim))
            if verdict.answer is not Answer.YES:
                return self._finish(StepEnd.refused(step, verdict, outcome), "failed")
        return self._finish(StepEnd(step, ok=True, outcome=outcome), "done")

    async def _check_before_action(self, step: Step, history: Before, *, confirmed: bool) -> StepEnd | None:
        """Return the result of a step that is already done, not needed or not possible, or None if it must run."""
        if step.repairs and not self.time_has_passed:
            return StepEnd(step, ok=True)
        if step.done_if and (self.time_has_passed or history is not Before.NEVER):
            verdict = await self.looks.look(step.done_if)
            if verdict.answer is Answer.YES:
                return self._finish(StepEnd(step, ok=True), "already")
            if verdict.answer is Answer.WRONG:
                return self._finish(StepEnd.refused(step, verdict), "failed")
        elif history is Before.DONE:
            return self._finish(StepEnd(step, ok=True), "already")
        if not confirmed and (reason := refusal(step, history)):
            return self._finish(StepEnd(step, False, Answer.NO, reason), "failed")
        if step.requires and self.time_has_passed and history is not Before.DONE:
            verdict = await self.looks.look(step.requires)
            if verdict.answer is not Answer.YES:
                return self._finish(StepEnd.refused(step, verdict), "failed")
        return None

    def _report_hook_output(self, step: Step, outcome: ActionOutcome) -> None:
        """Write a hook's output to the journal, and show its last lines if the hook failed."""
        if isinstance(step.act, Hook | LocalHook):
            self.log("hook", step=step.id, attempt=self.acting.attempt, exit_code=outcome.exit_code, output=outcome.log)
            if outcome.result is not ActionResult.DONE:
                for line in outcome.log.splitlines()[-HOOK_LINES:]:
                    self.acting.reporter.note(f"{step.name} {step.host}: {line}")

    def _record_progress(self, step: Step, state: ActionState, exit_code: int | None = None) -> None:
        record = ActionRecord(step.name, number(self.acting.attempt), state, exit_code)
        self.progress.setdefault(step.host, []).append(record)

    def _finish(self, result: StepEnd, state: str) -> StepEnd:
        """Log and report a step's result, and set its ``is_repeat`` if an earlier attempt has tried the step."""
        if state == "already":
            self._record_progress(result.step, ActionState.ENDED, 0)
        self.log(
            "step-ended",
            step=result.step.id,
            attempt=self.acting.attempt,
            ok=result.ok,
            state=state,
            reason=result.reason,
        )
        self.acting.reporter.step(result.step.host, result.step.id, state, result.reason)
        history = judge_past(result.step, records_of(result.step, self.fence.records))
        # A step that was refused without running is blocked by the state that an earlier attempt left.
        was_refused = result.outcome is None and result.answer is Answer.NO
        return replace(result, is_repeat=was_refused or history in (Before.DONE, Before.FAILED))

    def _report_waiting(self, step: Step, verdict: ProbeVerdict) -> None:
        self.acting.reporter.step(step.host, step.id, "waiting", "; ".join(dict.fromkeys(verdict.reasons.values())))
