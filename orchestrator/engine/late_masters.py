"""Continue a restore without the masters that do not keep up with the others.

The run skips such a late master, and stays open until `resume` has restored it. `core.plans.late` decides in which
phases that is safe.
"""

import asyncio
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from orchestrator.core.inventory.declared import LateMaster
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.runs.choices import absent_hosts
from orchestrator.core.runs.late import (
    balancer_advice,
    can_wait,
    late_marker,
    may_continue_with,
    may_continue_without,
)
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.runs.result import StepResult
from orchestrator.core.text import agree, join_names
from orchestrator.core.timeouts import LATE_POLL_S, LATE_S, OVERDUE_S
from orchestrator.engine.deadline import while_reachable
from orchestrator.errors import HaltedError, Render, render_nothing
from orchestrator.ports import Clock, Remote, Reporter


@dataclass(slots=True)
class LateMasters:
    """Tracks the late masters of one attempt.

    The inventory's policy decides what happens to a master that falls behind. Either the master is skipped
    automatically, or the operator is told once how to continue without it.

    Attributes:
        hosts: The masters that are being skipped.
    """

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    reporter: Reporter
    clock: Clock
    hosts: frozenset[str]
    render: Render = render_nothing
    _advised: frozenset[str] = frozenset()  # masters named in the latest advice to the operator, to avoid repeating it
    _recorded: frozenset[str] = frozenset()  # late masters whose lateness is already recorded on the other masters
    _started: frozenset[str] = frozenset()  # masters whose etcd member is running and has passed the restore check

    async def skip_unreachable_after_pause(self, phase: Phase) -> None:
        """Skip the masters that became unreachable during a pause, if the policy allows it.

        This must happen before the phase starts, because each remaining master's first step would query the unreachable
        masters.
        """
        if self._allows_skipping(phase) and all(map(can_wait, phase.steps)) and self._skips_automatically:
            await self._skip_unreachable(self.plan.masters)

    async def run_or_skip(
        self, phase: Phase, steps: Sequence[Step], run: Callable[[], Coroutine[Any, Any, list[StepResult]]]
    ) -> Sequence[StepResult]:
        """Call ``run`` to execute one host's steps, and return their results.

        If the policy allows it, a master that fails or stops responding is skipped. A skipped master has no results.
        """
        hosts = frozenset(step.host for step in steps)
        if not hosts.isdisjoint(self.hosts):
            return ()
        if not self._allows_skipping(phase) or not all(map(can_wait, steps)):
            return await run()
        results = await self.wait_or_skip_late_masters(phase, hosts, run())
        if not results:
            return ()
        if results[-1].ok:
            self._started |= {result.step.host for result in results if result.step.in_turn}
            return results
        if not self._skips_automatically:
            return results
        has_failed = results[-1].action_failed or results[-1].has_exited
        is_skipped = has_failed and self._try_skip(hosts, f"has failed ({results[-1]})")
        return () if is_skipped or await self._skip_unreachable(hosts) else results

    async def wait_or_skip_late_masters[Result](
        self, phase: Phase, hosts: Collection[str], work: Coroutine[Any, Any, Result]
    ) -> Result | None:
        """Await work on these hosts and return its result.

        If one of the hosts is skipped in the meantime, cancel the work and return None.
        """
        if not self._allows_skipping(phase):
            return await work
        task = asyncio.ensure_future(work)
        watch = asyncio.ensure_future(self._wait_until_one_is_skipped(hosts))
        awaited: set[asyncio.Future[Any]] = {task, watch}
        try:
            await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
            return task.result() if task.done() else watch.result()
        finally:
            task.cancel()
            watch.cancel()

    def _allows_skipping(self, phase: Phase) -> bool:
        return phase.by_quorum and may_continue_with(self.plan, self.plan.masters)

    @property
    def _skips_automatically(self) -> bool:
        """Whether the policy is to skip a master without asking the operator."""
        return self.plan.inventory.policies.late_master is LateMaster.QUORUM

    async def _wait_until_one_is_skipped(self, hosts: Collection[str]) -> None:
        """Watch the hosts, and return as soon as one is skipped because it is unreachable or too slow to start etcd."""
        overdue_at_s = None
        watched = self._active_masters(hosts)
        while True:
            await self.clock.sleep(LATE_POLL_S if self._skips_automatically else LATE_S)
            if watched & self.hosts:  # the watch on another host can skip these too
                return
            if await self._skip_unreachable(hosts):
                return
            if may_continue_with(self.plan, self._started) and (slow := self._active_masters(hosts) - self._started):
                overdue_at_s = overdue_at_s or self.clock.monotonic() + OVERDUE_S
                reason = f"has no running etcd member {OVERDUE_S:g} s after the others"
                if self.clock.monotonic() >= overdue_at_s and self._try_skip(slow, reason):
                    return

    def _active_masters(self, hosts: Collection[str]) -> frozenset[str]:
        return frozenset(hosts).intersection(self.plan.masters) - self.hosts

    async def _skip_unreachable(self, hosts: Collection[str]) -> bool:
        """Try to skip any unreachable masters among ``hosts``, and return whether one was skipped."""
        unreachable = await self._find_unreachable(self._active_masters(hosts))
        if unreachable:  # the other masters may have no quorum either
            unreachable |= await self._find_unreachable(self._active_masters(self.plan.masters) - frozenset(hosts))
        return self._try_skip(unreachable, "does not respond")

    async def _find_unreachable(self, masters: Collection[str]) -> frozenset[str]:
        names = sorted(masters)
        responses = await asyncio.gather(*(self._responds(name) for name in names))
        return frozenset(name for name, responded in zip(names, responses, strict=True) if not responded)

    async def _responds(self, host: str) -> bool:
        remote = self.remotes[host]
        output = await while_reachable(remote, remote.query(Command(("true",))))
        return output is not None and output.exit_code == 0

    def _try_skip(self, masters: frozenset[str], reason: str) -> bool:
        """Skip these masters if the policy allows it, or else tell the operator how to skip them.

        Return whether they were skipped. Nothing happens if the remaining masters would have no quorum.
        """
        if not masters or not may_continue_without(self.plan, masters | self.hosts):
            return False
        problem = f"{join_names(sorted(masters))} {reason}"
        if self._skips_automatically:
            self.hosts |= masters
            self.reporter.note(f"{problem}: the other masters continue, and `resume` restores it later")
        elif masters != self._advised:
            self._advised = masters
            command = self.render(suggest_resume(self.plan.run, late=sorted(masters | self.hosts)))
            self.reporter.note(
                f"{problem}. The other masters can continue without it for now: press Ctrl-C twice, then run {command}"
            )
        return self._skips_automatically

    async def write_markers(self) -> None:
        """Record each newly late master in a marker file on all other masters. Raises HaltedError if a write fails."""
        others = [name for name in self.plan.masters if name not in self.hosts]
        for late in sorted(self.hosts - self._recorded):
            marker_writes = (
                self.remotes[name].run_action(late_marker(late), self.attempt, Command(("true",))) for name in others
            )
            for name, outcome in zip(others, await asyncio.gather(*marker_writes), strict=True):
                if outcome.result is not ActionResult.DONE:
                    text = f"{name}: cannot record that {late} is late: {outcome.detail}"
                    raise HaltedError(text, suggest_resume(self.plan.run))
            self._recorded |= {late}
            self.reporter.note(
                f"{late} is late, and is skipped until `resume` has restored it; {balancer_advice(self.plan.phases)}"
            )

    def require_none_late(self) -> None:
        """Raise HaltedError if any master is still late, because the run is then not complete."""
        if self.hosts:
            names = join_names(sorted(self.hosts))
            verb = agree(len(self.hosts), "is", "are")
            them = agree(len(self.hosts), "it", "them")
            text = f"{names} {verb} not started yet: the others are running without {them}; resume the run when ready"
            # `resume` reads the plan from the masters. The late master's copy may predate a --without option, so the
            # suggested command repeats those options.
            raise HaltedError(text, suggest_resume(self.plan.run, without=absent_hosts(self.plan)))
