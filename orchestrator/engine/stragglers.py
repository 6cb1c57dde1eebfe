"""Goes on without a master that does not keep up with the others: `core.plans.late` says when that is safe."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from orchestrator.core.inventory.declared import LateMaster
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.runs.late import (
    balancer_advice,
    can_wait,
    marker_of,
    may_go_on,
    may_go_on_without,
    options_for,
    without_options,
)
from orchestrator.core.runs.progress import resume
from orchestrator.core.runs.result import StepEnd
from orchestrator.core.text import join_names
from orchestrator.core.timeouts import LATE_POLL_S, LATE_S, OVERDUE_S
from orchestrator.errors import HaltedError
from orchestrator.ports import Clock, Remote, Reporter

Done = TypeVar("Done")


@dataclass(slots=True)
class Stragglers:
    """The late masters of one attempt: ``hosts``. Of others, the operator is told once how to go on without them."""

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    reporter: Reporter
    clock: Clock
    hosts: frozenset[str]
    _told: frozenset[str] = frozenset()
    _recorded: frozenset[str] = frozenset()
    _up: frozenset[str] = frozenset()  # masters whose member is proven

    async def after_pause(self, phase: Phase) -> None:
        """Leave the masters that fell silent during a pause: the first step of every other master asks them."""
        if self._applies(phase) and all(map(can_wait, phase.steps)) and self._decides:
            await self._leave_silent(self.plan.masters)

    async def chain(
        self, phase: Phase, steps: Sequence[Step], run: Callable[[], Coroutine[Any, Any, list[StepEnd]]]
    ) -> Sequence[StepEnd]:
        """The ends of a host's steps, which ``run`` carries out; none if the run goes on without that host."""
        hosts = frozenset(step.host for step in steps)
        if not hosts.isdisjoint(self.hosts):
            return ()
        if not self._applies(phase) or not all(map(can_wait, steps)):
            return await run()
        ends = await self.wait_or_skip_stragglers(phase, hosts, run())
        if not ends:
            return ()
        if ends[-1].ok:
            self._up |= {end.step.host for end in ends if end.step.in_turn}
            return ends
        if not self._decides:
            return ends
        has_failed = ends[-1].act_failed and self._leave(hosts, f"has failed ({ends[-1]})")
        return () if has_failed or await self._leave_silent(hosts) else ends

    async def wait_or_skip_stragglers(
        self, phase: Phase, hosts: Collection[str], work: Coroutine[Any, Any, Done]
    ) -> Done | None:
        """The result of work on these hosts. None if the run goes on without one of them: then the work is left."""
        if not self._applies(phase):
            return await work
        task, watch = asyncio.ensure_future(work), asyncio.ensure_future(self._until_one_is_left(hosts))
        both: set[asyncio.Future[Any]] = {task, watch}
        try:
            await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
            return task.result() if task.done() else watch.result()
        finally:
            task.cancel()
            watch.cancel()

    def _applies(self, phase: Phase) -> bool:
        return phase.by_quorum and may_go_on(self.plan, self.plan.masters)

    @property
    def _decides(self) -> bool:
        """Whether the run goes on without asking the operator."""
        return self.plan.inventory.policies.late_master is LateMaster.QUORUM

    async def _until_one_is_left(self, hosts: Collection[str]) -> None:
        overdue_at_s = None
        while True:
            await self.clock.sleep(LATE_POLL_S if self._decides else LATE_S)
            if await self._leave_silent(hosts):
                return
            if may_go_on(self.plan, self._up) and (slow := self._awaited(hosts) - self._up):
                overdue_at_s = overdue_at_s or self.clock.monotonic() + OVERDUE_S
                why = f"has no member yet, {OVERDUE_S:g} s after the others"
                if self.clock.monotonic() >= overdue_at_s and self._leave(slow, why):
                    return

    def _awaited(self, hosts: Collection[str]) -> frozenset[str]:
        return frozenset(hosts).intersection(self.plan.masters) - self.hosts

    async def _leave_silent(self, hosts: Collection[str]) -> bool:
        """Whether one of these hosts is silent, and the others go on without it."""
        silent = await self._silent(self._awaited(hosts))
        if silent:  # if the others are silent too, the laptop's own line has failed
            silent |= await self._silent(self._awaited(self.plan.masters) - frozenset(hosts))
        return self._leave(silent, "does not answer")

    async def _silent(self, masters: Collection[str]) -> frozenset[str]:
        names = sorted(masters)
        answers = await asyncio.gather(*(self._answers(name) for name in names))
        return frozenset(name for name, answered in zip(names, answers, strict=True) if not answered)

    async def _answers(self, host: str) -> bool:
        try:
            async with asyncio.timeout(LATE_S):
                return (await self.remotes[host].query(Command(("true",), timeout_s=LATE_S))).exit_code == 0
        except TimeoutError:
            return False

    def _leave(self, masters: frozenset[str], why: str) -> bool:
        """Go on without these masters if the policy says so, or tell the operator how to. False if the run waits."""
        if not masters or not may_go_on_without(self.plan, masters | self.hosts):
            return False
        what = f"{join_names(sorted(masters))} {why}"
        if self._decides:
            self.hosts |= masters
            self.reporter.note(f"{what}: the others go on, and `resume` restores it later")
        elif masters != self._told:
            self._told = masters
            command = resume(self.plan.run, *options_for(masters | self.hosts)).line(self.plan.inventory_path)
            self.reporter.note(
                f"{what}. The others can serve without it for now: press Ctrl-C twice, then run {command}"
            )
        return self._decides

    async def record(self) -> None:
        """Write on the other masters whom the run goes on without. Raises HaltedError if one of them cannot."""
        others = [name for name in self.plan.masters if name not in self.hosts]
        for late in sorted(self.hosts - self._recorded):
            marked = (
                self.remotes[name].run_action(marker_of(late), self.attempt, Command(("true",))) for name in others
            )
            for name, outcome in zip(others, await asyncio.gather(*marked), strict=True):
                if outcome.result is not ActionResult.DONE:
                    text = f"{name}: cannot record that {late} is late: {outcome.detail}"
                    raise HaltedError(text, resume(self.plan.run))
            self._recorded |= {late}
            self.reporter.note(f"{late} is late until `resume` has restored it; {balancer_advice(self.plan.phases)}")

    def refuse_end(self) -> None:
        """Raises HaltedError if a master is still to be started: the run is not complete."""
        if self.hosts:
            names = join_names(sorted(self.hosts))
            text = f"{names} is not started yet: the others serve without it; resume the run when it is ready"
            # The late master may have an older plan, which leaves nobody out.
            raise HaltedError(text, resume(self.plan.run, *without_options(self.plan)))
