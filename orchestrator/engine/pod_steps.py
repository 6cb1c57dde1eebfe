"""Run the steps that stop the workers' pods and release their kubelets, beside the phases of the control plane.

These steps run in the background, so that they prolong the outage only while a pod is really stopping. A worker that
is dead or falls silent is named, and the run goes on. But if a step fails on a worker that responds, the run halts, so
that `resume` can repeat the step. `core.plans.pods` explains the steps.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.model.outcome import Command
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.runs.pod_steps import HELD_ADVICE, UNSTOPPED_WARNING, first_serving_phase, pod_steps
from orchestrator.core.runs.progress import worker_failure_error
from orchestrator.core.runs.result import RunResult, StepResult
from orchestrator.core.text import group_reasons, join_names
from orchestrator.core.timeouts import BRIEFLY_SILENT_S, HELD_KUBELET_S, SILENT_S, STOPPING_NOTICE_S
from orchestrator.engine.fence import Fence
from orchestrator.engine.steps import StepRunner
from orchestrator.errors import LockedError
from orchestrator.ports import Clock, Remote, Reporter

_Work = Coroutine[Any, Any, str | None]
"""Work on one host, which returns why it has failed, or None."""


@dataclass(slots=True)
class PodSteps:
    """The pod steps of one attempt. The coordinator calls the public methods as it goes through the phases."""

    plan: Plan
    remotes: Mapping[str, Remote]
    fence: Fence
    runner: StepRunner
    clock: Clock
    reporter: Reporter
    result: RunResult
    _settles: dict[str, asyncio.Task[str | None]] = field(default_factory=dict)
    _stops: dict[str, asyncio.Task[str | None]] = field(default_factory=dict)
    _releases: dict[str, asyncio.Task[str | None]] = field(default_factory=dict)
    _failed: list[StepResult] = field(default_factory=list)
    _may_release: asyncio.Event = field(default_factory=asyncio.Event)

    async def before(self, phase: Phase) -> None:
        """Start the steps that are due, and wait for those that the phase needs. A resumed run may begin anywhere."""
        if phase.name is PhaseName.STOP:  # find the dead workers while the cluster still serves
            self._settles = _start(pod_steps(self.plan, StepName.DOWN_WORKLOADS), self._settle)
            await asyncio.gather(*self._settles.values())
        is_down = phase.name in (PhaseName.DOWN, PhaseName.KEEP, PhaseName.COMMIT, PhaseName.VOLUMES)
        if is_down and not self._stops:
            self._stops = _start(pod_steps(self.plan, StepName.DOWN_WORKLOADS), lambda step: self._stop(step, phase))
        if phase.name in (PhaseName.VOLUMES, PhaseName.START):
            await self._finish_stops()
            self._raise_if_failed()
        index = [planned.name for planned in self.plan.phases].index(phase.name)
        if index >= first_serving_phase(self.plan) and not self._releases:
            self._releases = _start(pod_steps(self.plan, StepName.API_KUBELET), lambda step: self._release(step, phase))
        if phase.name in (PhaseName.WORKERS, PhaseName.RELEASE):
            await self._finish_releases()
            self._raise_if_failed()

    def after_steps(self, phase: Phase) -> None:
        """Release the kubelets without waiting for the barrier: one API server that works is enough for them."""
        if any(step.name == StepName.API_KUBELET for step in phase.pod_steps):
            self._may_release.set()

    async def after_failure(self) -> None:
        """Release the kubelets if controllers may be running, because those would evict the pods of a silent Node."""
        if self._releases:
            await self._finish_releases()
        elif self._stops:
            self.reporter.note(
                "where a worker's pods had to stop, its kubelet is down until the run is resumed or undone"
            )

    def cancel(self) -> None:
        """Stop waiting. An action that has begun ends on its own."""
        for tasks in (self._settles, self._stops, self._releases):
            for task in tasks.values():
                if not task.cancel() and not task.cancelled():
                    task.exception()  # asyncio would log it, but the attempt has its own error

    def _raise_if_failed(self) -> None:
        if self._failed:
            raise worker_failure_error(self._failed, self.plan, is_resumed=False)

    async def _finish_stops(self) -> None:
        failures = await self._wait(self._stops)
        if failures and not self.result.unstopped_hosts:
            self.result.unstopped_hosts = tuple(failures)
            self._warn(failures, UNSTOPPED_WARNING)

    async def _finish_releases(self) -> None:
        self._may_release.set()
        failures = await self._wait(self._releases)
        if failures and not self.result.unreleased_hosts:
            self.result.unreleased_hosts = tuple(failures)
            self._warn(failures, HELD_ADVICE)

    def _warn(self, failures: Mapping[str, str], consequence: str) -> None:
        for reason in group_reasons(failures):
            self.reporter.note(f"warning: {reason}; {consequence}")

    async def _wait(self, tasks: Mapping[str, asyncio.Task[str | None]]) -> dict[str, str]:
        """Wait for the tasks, and return the reason for each host that has failed."""
        if not all(task.done() for task in tasks.values()):
            await asyncio.wait(tasks.values(), timeout=STOPPING_NOTICE_S)
        if busy := [host for host, task in tasks.items() if not task.done()]:
            self.reporter.note(f"waiting for pods to stop on {join_names(busy)}")
        reasons = await asyncio.gather(*tasks.values())
        return {host: reason for host, reason in zip(tasks, reasons, strict=True) if reason}

    async def _stop(self, step: Step, phase: Phase) -> str | None:
        reason = await (self._settles.get(step.host) or self._settle(step))
        return reason or await self._while_responding(step.host, self._run(step, phase))

    async def _release(self, step: Step, phase: Phase) -> str | None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._may_release.wait(), HELD_KUBELET_S)
        return await self._settle(step) or await self._while_responding(step.host, self._run(step, phase))

    async def _settle(self, step: Step) -> str | None:
        if step.host not in self.remotes:
            return "not reachable"
        return await self._while_responding(step.host, self._fence_host(step.host))

    async def _fence_host(self, host: str) -> str | None:
        error = (await self.fence.settle([host])).get(host)
        return error.message.removeprefix(f"{host}: ") if error else None

    async def _run(self, step: Step, phase: Phase) -> str | None:
        try:
            (result,) = await self.runner.run(step, phase=phase.model_copy(update={"barrier": None}))
        except LockedError as error:  # only the masters decide whether another attempt has taken over
            return error.message.removeprefix(f"{step.host}: ")
        if result.action_failed:
            self._failed.append(result)
        return None if result.ok else result.reason

    async def _while_responding(self, host: str, work: _Work) -> str | None:
        """Await the work, but give up if the host falls silent. The connection's own limits would take minutes."""
        task = asyncio.ensure_future(work)
        watch = asyncio.ensure_future(self._wait_until_silent(host))
        try:
            await asyncio.wait((task, watch), return_when=asyncio.FIRST_COMPLETED)
            return task.result() if task.done() else watch.result()
        finally:
            task.cancel()
            watch.cancel()

    async def _wait_until_silent(self, host: str) -> str | None:
        with suppress(TimeoutError):
            responds = True
            while responds:
                await self.clock.sleep(BRIEFLY_SILENT_S)
                output = await asyncio.wait_for(self.remotes[host].query(Command(("true",))), SILENT_S)
                responds = not output.failure
        return "does not respond"


def _start(steps: Iterable[Step], work: Callable[[Step], _Work]) -> dict[str, asyncio.Task[str | None]]:
    return {step.host: asyncio.ensure_future(work(step)) for step in steps}
