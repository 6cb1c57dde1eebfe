"""Run the steps of `core.plans.relists`, in batches, while the controllers start.

`before` starts three tasks with the api phase. Two events order them:

| time | what happens                             | who is woken, and what it does                                  |
| ---- | ---------------------------------------- | --------------------------------------------------------------- |
| 1    | `_poll` finds an API server ready        | `_has_api` wakes `_restarts`, which restarts kubelets, and then |
|      |                                          | kube-proxies. It also wakes `_on_release`.                      |
| 2    | `_restarts` reaches the DNS step or ends | `_is_dns_due` wakes `_dns`, which terminates the newer DNS pods |
|      |                                          | and starts the paused kubelets. That step waits for `_dns`.     |
| any  | a parked pod is released                 | `_on_release`, which polls, restarts the kubelets that await it |
| last | the workers phase has checked the API    | `finish` sets `_has_api` too, and waits for all three tasks     |

Invariant: a master's kubelet never stays paused. `_dns` also wakes if `_restarts` fails or is cancelled, and at the
latest after `PAUSED_KUBELET_S`. If the master is late, or `cancel` ends `_dns`, the master's guard starts kubelet.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, groupby

from orchestrator.core import timeouts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.plan import Phase, Plan, Query, Step
from orchestrator.core.model.step_name import RELIST_STEPS, StepName
from orchestrator.core.runs.parked_pods import planned_queries
from orchestrator.core.runs.pod_steps import is_for_stalled_client, is_for_stalled_proxy, relist_queues, triggering_pods
from orchestrator.core.verification.api_queries import API_READY_SCRIPT
from orchestrator.engine.late_masters import LateMasters
from orchestrator.engine.steps import StepRunner
from orchestrator.engine.stop import StopState
from orchestrator.ports import Clock, Reporter


@dataclass(slots=True)
class Relists:
    """``run_step`` returns why a step has failed, or None."""

    plan: Plan
    runner: StepRunner
    run_step: Callable[[Step, Phase], Awaitable[str | None]]
    is_parked: Callable[[str], bool]
    late_masters: LateMasters
    clock: Clock
    reporter: Reporter
    stop: StopState
    _restarts: asyncio.Task[None] | None = None
    _on_release: asyncio.Task[None] | None = None
    _dns: asyncio.Task[None] | None = None
    _is_dns_due: asyncio.Event = field(default_factory=asyncio.Event)
    _has_api: asyncio.Event = field(default_factory=asyncio.Event)
    _host_locks: dict[str, asyncio.Lock] = field(default_factory=lambda: defaultdict(asyncio.Lock))

    def before(self, phase: Phase) -> None:
        """Begin with the api phase. A run that is resumed after that phase comes too late to save any time."""
        steps = [step for step in phase.pod_steps if step.name in RELIST_STEPS]
        if steps:
            self._dns = asyncio.ensure_future(self._stop_dns(steps, phase))
            self._restarts = asyncio.ensure_future(self._restart_all(steps, phase))
            self._on_release = asyncio.ensure_future(self._restart_on_release(steps, phase))
            self._restarts.add_done_callback(lambda _: self._is_dns_due.set())

    async def finish(self) -> None:
        self._has_api.set()
        await asyncio.gather(*filter(None, (self._restarts, self._on_release, self._dns)))

    async def after_failure(self) -> None:
        """Restart no more workers, but do not leave a master's kubelet paused."""
        if self._restarts and self._on_release and self._dns:
            self._on_release.cancel()
            self._restarts.cancel()
            await asyncio.wait((self._dns,), timeout=timeouts.PAUSED_KUBELET_S)

    def cancel(self) -> None:
        """Stop waiting. An action that has started finishes on its own, and a guard starts a paused kubelet."""
        for task in filter(None, (self._restarts, self._on_release, self._dns)):
            task.cancel()

    @property
    def _may_restart(self) -> bool:
        # A restarted kubelet could list its pods from a late master's old API server.
        if self.stop.requested or self.late_masters.hosts:
            return False
        return self.plan.inventory.policies.workers.restart is not Restart.NONE

    async def _restart_all(self, steps: Sequence[Step], phase: Phase) -> None:
        if not self._may_restart:
            return
        async with asyncio.TaskGroup() as group:
            polls = [group.create_task(self._poll(query)) for query in planned_queries(self.plan, API_READY_SCRIPT)]
            await self._has_api.wait()
            for poll in polls:
                poll.cancel()
        at_once = [step for step in steps if not triggering_pods(step)]
        if self.runner.prober.started_earlier:  # the cluster may have served since, with pods that the plan never saw
            at_once = [step for step in at_once if not is_for_stalled_client(step)]
        await asyncio.gather(*(self._restart(queue, phase) for queue in relist_queues(at_once)))

    async def _restart_on_release(self, steps: Sequence[Step], phase: Phase) -> None:
        await self._has_api.wait()
        waiting = list(filter(triggering_pods, chain.from_iterable(self._batches(steps))))
        deadline_s = self.clock.monotonic() + timeouts.RELIST_S / 2  # by then, most kubelets have relisted
        while waiting and self._may_restart and self.clock.monotonic() < deadline_s:
            due = [step for step in waiting if not all(map(self.is_parked, triggering_pods(step)))]
            if not due:
                await self.clock.sleep(timeouts.PARKED_POLL_S / 4)
                continue
            batch = next(self._batches(due))
            if any(await asyncio.gather(*(self._restart_kubelet(step, phase) for step in batch))):
                return  # the workers phase decides how many may fail
            waiting = [step for step in waiting if step not in batch]

    async def _poll(self, query: Query) -> None:
        while (await self.runner.prober.run_query(query)).exit_code != 0:
            await self.clock.sleep(timeouts.API_POLL_S)
        self._has_api.set()

    async def _restart(self, steps: Sequence[Step], phase: Phase) -> None:
        began_s = self.clock.monotonic()
        for batch in self._batches(steps):
            is_optional = all(map(is_for_stalled_client, batch))  # such steps come last
            limit_s = timeouts.STALLED_RESTARTS_S if is_optional else timeouts.RELIST_S
            if not self._may_restart or self.clock.monotonic() - began_s > limit_s:
                return
            if batch[0].name == StepName.API_DNS and self._dns:
                self._is_dns_due.set()
                await asyncio.shield(self._dns)
            elif batch[0].name == StepName.API_PROXY:
                await asyncio.gather(*(self._run_in_turn(step, phase) for step in batch))
            else:
                failures = await asyncio.gather(*(self._restart_kubelet(step, phase) for step in batch))
                if all(failures):
                    return  # no restored pod is known to be ready, so the newer pods are better left serving
                if is_optional and any(failures):
                    return  # the next kubelets may not survive a restart either

    async def _run_in_turn(self, step: Step, phase: Phase) -> str | None:
        async with self._host_locks[step.host]:  # the first queue's step goes first
            return await self.run_step(step, phase)

    async def _restart_kubelet(self, step: Step, phase: Phase) -> str | None:
        reason = await self._run_in_turn(step, phase) or await self.runner.await_pods(step)
        if reason:
            self.reporter.note(f"warning: {step.host}: {reason}; Services may take longer to recover")
        return reason

    async def _stop_dns(self, steps: Sequence[Step], phase: Phase) -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._is_dns_due.wait(), timeouts.PAUSED_KUBELET_S)
        dns_steps = [step for step in steps if step.name == StepName.API_DNS]
        due = [step for step in dns_steps if step.host not in self.late_masters.hosts]
        await asyncio.gather(*(self.run_step(step, phase) for step in due))

    def _batches(self, steps: Sequence[Step]) -> Iterator[Sequence[Step]]:
        inventory = self.plan.inventory
        batch_size = inventory.policies.workers.batch_size(len(inventory.workers))
        hosts = {host.name for host in (*inventory.workers, *inventory.hosts_to_stop)}
        for _, group in groupby(steps, lambda step: step.name):
            same = [step for step in group if step.host in hosts]
            # Such a kube-proxy keeps its rules, and any of them may be the one that a new pod's clients use.
            size = len(hosts) if all(map(is_for_stalled_proxy, same)) else batch_size
            for start in range(0, len(same), size):
                yield same[start : start + size]
