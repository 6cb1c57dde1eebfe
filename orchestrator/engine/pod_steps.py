"""Run the steps that terminate the workers' pods and release their kubelets, during the control plane's phases.

These steps run in the background, so that they prolong the outage only while a pod is really stopping. A worker that
is or becomes unreachable is reported, and the run continues. But if a step fails on a worker that responds, the run
halts, so that `resume` can repeat the step. `core.plans.pods` explains the steps.

A worker takes part only if the plan says so, or if one of its pods was replaced after the plan. No other worker is
queried while the API is down.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.replaced_pods import replaced_pods
from orchestrator.core.inventory.inventory import PASSED_OVER_ROLES
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.runs.pod_steps import (
    HELD_ADVICE,
    UNSTOPPED_WARNING,
    due_steps,
    is_serving_phase,
    with_chosen_pods,
)
from orchestrator.core.runs.progress import worker_failure_error
from orchestrator.core.runs.result import RunResult, StepResult
from orchestrator.core.text import group_reasons, join_names, truncate_list
from orchestrator.core.timeouts import HELD_KUBELET_S, STOPPING_NOTICE_S
from orchestrator.engine.deadline import SharedDeadline, while_reachable
from orchestrator.engine.fence import Fence
from orchestrator.engine.observe import read_bytes
from orchestrator.engine.steps import StepRunner
from orchestrator.errors import LockedError
from orchestrator.ports import Clock, HostReadError, Remote, Reporter, Workers

_Work = Coroutine[Any, Any, str | None]
"""Work on one host, which returns why it has failed, or None."""
_Tasks = dict[str, asyncio.Task[str | None]]
_NOT_REACHABLE = "unreachable"
_SILENT = "does not respond"


@dataclass(slots=True)
class PodSteps:
    """The pod steps of one attempt. The coordinator calls the public methods as it goes through the phases."""

    plan: Plan
    remotes: Mapping[str, Remote]
    workers: Workers
    deadline: SharedDeadline
    fence: Fence
    runner: StepRunner
    clock: Clock
    reporter: Reporter
    result: RunResult
    _settles: _Tasks = field(default_factory=dict)
    _stops: _Tasks = field(default_factory=dict)
    _releases: _Tasks = field(default_factory=dict)
    _replaced: asyncio.Task[Mapping[str, Sequence[str]]] | None = None
    _failed: list[StepResult] = field(default_factory=list)
    _may_release: asyncio.Event = field(default_factory=asyncio.Event)
    _began_outage: bool = False
    _has_recorded_releases: bool = False

    async def before(self, phase: Phase) -> None:
        """Start the steps that are due, and wait for those that the phase needs. A resumed run may begin anywhere."""
        if phase.name is PhaseName.STOP:  # find the unreachable workers while the cluster is still up
            self._began_outage = True
            _start(self._settles, due_steps(self.plan, StepName.DOWN_WORKLOADS, {}), self._settle)
            await asyncio.gather(*self._settles.values())
        if phase.name in (PhaseName.KEEP, PhaseName.COMMIT, PhaseName.VOLUMES) and self._replaced is None:
            self._replaced = asyncio.ensure_future(self._start_stops(phase))
        if phase.name in (PhaseName.VOLUMES, PhaseName.START):
            await self._finish_stops()
            self._raise_if_failed()
        if is_serving_phase(self.plan, phase):
            await self._start_releases(phase)
        if phase.name in (PhaseName.WORKERS, PhaseName.RELEASE):
            await self._finish_releases()
            self._raise_if_failed()

    async def _start_stops(self, phase: Phase) -> Mapping[str, Sequence[str]]:
        replaced = await read_replaced_pods(self.plan, self.remotes, self.deadline)
        steps = due_steps(self.plan, StepName.DOWN_WORKLOADS, replaced)
        hosts = [step.host for step in steps if step.host in replaced]
        if hosts:
            self.reporter.note(f"pods may have been replaced after the plan: terminating them on {join_names(hosts)}")
        steps = [with_chosen_pods(step, replaced.get(step.host, ())) for step in steps]
        _start(self._stops, steps, lambda step: self._stop(step, phase))
        return replaced

    async def _start_releases(self, phase: Phase) -> None:
        if self._replaced is None:  # an earlier attempt has stopped the pods
            self._replaced = asyncio.ensure_future(read_replaced_pods(self.plan, self.remotes, self.deadline))
        steps = due_steps(self.plan, StepName.API_KUBELET, await self._replaced)
        _start(self._releases, steps, lambda step: self._release(step, phase))

    def after_steps(self, phase: Phase) -> None:
        """Release the kubelets without waiting for the barrier: one API server that works is enough for them."""
        if phase.name is PhaseName.API or any(step.name == StepName.API_KUBELET for step in phase.pod_steps):
            self._may_release.set()

    async def after_failure(self) -> None:
        """Release the kubelets if controllers may be running, because they would evict the pods of a NotReady Node."""
        if self._releases:
            await self._finish_releases()
        elif self._stops:
            self.reporter.note("on workers whose pods were terminated, kubelet stays stopped until the API is ready")

    def cancel(self) -> None:
        """Stop waiting. An action that has started finishes on its own."""
        if self._replaced:
            self._replaced.cancel()
        for tasks in (self._settles, self._stops, self._releases):
            for task in tasks.values():
                if not task.cancel() and not task.cancelled():
                    task.exception()  # asyncio would log it, but the attempt has its own error

    def _raise_if_failed(self) -> None:
        if self._failed:
            raise worker_failure_error(self._failed, self.plan, is_resumed=False)

    async def _finish_stops(self) -> None:
        if self._replaced:
            await self._replaced
        failures = await self._wait(self._stops)
        if failures and not self.result.unstopped_hosts:
            self.result.unstopped_hosts = tuple(failures)
            self._warn(failures, UNSTOPPED_WARNING)

    async def _finish_releases(self) -> None:
        self._may_release.set()
        failures = await self._wait(self._releases)
        if failures and not self._has_recorded_releases:  # a restart may have resolved some since
            self._has_recorded_releases = True
            self.result.unreleased_hosts = tuple(failures)
            self._warn(failures, HELD_ADVICE)

    def _warn(self, failures: Mapping[str, str], consequence: str) -> None:
        for reason in truncate_list(group_reasons(failures)):
            self.reporter.note(f"warning: {reason}; {consequence}")

    async def _wait(self, tasks: Mapping[str, asyncio.Task[str | None]]) -> dict[str, str]:
        """Wait for the tasks, and return the reason for each host that has failed."""
        if not all(task.done() for task in tasks.values()):
            await asyncio.wait(tasks.values(), timeout=STOPPING_NOTICE_S)
        if busy := [host for host, task in tasks.items() if not task.done()]:
            self.reporter.note(f"waiting for pods to terminate on {join_names(busy)}")
        reasons = await asyncio.gather(*tasks.values())
        skipped = {host for host in tasks if self.workers.role_of(host) in PASSED_OVER_ROLES}
        return {host: reason for host, reason in zip(tasks, reasons, strict=True) if reason and host not in skipped}

    async def run_optional(self, step: Step, phase: Phase) -> str | None:
        """Run a step whose failure does not halt the run, and return why it has failed."""
        if any(own.host == step.host for own in phase.steps):  # the phase's own steps come first
            await self._may_release.wait()
        return await self._settle(step) or await self._run(step, phase, is_optional=True)

    async def _stop(self, step: Step, phase: Phase) -> str | None:
        reason = await (self._settles.get(step.host) or self._settle(step))
        return reason or await self._run(step, phase)

    async def _release(self, step: Step, phase: Phase) -> str | None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._may_release.wait(), HELD_KUBELET_S)
        await self.workers.connect(step.host, again=True)
        return await self._settle(step) or await self._run(step, phase)

    async def _settle(self, step: Step) -> str | None:
        await self.workers.connect(step.host, again=False)
        if step.host not in self.remotes:
            return _NOT_REACHABLE
        settling = self.fence.settle([step.host])
        if self._began_outage:
            errors = await self.deadline.wait(step.host, settling)
        else:  # an earlier attempt's step may hold the lock for as long as pods take to stop
            errors = await while_reachable(self.remotes[step.host], settling)
        if errors is None:
            return _SILENT
        error = errors.get(step.host)
        return error.message.removeprefix(f"{step.host}: ") if error else None

    async def _run(self, step: Step, phase: Phase, *, is_optional: bool = False) -> str | None:
        if step.host not in self.remotes:
            return _NOT_REACHABLE
        work = self.runner.run(step, phase=replace(phase, barrier=None))
        try:
            results = await while_reachable(self.remotes[step.host], work)
        except LockedError as error:  # only the masters decide whether another attempt has taken over
            return error.message.removeprefix(f"{step.host}: ")
        if results is None:
            return _SILENT
        (result,) = results
        if result.action_failed and not is_optional:
            self._failed.append(result)
        return None if result.ok else result.reason


def _start(tasks: _Tasks, steps: Iterable[Step], work: Callable[[Step], _Work]) -> None:
    for step in steps:
        if step.host not in tasks:
            tasks[step.host] = asyncio.ensure_future(work(step))


async def read_replaced_pods(
    plan: Plan, remotes: Mapping[str, Remote], deadline: SharedDeadline
) -> Mapping[str, Sequence[str]]:
    """Return the UIDs of the pods that were replaced after the plan, by host. If that is unknown, list every host."""
    if plan.parking is None:
        return {}
    by_node = replaced_pods(plan.parking, await read_stop_records(plan, remotes, deadline, "replaced"))
    if by_node is None:
        return dict.fromkeys((host.name for host in plan.inventory.hosts), ())
    return {host.name: by_node[host.node] for host in plan.inventory.hosts if host.node in by_node}


async def read_stop_records(
    plan: Plan, remotes: Mapping[str, Remote], deadline: SharedDeadline, name: str
) -> list[bytes]:
    """Return a file that each master wrote just before its member stopped. An unreadable one is empty."""
    hosts = [plan.inventory.host(step.host) for step in plan.steps_named(StepName.DOWN_REPLACED)]
    paths = {host.name: f"{host.paths.state}/{plan.run}/{name}" for host in hosts if host.name in remotes}
    return await asyncio.gather(*(_read(remotes[host], path, deadline) for host, path in paths.items()))


async def _read(remote: Remote, path: str, deadline: SharedDeadline) -> bytes:
    with suppress(HostReadError):
        return await deadline.wait(remote.name, read_bytes(remote, path)) or b""
    return b""
