"""Restart the workers in batches.

All workers are settled in the background, and a batch takes the first ones that are ready. So a worker that hangs
does not delay the others. The workers that the plan or this attempt could not reach come last, and get another chance
then. A host whose kubelet cannot reach an API server is left untouched, and counts as failed.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from copy import replace
from dataclasses import dataclass, field
from itertools import islice

from orchestrator.core.model.outcome import Output, ProbeAnswer
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Step
from orchestrator.core.runs.api_access import NoAccess, evaluate_access, is_overridden
from orchestrator.core.runs.result import StepResult
from orchestrator.core.runs.workers import seconds_left, unknown_workers
from orchestrator.core.text import group_reasons, truncate_list
from orchestrator.core.timeouts import BRIEFLY_SILENT_S
from orchestrator.engine.deadline import SharedDeadline, while_reachable
from orchestrator.engine.fence import Fence
from orchestrator.engine.steps import StepRunner
from orchestrator.errors import LockedError, OrchestratorError, UnreachableError
from orchestrator.ports import Clock, Remote, Reporter, Workers

_ACCESS_POLL_S = 3.0
_WITNESSES = 3


@dataclass(slots=True)
class RollingRestart:
    """One attempt at a phase with `Order.ROLLING`.

    Attributes:
        is_continued: Whether an earlier attempt may have restarted workers. Its last batch may still be running, and a
            worker that does not respond may be one that its restart has broken.
        overrides: The checks that the operator has overridden for this attempt.
        no_access: The failed hosts that were left untouched, because they may be unable to reach an API server.
        failed: The results of the hosts that have failed, or were not reached.
        restarted: The hosts that are restarted and Ready.
        unready_pods: After `restart-workers`, why a worker's pods are not confirmed to be ready, by host.
    """

    plan: Plan
    phase: Phase
    remotes: Mapping[str, Remote]
    workers: Workers
    deadline: SharedDeadline
    fence: Fence
    runner: StepRunner
    clock: Clock
    reporter: Reporter
    raise_if_stop_requested: Callable[[], None]
    is_continued: bool
    overrides: Collection[str] = ()
    no_access: dict[str, NoAccess] = field(default_factory=dict)
    failed: list[StepResult] = field(default_factory=list)
    restarted: set[str] = field(default_factory=set)
    unready_pods: dict[str, str] = field(default_factory=dict)
    _unknown: frozenset[str] = frozenset()
    _settles: dict[str, asyncio.Task[OrchestratorError | None]] = field(default_factory=dict)
    _taken_over: LockedError | None = None
    _counted_failures: int = 0
    _last_batch: Sequence[Step] = ()
    _passed_unready: list[Step] = field(default_factory=list)
    _batches_s: list[float] = field(default_factory=list)

    async def run(self) -> None:
        """Run the steps, and stop early if more hosts fail than the plan allows. Raises OrchestratorError."""
        self._unknown = unknown_workers(self.plan)
        later = [step for step in self.phase.steps if self._comes_last(step.host)]
        self._report_progress()
        try:
            await self._run_batches(step for step in self.phase.steps if not self._comes_last(step.host))
            if later and self._may_go_on:
                await self._run_batches(await self._planned_again(later))
            else:
                self.failed += [_missed(step, "unreachable") for step in later if step.host not in self.remotes]
            if self.plan.kind is PlanKind.WORKERS and not self.failed:  # a restore waits for its workloads instead
                self.unready_pods = await self._await_pods([*self._passed_unready, *self._last_batch])
                self.raise_if_stop_requested()
        finally:
            for settle in self._settles.values():
                settle.cancel()

    def _comes_last(self, host: str) -> bool:
        if host in self._unknown:
            return True
        if self.is_continued:  # an earlier attempt may have broken the worker, whose failure must stop the batches
            return False
        return host not in self.remotes or self.workers.may_have_left(host)

    @property
    def _may_go_on(self) -> bool:
        return self._counted_failures <= self.phase.max_failures

    async def _planned_again(self, steps: Sequence[Step]) -> list[Step]:
        """Return the steps with the units and Node names that their hosts report."""
        self.raise_if_stop_requested()
        plan = await self.workers.examine([step.host for step in steps])
        if plan is None:
            return list(steps)
        self.runner = self.runner.for_plan(plan)
        by_id = {step.id: step for step in plan.steps_in(self.phase.name)}
        skipped = {host.name for host in plan.inventory.passed_over}
        return [by_id.get(step.id, step) for step in steps if step.host not in skipped]

    async def _run_batches(self, steps: Iterable[Step]) -> None:
        waiting = {step.host: step for step in steps}
        self._settles |= {host: asyncio.ensure_future(self._settle(host)) for host in waiting}
        # Workers that were settled in time keep their order. Nobody waits for the others, unless one may be restarting.
        skip_at_s = None if self.is_continued else self.clock.monotonic() + BRIEFLY_SILENT_S
        while waiting and self._may_go_on:
            began_s = self.clock.monotonic()
            batch = await self._take_batch(waiting, skip_at_s)
            if batch and self._may_go_on and await self._run_batch(batch):
                self._batches_s.append(self.clock.monotonic() - began_s)
            self._report_progress()
        for host, step in waiting.items():  # report the unreachable workers, so that nobody waits for their Nodes
            if self._settles[host].done():
                self._record_if_missed(step)

    async def _settle(self, host: str) -> OrchestratorError | None:
        if host not in self.remotes:
            return UnreachableError("unreachable")
        if self.is_continued or self.plan.undoes:  # an older action may hold the host's lock for minutes
            errors = await while_reachable(self.remotes[host], self.fence.settle([host]))
        else:
            errors = await self.deadline.wait(host, self.fence.settle([host]))
        if errors is None:
            return UnreachableError("does not respond")
        error = errors.get(host)
        if isinstance(error, LockedError):  # the worker is fine, but another attempt has taken over
            self._taken_over = error
        return error

    async def _take_batch(self, waiting: dict[str, Step], skip_at_s: float | None) -> list[Step]:
        """Remove the next hosts from ``waiting``, and return the steps of those that are settled."""
        timeout_s = None if skip_at_s is None else max(0.0, skip_at_s - self.clock.monotonic())
        await asyncio.wait([self._settles[host] for host in islice(waiting, self.phase.batch)], timeout=timeout_s)
        if not any(self._settles[host].done() for host in waiting):
            await asyncio.wait([self._settles[host] for host in waiting], return_when=asyncio.FIRST_COMPLETED)
            await self.clock.sleep(BRIEFLY_SILENT_S)  # on a slow link, let the batch fill
        if self._taken_over:
            raise self._taken_over
        decided = (host for host in waiting if self._settles[host].done())
        steps = [waiting.pop(host) for host in list(islice(decided, self.phase.batch))]
        return [step for step in steps if not self._record_if_missed(step)]

    def _record_if_missed(self, step: Step) -> bool:
        """Return whether the host could not be settled.

        A worker that was down before any restart does not stop the rollout.
        """
        error = self._settles[step.host].result()
        if error is None:
            return False
        self.failed.append(_missed(step, error.message))
        was_dead = step.host in self._unknown or not self.is_continued
        if not (was_dead and isinstance(error, UnreachableError)):
            self._counted_failures += 1
        return True

    async def _run_batch(self, batch: Sequence[Step]) -> bool:
        """Return whether any host had to restart."""
        await self._await_last_batch()
        self.raise_if_stop_requested()
        cleared = await self._await_api_access(batch)
        if not self._may_go_on:
            return False
        results = await asyncio.gather(*map(self._run_step, cleared))
        self._last_batch = [result.step for result in results if result.ok]
        return any(result.outcome for result in results)

    async def _await_api_access(self, batch: Sequence[Step]) -> list[Step]:
        """Return the steps that may run, and record the others.

        Each poll queries all hosts, so that no response is stale.
        """
        guarded = [step for step in batch if step.requires]
        deadline_s = self.clock.monotonic() + max((step.requires.wait_s for step in batch if step.requires), default=0)
        while True:
            outputs = await asyncio.gather(*map(self._ask_for_access, guarded))
            self.raise_if_stop_requested()
            answered = []
            for step, output in zip(guarded, outputs, strict=True):
                if output.failure:
                    self._record_failure(_missed(step, f"{output.failure}: {output.detail}"))
                else:
                    answered.append((step, self._access_fault(step.host, output)))
            guarded = [step for step, _ in answered]
            faults = [(step, fault) for step, fault in answered if fault]
            may_recover = self._may_go_on and any(fault.is_certain for _, fault in faults)
            if not may_recover or self.clock.monotonic() >= deadline_s:
                break
            self.reporter.waiting(self.phase.name, {step.host: fault.reason for step, fault in faults})
            await self.clock.sleep(_ACCESS_POLL_S)
        for step, fault in faults:
            self.no_access[step.host] = fault
            self._record_failure(StepResult(step, ok=False, answer=ProbeAnswer.NO, reason=fault.reason))
        failed = {result.step.host for result in self.failed}
        return [step for step in batch if step.host not in failed]

    async def _ask_for_access(self, step: Step) -> Output:
        assert step.requires is not None
        return await self.runner.prober.run_query(step.requires.looks[0])

    def _access_fault(self, host: str, output: Output) -> NoAccess | None:
        fault = evaluate_access(output)
        if fault and is_overridden(self.plan, self.overrides, host, fault):
            return None
        return fault

    async def do_others_reach_api(self) -> bool:
        """Return whether the fault lies with the untouched hosts, and not with the control plane."""
        failed = {result.step.host for result in self.failed}
        guarded = (step for step in self.phase.steps if step.requires)
        others = (step for step in guarded if step.host not in failed)
        witnesses = islice((step for step in others if step.host in self.fence.records), _WITNESSES)
        outputs = await asyncio.gather(*map(self._ask_for_access, witnesses))
        return any(output.exit_code == 0 for output in outputs)

    def _record_failure(self, result: StepResult) -> None:
        self.failed.append(result)
        self._counted_failures += 1

    async def _run_step(self, step: Step) -> StepResult:
        # The batch has checked the precondition, and knows what the operator has overridden.
        (result,) = await self.runner.run(replace(step, requires=None), phase=self.phase)
        if result.ok:
            self.restarted.add(step.host)
        else:
            self._record_failure(result)
        self._report_progress()
        return result

    async def _await_last_batch(self) -> None:
        unready = await self._await_pods(self._last_batch)
        self._passed_unready += [step for step in self._last_batch if step.host in unready]
        for text in truncate_list(group_reasons(unready)):
            self.reporter.note(f"warning: {text}; the next batch starts anyway")

    async def _await_pods(self, steps: Sequence[Step]) -> dict[str, str]:
        """Return, by host, why its pods are not ready in time."""
        reasons = await asyncio.gather(*map(self.runner.await_pods, steps))
        return {step.host: reason for step, reason in zip(steps, reasons, strict=True) if reason}

    def _report_progress(self) -> None:
        total = len(self.phase.steps)
        left = total - len(self.restarted) - len(self.failed)
        self.reporter.restart_progress(
            len(self.restarted), total, seconds_left(left, self.phase.batch, self._batches_s)
        )


def _missed(step: Step, reason: str) -> StepResult:
    return StepResult(step, ok=False, answer=ProbeAnswer.UNKNOWN, reason=reason)
