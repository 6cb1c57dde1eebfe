"""Release each parked pod as soon as its replacement pods have terminated, during the api and workers phases.

Nothing is recorded. The API server knows which pods are parked, and each host knows which pods it runs, so any later
attempt can continue from there. `core.applications.parking` explains why pods are parked.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.parking import ParkedPod, ReplacementPod
from orchestrator.core.model.plan import Phase, Plan, Query
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.lock_out import can_lock_out, with_lock_out
from orchestrator.core.runs.parked_pods import (
    GONE_SCRIPT,
    PARKED_SCRIPT,
    RELEASES_PER_CALL,
    complete_lines,
    describe_wait,
    left_parked,
    parked_error,
    planned_pods,
    planned_queries,
    refusals,
    release_item,
    replacement_item,
    with_pods,
)
from orchestrator.core.runs.pod_steps import is_serving_phase
from orchestrator.core.runs.result import RunResult, StillParked
from orchestrator.core.text import format_duration, join_names
from orchestrator.engine.stop import StopState
from orchestrator.ports import Clock, Remote, Reporter, Workers


@dataclass(slots=True)
class ParkedApi:
    """Lists and releases parked pods, through the first API server that responds."""

    plan: Plan
    remotes: Mapping[str, Remote]
    is_ready: bool = False
    _queries: list[Query] = field(init=False)

    def __post_init__(self) -> None:
        self._queries = [query for query in planned_queries(self.plan, PARKED_SCRIPT) if query.host in self.remotes]

    def avoid(self, late: Collection[str]) -> None:
        """Stop querying the late masters. An old API server may respond from its cache, in which no pod is parked."""
        self._queries = [query for query in self._queries if query.host not in late]

    async def still_parked(self) -> list[ParkedPod] | None:
        """Return the plan's pods that are parked, or None if no API server responds."""
        lines = await self._ask(())
        if lines is None:
            return None
        uids = set(lines)
        self.is_ready = "unready" not in uids
        return [pod for pod in planned_pods(self.plan) if pod.uid in uids]

    async def release(self, pods: list[ParkedPod], attempt: str) -> dict[str, str]:
        """Return why a pod stays parked, by UID."""
        lines = await self._ask([release_item(pod) for pod in pods], attempt)
        reasons = refusals(pods, lines or ())
        if reasons:  # another API server may have credentials with more permissions, or reach the webhook
            self._use_next_host()
        return reasons

    async def _ask(self, items: Collection[str], attempt: str | None = None) -> list[str] | None:
        for _ in range(len(self._queries)):
            query = self._queries[0]
            script = with_pods(query, items)
            if attempt and can_lock_out(self.plan, PARKED_SCRIPT):
                script = with_lock_out(script, self.plan, attempt, query.host)
            output = await self.remotes[query.host].query(self.plan.command(script))
            lines = complete_lines(output)
            if lines is not None:
                return lines
            self._use_next_host()
        return None

    def _use_next_host(self) -> None:
        self._queries = [*self._queries[1:], *self._queries[:1]]


@dataclass(slots=True)
class ParkedPods:
    """The releases of one attempt. ``uncontacted`` are the masters that the operator has named as late."""

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    workers: Workers
    uncontacted: Collection[str]
    clock: Clock
    reporter: Reporter
    stop: StopState
    result: RunResult
    _api: ParkedApi = field(init=False)
    _task: asyncio.Task[None] | None = None
    _serving_since_s: float | None = None
    _parked: dict[str, ParkedPod] = field(init=False)
    _destroyed: set[str] = field(init=False)
    _gone: set[ReplacementPod] = field(default_factory=set)
    _refusals: dict[str, str] = field(default_factory=dict)
    _silent_hosts: set[str] = field(default_factory=set)
    _has_news: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self._api = ParkedApi(self.plan, self.remotes)
        self._parked = {pod.uid: pod for pod in planned_pods(self.plan)}
        self._destroyed = {host.name for host in self.plan.inventory.left_out}

    async def before(self, phase: Phase, late: Collection[str]) -> None:
        """Begin when the API servers start. Keep the run open while `resume` could release another pod."""
        self._api.avoid(late)
        if phase.name is PhaseName.RELEASE and self._task is None:
            self.result.parked_pods = left_parked(self.plan)
        if self._parked and self._task is None and is_serving_phase(self.plan, phase):
            self._task = asyncio.ensure_future(self._release_all())
        if phase.name is not PhaseName.RELEASE or self._task is None:
            return
        await self._finish(self._task)
        error = parked_error(self.plan, self.result.parked_pods)
        if error and not self.stop.requested:
            self.result.next_step = error.next_step
            raise error

    async def after_failure(self) -> None:
        """Continue the releases if the API is ready: a master or a worker that has failed must not delay them."""
        if self._task is None or self.result.parked_pods:
            return
        if self._serving_since_s is not None:
            await self._finish(self._task)
        elif self.result.has_only_leftovers:  # a result is printed, and must not report these pods as released
            self._record_parked()
        if names := [pod.name for pod in self._parked.values()]:
            self.reporter.note(
                f"warning: these pods will stay parked (Pending) until the run is resumed: {join_names(names)}"
            )

    def is_parked(self, uid: str) -> bool:
        return uid in self._parked

    def cancel(self) -> None:
        if self._task:
            self._task.cancel()

    async def _finish(self, task: asyncio.Task[None]) -> None:
        """Wait for the releases that can still succeed, and record the pods that stay parked."""
        self._silent_hosts &= set(self.result.failed_workers)  # any other host may only have been rebooting
        self._silent_hosts |= set(self.result.failed_workers) - self.remotes.keys()
        await self._wait(task)
        if not task.cancel():
            task.result()
        if self._parked and not self.stop.requested:
            await self._refresh()  # the operator may have released some
        self._record_parked()

    def _record_parked(self) -> None:
        unasked = self._unqueried_hosts()
        self.result.parked_pods = tuple(StillParked(pod, self._describe(pod, unasked)) for pod in self._parked.values())

    async def _wait(self, task: asyncio.Task[None]) -> None:
        assert self.plan.parking is not None
        now_s = self.clock.monotonic()
        grace_s = min(self.plan.parking.grace_s, self.plan.inventory.policies.pods.grace_limit_s)
        ended_s = (self._serving_since_s or now_s) + timeouts.RELIST_S + grace_s
        deadline_s = max(ended_s, now_s) + timeouts.UNMOUNT_S
        await asyncio.wait((task,), timeout=timeouts.STOPPING_NOTICE_S)
        if names := self._awaited_names():
            limit = format_duration(deadline_s - now_s)
            self.reporter.note(f"waiting up to {limit} to release the parked pods: {join_names(names)}")
        while self._awaited_names():
            if self.clock.monotonic() >= deadline_s and not self._has_untried_release():
                return
            if task.done() or self.stop.requested:
                return
            await asyncio.wait((task,), timeout=timeouts.PARKED_POLL_S)

    def _has_untried_release(self) -> bool:
        """Slow webhooks may delay each call by half a minute. Every releasable pod still gets one complete request."""
        if self._serving_since_s is None:
            return False
        untried = [pod for pod in self._parked.values() if pod.uid not in self._refusals]
        return any(not self._replacements(pod) for pod in untried)

    def _awaited_names(self) -> list[str]:
        unqueried = self._unqueried_hosts()
        names = []
        for pod in self._parked.values():
            hosts = {replacement.host for replacement in self._replacements(pod)}
            if hosts.isdisjoint(unqueried):
                names.append(pod.name)
        return names

    def _unqueried_hosts(self) -> set[str]:
        inventory = self.plan.inventory
        hosts = {host.name for host in inventory.hosts}
        asked = {host.name for host in (*inventory.hosts_to_stop, *inventory.workers)}.difference(self.uncontacted)
        return (hosts - asked) | self._silent_hosts

    def _replacements(self, pod: ParkedPod) -> list[ReplacementPod]:
        """Return the replacement pods that may still be running.

        The operator has confirmed that an excluded master is destroyed.
        """
        not_seen_gone = [replacement for replacement in pod.rivals if replacement not in self._gone]
        return [replacement for replacement in not_seen_gone if not self._is_gone(replacement.host)]

    def _is_gone(self, host: str) -> bool:
        return host in self._destroyed or self.workers.role_of(host) in (Role.DEPARTED, Role.RESET)

    def _describe(self, pod: ParkedPod, unasked: Collection[str]) -> str:
        if self._serving_since_s is None:
            return "no API server has listed the parked pods"
        return self._refusals.get(pod.uid) or describe_wait(self._replacements(pod), unasked)

    async def _refresh(self) -> bool:
        pods = await self._api.still_parked()
        if pods is not None:
            self._parked = {pod.uid: pod for pod in pods if pod.uid in self._parked}
        return pods is not None

    async def _await_api(self) -> None:
        """Wait until the API is ready. No worker is queried before that."""
        while not await self._refresh():
            await self.clock.sleep(timeouts.PARKED_POLL_S)
        self._serving_since_s = self.clock.monotonic()
        while not self._api.is_ready and self.clock.monotonic() < self._serving_since_s + timeouts.UNREADY_API_S:
            await self.clock.sleep(timeouts.PARKED_POLL_S)
            await self._refresh()

    async def _release_all(self) -> None:
        await self._await_api()
        async with asyncio.TaskGroup() as group:
            watches = [
                group.create_task(self._watch(query, replacements))
                for query, replacements in self._replacements_by_host()
            ]
            while self._parked:
                self._has_news.clear()
                await self._release_free_pods()
                if self._parked:
                    with suppress(TimeoutError):
                        await asyncio.wait_for(self._has_news.wait(), timeouts.RELEASE_RETRY_S)
            for watch in watches:
                watch.cancel()

    def _replacements_by_host(self) -> Iterable[tuple[Query, set[ReplacementPod]]]:
        replacements: dict[str, set[ReplacementPod]] = defaultdict(set)
        for pod in self._parked.values():
            for replacement in self._replacements(pod):
                replacements[replacement.host].add(replacement)
        asked = replacements.keys() - self._unqueried_hosts()
        return [
            (query, replacements[query.host])
            for query in planned_queries(self.plan, GONE_SCRIPT)
            if query.host in asked
        ]

    async def _watch(self, query: Query, replacements: set[ReplacementPod]) -> None:
        """Query one host until its replacement pods have terminated. The script returns as soon as one terminates."""
        while replacements:
            lines = await self._ask_for_gone(query, replacements)
            if lines is None:
                self._silent_hosts.add(query.host)
                gone = set()
            else:
                self._silent_hosts.discard(query.host)
                gone = {replacement for replacement in replacements if replacement_item(replacement) in lines}
            if gone:
                replacements -= gone
                self._gone |= gone
                self._has_news.set()
            elif query.host in self.remotes:
                await self.clock.sleep(timeouts.PARKED_POLL_S)
            else:
                await self.clock.sleep(timeouts.RECONNECT_S)

    async def _ask_for_gone(self, query: Query, replacements: set[ReplacementPod]) -> list[str] | None:
        await self.workers.connect(query.host, again=True)
        if query.host not in self.remotes:
            return None
        script = with_pods(query, sorted(map(replacement_item, replacements)))
        return complete_lines(await self.remotes[query.host].query(self.plan.command(script)))

    async def _release_free_pods(self) -> None:
        free = [pod for pod in self._parked.values() if not self._replacements(pod)]
        free.sort(key=lambda pod: pod.uid in self._refusals)  # a pod that a slow webhook refuses must not delay others
        for start in range(0, len(free), RELEASES_PER_CALL):
            pods = free[start : start + RELEASES_PER_CALL]
            reasons = await self._api.release(pods, self.attempt)
            self._refusals |= reasons
            released = [pod for pod in pods if pod.uid not in reasons]
            for pod in released:
                del self._parked[pod.uid]
            if released:
                self.reporter.note(f"released the parked pods: {join_names([pod.name for pod in released])}")
        if any(pod.uid in self._parked for pod in free):
            await self._refresh()  # the API server also refuses a pod that is gone, or has a Node already
