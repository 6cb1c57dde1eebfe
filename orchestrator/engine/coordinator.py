"""Carries out a plan: settle, then phase by phase its steps and its barrier. The only loop.

Pure functions decide: what is done follows from the markers on the hosts (`core.runs.progress`), the answer to a look
from the judges (`core.proof.judges`), and the next step from the plan.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.model.outcome import ActionResult, Answer, ProbeVerdict
from orchestrator.core.model.plan import Order, Pause, Phase, Plan, Probe, Push, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.late import ask_others, can_wait, missed_phases, next_phase, with_late_advice, without_late
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import GIVE_BACK, give_back_steps, waits_for_operator
from orchestrator.core.runs.progress import (
    barrier_error,
    batches,
    by_host,
    failure_of,
    failure_of_workers,
    resume,
    rounds,
)
from orchestrator.core.runs.result import Result, StepEnd
from orchestrator.core.runs.status import forgotten
from orchestrator.core.runs.way_out import barrier_is_stuck, steps_are_stuck, with_way_out
from orchestrator.core.text import one_per_line
from orchestrator.engine.actions import ActionRunner
from orchestrator.engine.fence import Fence
from orchestrator.engine.hooks import Hooks
from orchestrator.engine.probes import Prober
from orchestrator.engine.recorder import ResultRecorder
from orchestrator.engine.side_by_side import side_by_side
from orchestrator.engine.steps import StepRunner
from orchestrator.engine.stop import Stop
from orchestrator.engine.stragglers import Stragglers
from orchestrator.engine.transfer import Transfers
from orchestrator.errors import HaltedError, InterruptedRunError, LockedError, OrchestratorError
from orchestrator.ports import Clock, Journal, PushSource, Remote, Reporter


@dataclass(slots=True)
class Coordinator:
    """One attempt at a plan. ``plan_source`` is its JSON as the hosts store it, ``open_source`` opens the source of a
    push, ``ask`` asks the operator, if one is present, and ``hooks`` runs the operator's own programs. ``transfers``
    copies one file to several hosts; without it the laptop pushes to each host separately. ``late`` are masters that
    the operator goes on without for now."""

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    clock: Clock
    journal: Journal
    reporter: Reporter
    plan_source: PushSource
    open_source: Callable[[Push], Awaitable[PushSource]]
    ask: Callable[[Pause], Awaitable[bool]]
    hooks: Hooks
    transfers: Transfers | None = None
    late: frozenset[str] = frozenset()
    stop: Stop = field(default_factory=Stop)
    result: Result = field(default_factory=Result)
    _looks: Prober = field(init=False)
    _fence: Fence = field(init=False)
    _late: Stragglers = field(init=False)
    _acting: ActionRunner = field(init=False)
    _runner: StepRunner = field(init=False)
    _recorder: ResultRecorder = field(init=False)
    _opened_at_s: dict[PhaseName, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._looks = Prober(self.plan, self.remotes, self.clock, self.stop)
        self._fence = Fence(self.plan, self.attempt, self.remotes)
        self._late = Stragglers(self.plan, self.attempt, self.remotes, self.reporter, self.clock, self.late)
        self._acting = ActionRunner(
            plan=self.plan,
            attempt=self.attempt,
            remotes=self.remotes,
            reporter=self.reporter,
            open_source=self.open_source,
            ask=self.ask,
            hooks=self.hooks,
            transfers=self.transfers,
        )
        self._runner = StepRunner(self._acting, self._looks, self._fence, self.clock, self.result, self._log)
        self._recorder = ResultRecorder(self.result, self.clock)

    async def run(self) -> Result:
        """Carry the plan out, from the state that its hosts' markers show. Raises OrchestratorError."""
        try:
            return await self._run()
        except (LockedError, InterruptedRunError):
            raise
        except OrchestratorError:
            await self._fence.refuse_fenced()
            raise

    @property
    def records(self) -> Records:
        """The markers of every host that this attempt has settled, with the steps that it has begun since."""
        return {host: [*found, *self._runner.progress.get(host, ())] for host, found in self._fence.records.items()}

    async def _run(self) -> Result:
        self.stop.gracefully = True
        self._recorder.attempt_started()
        self.reporter.begin(tuple(phase.name for phase in self.plan.phases))
        self.reporter.note("waiting until no older step is running on the masters")
        stopped = [host.name for host in self.plan.inventory.stopped if host.name not in self.late]
        for error in (await self._fence.settle(stopped)).values():
            raise error
        records = {host: self._fence.records[host] for host in stopped}
        if missing := forgotten(self.plan, records, self.late):
            raise HaltedError(one_per_line("settle", [f"{host}: {why}" for host, why in missing.items()]))
        await self._bring_plan()
        # An undo continues from the state of another run.
        self._runner.time_has_passed = bool(any(records.values()) or self.plan.undoes)
        for host in {step.host for phase in self.plan.phases for step in phase.steps} & self.remotes.keys():
            self.remotes[host].warm_up()
        await self._late.record()
        missed = missed_phases(self.plan, records)
        await self._phases(phase for phase in missed if without_late(phase, self._late.hosts).steps)
        self._recorder.caught_up()
        await self._phases(self.plan.phases[next_phase(self.plan, records) :])
        self._late.refuse_end()
        return self.result

    async def _bring_plan(self) -> None:
        """Push the plan to the hosts before the first claim, because another laptop must find it there."""
        masters = [host for host in self.plan.inventory.masters if host.name not in self.late]
        sha256 = await self.plan_source.sha256(self.plan_source.size_bytes)
        paths = [f"{host.paths.state}/{self.plan.run}/plan.json" for host in masters]
        pushes = [
            self.remotes[host.name].push(self.plan_source, path, sha256, self.attempt)
            for host, path in zip(masters, paths, strict=True)
        ]
        for host, outcome in zip(masters, await asyncio.gather(*pushes), strict=True):
            if outcome.result is not ActionResult.DONE:
                text = f"claim: {host.name}: cannot write the plan: {outcome.detail}"
                raise HaltedError(text, resume(self.plan.run))

    # --- phases ---------------------------------------------------------------------------------------

    async def _phases(self, phases: Iterable[Phase]) -> None:
        for phase in phases:
            if self._runner.time_has_passed:
                await self._late.after_pause(phase)
            await self._phase(without_late(phase, self._late.hosts))
            await self._late.record()  # before the next phase: its markers say that this one is done on all others

    async def _phase(self, phase: Phase) -> None:
        self._check_stop()
        self._log("phase", phase=phase.name)
        self.reporter.phase(phase.name, phase.title, tuple(dict.fromkeys(step.host for step in phase.steps)))
        if phase.note:
            self.reporter.note(phase.note)
        if phase.requires and self._runner.time_has_passed:
            verdict = await self._looks.look(phase.requires)
            if verdict.answer is not Answer.YES:
                reasons = [f"{host}: {reason}" for host, reason in verdict.reasons.items()]
                text = one_per_line(f"{phase.name}: the result of earlier phases has changed", reasons)
                error = HaltedError(text, resume(self.plan.run))
                raise error if verdict.unreachable else with_way_out(error, self.plan, phase.name)
        began_s = self.clock.monotonic()
        if phase.order is Order.ROLLING:
            await self._roll(phase)
        else:
            await self._steps(phase)
        self._recorder.steps_ended(phase, began_s)
        if waits_for_operator(phase):
            self._runner.time_has_passed = True
        self._check_stop()
        if phase.barrier:
            await self._barrier(phase, phase.barrier)
        self._recorder.phase_ended(phase)

    async def _steps(self, phase: Phase) -> None:
        ends: list[StepEnd] = []
        for steps, apart_s in rounds(phase):
            chains = [steps] if phase.order is Order.SEQUENCE else by_host(steps)
            done = await side_by_side(chains, lambda chain: self._chain(chain, phase), self.clock, apart_s)
            ends += [end for chain in done for end in chain]
            if not all(end.ok for end in ends):
                break
        self._check_stop()
        failed = [end for end in ends if not end.ok]
        if failed:
            await self._give_back(phase, [end.step.host for end in ends if end.ok])
            has_begun = any(end.ok for end in ends)
            late = [end.step.host for end in failed if has_begun and end.outcome and can_wait(end.step)]
            error = self._with_late_advice(failure_of(phase.name, failed, self.plan.run), phase, late)
            raise with_way_out(error, self.plan, phase.name) if steps_are_stuck(self.plan, phase, failed) else error

    async def _chain(self, steps: Sequence[Step], phase: Phase) -> Sequence[StepEnd]:
        return await self._late.chain(phase, steps, lambda: self._runner.chain(steps, phase))

    def _with_late_advice(self, error: OrchestratorError, phase: Phase, hosts: Sequence[str]) -> OrchestratorError:
        if not hosts or not phase.by_quorum:
            return error
        return with_late_advice(error, self.plan, {*hosts, *self._late.hosts}, is_resumed=self._is_resumed)

    @property
    def _is_resumed(self) -> bool:
        return any(self._fence.records.get(host) for host in self.plan.masters)

    async def _roll(self, phase: Phase) -> None:
        """Run batch after batch, until more hosts have failed than the plan allows. Failures keep the run open."""
        if not phase.steps:
            return
        silent = {step.host: "not reachable" for step in phase.steps if step.host not in self.remotes}
        errors = await self._fence.settle(step.host for step in phase.steps if step.host not in silent)
        for refusal in errors.values():
            if isinstance(refusal, LockedError):  # not a worker's failure: another attempt has the run
                raise refusal
        silent |= {name: error.message for name, error in errors.items()}
        failed: list[StepEnd] = []
        for batch in batches(phase.steps, phase.batch):
            self._check_stop()
            ends = await asyncio.gather(
                *(self._runner.run(step, phase=phase) for step in batch if step.host not in silent)
            )
            failed += [end for (end,) in ends if not end.ok]
            failed += [
                StepEnd(step, ok=False, answer=Answer.UNKNOWN, reason=silent[step.host])
                for step in batch
                if step.host in silent
            ]
            if len(failed) > phase.max_failures:
                break
        self.result.failed_workers = tuple(end.step.host for end in failed)
        if failed:
            error = failure_of_workers(failed, self.plan, is_resumed=self._is_resumed)
            self.result.next_step = error.next_step
            raise error

    async def _give_back(self, failed: Phase, hosts: Sequence[str]) -> None:
        """Release the hosts that this attempt has claimed, if it could not claim all of them."""
        for step in give_back_steps(self.plan, failed, hosts):
            await self.remotes[step.host].run_action(GIVE_BACK, self.attempt, self._acting.command(step))

    async def _barrier(self, phase: Phase, barrier: Probe) -> None:
        dwells_from: list[float] = []

        def wait(seen: ProbeVerdict) -> None:
            if seen.answer is Answer.YES:
                dwells_from.append(self.clock.monotonic())
            self.reporter.waiting(phase.name, seen.reasons)

        since = self._opened_at_s.get(barrier.since) if barrier.since else None
        verdict = None
        while verdict is None:
            probe = ask_others(barrier, self._late.hosts)
            hosts = {look.host for look in probe.looks}
            verdict = await self._late.wait_or_skip_stragglers(phase, hosts, self._looks.poll(probe, wait, since))
        self._log("barrier", phase=phase.name, answer=verdict.answer, reasons=verdict.reasons)
        now = self._opened_at_s[phase.name] = self.clock.monotonic()
        self.result.dwell_s += now - min(dwells_from, default=now)
        self._check_stop()
        if verdict.answer is not Answer.YES:
            error = self._with_late_advice(
                barrier_error(phase.name, verdict, self.plan.run), phase, verdict.unreachable
            )
            is_stuck = barrier_is_stuck(self.plan, phase, verdict, self._fence.records)
            raise with_way_out(error, self.plan, phase.name) if is_stuck else error
        self._recorder.barrier_opened(phase, verdict, now)

    def _log(self, kind: str, **fields: object) -> None:
        """Write to the journal. If the laptop cannot write it, no new step starts."""
        try:
            self.journal.write(kind, **fields)
        except OSError as error:
            self.stop.disk = f"cannot write the journal on this laptop: {error.strerror}"

    def _check_stop(self) -> None:
        if self.stop.signal_number:
            raise InterruptedRunError("interrupted", resume(self.plan.run), signal_number=self.stop.signal_number)
        if self.stop.disk:
            raise HaltedError(f"{self.stop.disk}: free some space", resume(self.plan.run))
