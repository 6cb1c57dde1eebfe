"""Run steps on their hosts: check whether a step is needed, perform its action, and verify the effect."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice, pairwise, takewhile

from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import (
    ActionOutcome,
    ActionRecord,
    ActionResult,
    ActionState,
    ProbeAnswer,
    ProbeVerdict,
)
from orchestrator.core.model.plan import Phase, Plan, Reboot, Step
from orchestrator.core.runs.markers import attempt_number
from orchestrator.core.runs.progress import (
    PriorResult,
    batchable_step_count,
    evaluate_past,
    is_confirmed,
    is_optional,
    records_for_step,
    rerun_refusal,
    starts_outage,
    stops_pods,
    trailing_query,
)
from orchestrator.core.runs.result import RunResult, StepResult
from orchestrator.core.text import MAX_LISTED, truncate_list
from orchestrator.engine.actions import ActionRunner
from orchestrator.engine.fence import Fence
from orchestrator.engine.probes import Prober
from orchestrator.ports import Clock

MAX_HOOK_LINES = 20
"""How many lines of output are shown when a hook fails, counted from the end."""


@dataclass(slots=True)
class StepRunner:
    """Runs the steps of one attempt.

    Attributes:
        fence: This attempt's fencing state. It also has the markers that earlier attempts left.
        result: The result of the run, in which this class records when the outage began.
        log: Writes an event to the journal.
        on_member_exit: Is called while a step waits for a member that has exited with a persistent error.
        must_recheck: Whether the hosts may have changed since they were last checked, because the run was resumed or
            paused. If so, the preconditions of steps are probed again.
        progress: The steps that this attempt has started or finished, by host, in the same form as the hosts' markers.
            With these, the final state of the run is known without querying the hosts.
    """

    actions: ActionRunner
    prober: Prober
    fence: Fence
    clock: Clock
    result: RunResult
    log: Callable[..., None]
    on_member_exit: Callable[[ProbeVerdict], None]
    must_recheck: bool = False
    progress: dict[str, list[ActionRecord]] = field(default_factory=dict)
    steps_with_output: set[str] = field(default_factory=set)

    async def run_in_order(self, steps: Sequence[Step], phase: Phase) -> list[StepResult]:
        """Run steps in order, stopping after the first failure of a step that is not optional."""
        results: list[StepResult] = []
        while len(results) < len(steps) and not self.prober.stop.requested:
            remaining = steps[len(results) :]
            batch_size = batchable_step_count(remaining, self.fence.records, time_has_passed=self.must_recheck)
            results += await self.run(*remaining[:batch_size], phase=phase)
            if not results[-1].ok and not is_optional(results[-1].step):
                break
        return results

    async def run(self, *steps: Step, phase: Phase) -> list[StepResult]:
        """Run one step or a batch of steps, and return their results. A step that is already done is not repeated.

        A batch consists of steps on one host that need no probe between them. The batch is sent in a single remote
        call, together with that host's query for the next probe.

        A step's first execution skips the probe for "already done", because every round trip prolongs the outage.
        """
        first = steps[0]
        history = evaluate_past(first, records_for_step(first, self.fence.records))
        confirmed = is_confirmed(first, history, self.actions.hooks.confirmation_flags)
        if result := await self._check_before_action(first, history, confirmed=confirmed):
            return [result]
        self._submit(steps)
        if confirmed:
            return [await self._check_outcome(first, await self.actions.hooks.confirm(first))]
        return await self._run_batch(steps, phase)

    def for_plan(self, plan: Plan) -> StepRunner:
        """Return a runner that shares this one's records, for steps that were planned again."""
        return replace(self, actions=replace(self.actions, plan=plan), prober=replace(self.prober, plan=plan))

    async def await_pods(self, step: Step) -> str | None:
        """Wait for the pods of a restarted worker. Return the reason if they are not ready in time."""
        if step.awaits is None:
            return None
        verdict = await self.prober.run_once(step.awaits)
        if verdict.answer is ProbeAnswer.NO:  # a host that cannot tell would waste the whole timeout
            self.actions.reporter.step(step.host, step.id, "acting", "wait until its pods are ready")
            verdict = await self.prober.poll(step.awaits, lambda interim: self._report_waiting(step, interim))
            self.actions.reporter.step(step.host, step.id, "done", "")
        if verdict.answer is ProbeAnswer.YES or self.prober.stop.requested:
            return None
        return verdict.reasons[step.host]

    async def _run_batch(self, steps: Sequence[Step], phase: Phase) -> list[StepResult]:
        """Send the steps in one call, and report each when the host reaches it."""
        results: list[StepResult] = []

        def advance(done_count: int) -> None:
            for step, following in islice(pairwise(steps), len(results), done_count):
                self._record_progress(step, ActionState.ENDED, 0)
                results.append(self._finish(StepResult(step, ok=True), "done"))
                self._start(following)

        query = trailing_query(steps[-1], phase)
        outcomes = await self.actions.run_batch(steps, query, advance)
        self.prober.remember_output(query, outcomes[-1].query_output)
        succeeded = list(takewhile(lambda outcome: outcome.result is ActionResult.DONE, outcomes[:-1]))
        for step, outcome in zip(steps, succeeded, strict=False):
            self._report_output(step, outcome)
        advance(len(succeeded))
        return [*results, await self._check_outcome(steps[len(results)], outcomes[len(succeeded)])]

    def _submit(self, steps: Sequence[Step]) -> None:
        """Count all steps as running: the host executes them even if the laptop disconnects."""
        for step in steps:
            self._record_progress(step, ActionState.RUNNING)
        self._start(steps[0])
        for step in steps[1:]:
            self.log("step-queued", step=step.id, attempt=self.actions.attempt)
        if self.result.stopped_at_s is None and any(map(starts_outage, steps)):
            self.result.stopped_at_s = self.clock.steady_time()

    def _start(self, step: Step) -> None:
        self.log("step-started", step=step.id, attempt=self.actions.attempt)
        self.actions.reporter.step(step.host, step.id, "acting", step.title)

    async def _check_outcome(self, step: Step, outcome: ActionOutcome) -> StepResult:
        """Return the result of a step whose action has run. If the plan says so, first wait for the action's effect."""
        self._report_output(step, outcome)
        if outcome.result is ActionResult.FENCED:
            raise self.fence.locked_error(f"{step.host}: {outcome.detail}")
        if isinstance(step.act, Reboot):
            pass  # a reboot breaks the connection and leaves no end marker, so only the probe below shows the result
        elif outcome.result is not ActionResult.DONE:
            return self._finish(StepResult.from_failed_action(step, outcome), "failed")
        self._record_progress(step, ActionState.ENDED, 0)
        if step.done_if and step.done_if.wait_s:
            verdict = await self.prober.poll(step.done_if, lambda interim: self._report_waiting(step, interim))
            if verdict.answer is not ProbeAnswer.YES:
                return self._finish(StepResult.from_failed_probe(step, verdict, outcome), "failed")
        return self._finish(StepResult(step, ok=True, outcome=outcome), "done")

    async def _check_before_action(self, step: Step, history: PriorResult, *, confirmed: bool) -> StepResult | None:
        """Return None if the step must run, or its result if it is already done, not needed or not possible.

        ``history`` is the step's result in earlier attempts. ``confirmed`` means that the step is a hook, and that the
        operator has confirmed it as done.
        """
        if step.repairs and not self.must_recheck:
            return StepResult(step, ok=True)
        if step.done_if and (self.must_recheck or history is not PriorResult.NEVER):
            verdict = await self.prober.run_once(step.done_if)
            if verdict.answer is ProbeAnswer.YES:
                return self._finish(StepResult(step, ok=True), "already")
            if verdict.answer is ProbeAnswer.WRONG:
                return self._finish(StepResult.from_failed_probe(step, verdict), "failed")
        elif history is PriorResult.DONE:
            return self._finish(StepResult(step, ok=True), "already")
        if not confirmed and (reason := rerun_refusal(step, history)):
            return self._finish(StepResult(step, False, ProbeAnswer.NO, reason), "failed")
        if step.requires and self.must_recheck and history is not PriorResult.DONE:
            verdict = await self.prober.run_once(step.requires)
            if verdict.answer is not ProbeAnswer.YES:
                return self._finish(StepResult.from_failed_probe(step, verdict), "failed")
        return None

    def _report_output(self, step: Step, outcome: ActionOutcome) -> None:
        """Report the pods that were killed.

        Write a hook's output to the journal, and show its end if the hook failed.
        """
        if stops_pods(step) and outcome.result is ActionResult.DONE:
            self._report_stopped_pods(step, outcome.log.strip().splitlines())
        if isinstance(step.act, Hook | LocalHook):
            self.log(
                "hook", step=step.id, attempt=self.actions.attempt, exit_code=outcome.exit_code, output=outcome.log
            )
            if outcome.result is not ActionResult.DONE:
                for line in outcome.log.splitlines()[-MAX_HOOK_LINES:]:
                    self.actions.reporter.note(
                        f"hook on {step.host if isinstance(step.act, Hook) else 'this laptop'}: {line}"
                    )

    def _report_stopped_pods(self, step: Step, lines: Sequence[str]) -> None:
        if not lines:
            return
        self.log("step-output", step=step.id, attempt=self.actions.attempt, output="\n".join(lines))
        self.steps_with_output.add(step.id)
        if len(self.steps_with_output) <= MAX_LISTED:
            for line in truncate_list(lines):
                self.actions.reporter.note(f"{step.host}: {line}")
        elif len(self.steps_with_output) == MAX_LISTED + 1:
            self.actions.reporter.note("more hosts reported on their pods: the run's journal has their output")

    def _record_progress(self, step: Step, state: ActionState, exit_code: int | None = None) -> None:
        record = ActionRecord(step.name, attempt_number(self.actions.attempt), state, exit_code)
        self.progress.setdefault(step.host, []).append(record)

    def _finish(self, result: StepResult, state: str) -> StepResult:
        """Log and report a step's result, and set its ``is_repeat`` if an earlier attempt has tried the step."""
        if state == "already":
            self._record_progress(result.step, ActionState.ENDED, 0)
        self.log(
            "step-ended",
            step=result.step.id,
            attempt=self.actions.attempt,
            ok=result.ok,
            state=state,
            reason=result.reason,
        )
        self.actions.reporter.step(result.step.host, result.step.id, state, result.reason)
        history = evaluate_past(result.step, records_for_step(result.step, self.fence.records))
        # A step that is refused before it runs counts as a repeated failure too, because `resume` cannot get past it.
        was_refused = result.outcome is None and result.answer is ProbeAnswer.NO
        return replace(result, is_repeat=was_refused or history in (PriorResult.DONE, PriorResult.FAILED))

    def _report_waiting(self, step: Step, verdict: ProbeVerdict) -> None:
        if verdict.exits:
            self.on_member_exit(verdict)
        self.actions.reporter.step(step.host, step.id, "waiting", "; ".join(dict.fromkeys(verdict.reasons.values())))
