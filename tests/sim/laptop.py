"""The operator's laptop, which starts a restore and may crash. Another laptop then takes over the run."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

from harness.next_steps import assert_next_steps, choices_of
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.push_source import BytesSource, RemoteSource
from orchestrator.app.runs.execute import run_coordinator
from orchestrator.app.runs.history import require_run
from orchestrator.app.runs.listing import find_lasting_exits, parked_in_run
from orchestrator.app.runs.outage import down_in_run, record_down_components
from orchestrator.app.runs.takeover import find_predecessor, refuse_open_run, take_over_from
from orchestrator.app.runs.workers import RunWorkers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.stored_runs.restart_workers import plan_workers
from orchestrator.app.stored_runs.resumable import prepare_resume
from orchestrator.app.stored_runs.undo import UndoKind, fence_and_replan, plan_undo
from orchestrator.cli.choices import render_remedy
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Command
from orchestrator.core.model.plan import Pause, Plan, Push
from orchestrator.core.plans.volumes import VOLUMES_DONE_OPTION
from orchestrator.core.report.runs.status import StatusSummary, summarize_status, with_exits
from orchestrator.core.runs.result import RunResult
from orchestrator.core.text import to_int
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.hooks import HookRunner
from orchestrator.errors import HaltedError, OrchestratorError, RefusedError, suggest_command
from orchestrator.ports import Connections, PushSource
from tests.sim.clock import VirtualClock
from tests.sim.cluster import OBSERVED, SNAPSHOT_FILE, with_data_entries
from tests.sim.faults import FaultKind, Faults, LaptopLink
from tests.sim.hooks import HOOK_DURATION_S, LAPTOP
from tests.sim.remote import SimRemote
from tests.sim.world import World
from tests.support import builders


@dataclass(frozen=True, slots=True)
class LaptopSession:
    """How one laptop's command ended: with a result, with an error, or in a crash (neither).

    ``run`` is the id of the undo that the laptop planned, if any. ``plan`` is the plan that it executed.
    """

    link: LaptopLink
    result: RunResult | None = None
    error: OrchestratorError | None = None
    run: str = ""
    plan: Plan | None = None

    @property
    def is_done(self) -> bool:
        return self.result is not None


async def restore(world: World, plan: Plan, faults: Faults | None = None) -> LaptopSession:
    """Run a plan for the first time."""
    world.checker.register_plan(plan)
    return await _run_on_new_laptop(world, "restore a.db", faults or {}, lambda laptop: laptop.begin(plan))


async def resume(
    world: World, run: str, faults: Faults | None = None, answers: frozenset[str] = frozenset()
) -> LaptopSession:
    """Resume a run from another laptop, which finds the run on the hosts and leaves out lost hosts."""
    return await _run_on_new_laptop(world, f"resume {run}", faults or {}, lambda laptop: laptop.resume(run), answers)


async def confirm_hook_if_asked(world: World, run: str, session: LaptopSession) -> frozenset[str]:
    """Return the flags for the next command. If the last error asks for it, the operator confirms the hook first."""
    if session.error is None or f"resume with {VOLUMES_DONE_OPTION} once" not in session.error.message:
        return frozenset()
    await world.checker.hooks.confirm_done(run)
    return frozenset((VOLUMES_DONE_OPTION,))


def never_started(error: OrchestratorError) -> bool:
    """Return True if no host knows the run, or no host has its plan."""
    return error.message.endswith("on any host") or "the run has not started" in error.message


async def undo_run(
    world: World, kind: UndoKind, run: str | None, faults: Faults | None = None, overrides: frozenset[str] = frozenset()
) -> LaptopSession:
    """Abort, roll back or finish a run from another laptop."""
    return await _run_on_new_laptop(
        world, f"{kind} {run or ''}", faults or {}, lambda laptop: laptop.take_back(kind, run, overrides)
    )


async def restart_workers(world: World, overrides: frozenset[str] = frozenset()) -> LaptopSession:
    """Plan and run `restart-workers`, while no run is open."""
    return await _run_on_new_laptop(world, "restart-workers", {}, lambda laptop: laptop.restart_workers(overrides))


async def take_over(world: World, plan: Plan, run: str) -> LaptopSession:
    """Run a new restore that takes over from ``run``."""
    return await _run_on_new_laptop(
        world, f"restore a.db --take-over {run}", {}, lambda laptop: laptop.take_over(plan, run)
    )


async def status(world: World, run: str) -> StatusSummary:
    """Return what `status` reports about a run."""
    cluster = _Laptop(world, LaptopLink(), frozenset()).cluster()
    state = await require_run(cluster, run)
    plan = await state.read_likely_plan(cluster)
    summary = summarize_status(
        plan, state.records, state.run_locks, state.undone_by, down=await down_in_run(cluster, state, plan)
    )
    return with_exits(summary, await find_lasting_exits(cluster, plan, state.records))


async def parked_in_status(world: World, run: str) -> set[str]:
    """Return the UIDs of the pods that `status` names as parked."""
    cluster = _Laptop(world, LaptopLink(), frozenset()).cluster()
    state = await require_run(cluster, run)
    return {entry.pod.uid for entry in await parked_in_run(cluster, state, await state.read_likely_plan(cluster))}


async def _run_on_new_laptop(
    world: World,
    typed: str,
    faults: Faults,
    work: Callable[[_Laptop], Awaitable[RunResult]],
    answers: frozenset[str] = frozenset(),
) -> LaptopSession:
    laptop = _Laptop(world, LaptopLink(faults), answers)
    task = asyncio.ensure_future(laptop.command(work))
    laptop.link.attach_laptop(task)
    try:
        return LaptopSession(laptop.link, result=await task, run=laptop.run, plan=laptop.plan)
    except asyncio.CancelledError:
        return LaptopSession(laptop.link, run=laptop.run)
    except OrchestratorError as error:
        suggested = render_remedy(error, choices_of(typed), "prod.yml")
        assert_next_steps(typed.split(), error.exit_code, f"next: {suggested}", error.message)
        return LaptopSession(laptop.link, error=error, run=laptop.run, plan=laptop.plan)
    finally:
        laptop.link.disconnect()


class _Laptop:
    def __init__(self, world: World, link: LaptopLink, answers: frozenset[str]) -> None:
        world.laptops += 1
        self.world = world
        self.link = link
        self.run = ""
        self.plan: Plan | None = None
        self.answers = answers
        self.remotes = {name: SimRemote(world, host, link) for name, host in world.hosts.items()}

    async def command(self, work: Callable[[_Laptop], Awaitable[RunResult]]) -> RunResult:
        """Run a command as the CLI does, and check that its final output names the held masters."""
        try:
            result = await work(self)
        except OrchestratorError as error:
            await record_down_components(self.cluster(), error)
            self._check_reported_outage(error.down)
            raise
        self._check_reported_outage(result.down)
        return result

    def _check_reported_outage(self, down: Mapping[str, Sequence[str]] | None) -> None:
        """Check the reported outage, unless the laptop could not query the hosts or a host may have lied."""
        if down is not None and self.world.byzantine is None and not self.link.faults:
            self.world.checker.check_final_output(down)

    async def begin(self, plan: Plan) -> RunResult:
        return await self.run_attempt(plan, 1)

    async def run_attempt(
        self, plan: Plan, attempt: int, stored: Plan | None = None, cluster: Cluster | None = None
    ) -> RunResult:
        """Run one attempt, as the product's ``run_plan`` does."""
        self.plan = plan
        self.link.allow_plan(plan)
        self.world.checker.allows_late |= bool(self.world.late)
        name = f"{attempt}-{self.world.laptops:06x}"
        cluster = cluster or self.cluster()
        coordinator = Coordinator(
            plan=plan,
            attempt=name,
            remotes=cluster.remotes,
            clock=VirtualClock(),
            journal=_MemoryJournal(),
            reporter=_SilentReporter(self.link),
            plan_source=BytesSource((stored or plan).text),
            open_source=self._open_source,
            confirm_pause=self._confirm_pause,
            hooks=HookRunner(plan, name, self.remotes, VirtualClock(), self._run_local_hook, self.answers),
            workers=RunWorkers(cluster, stored or plan),
            late=self.world.late,
        )
        try:
            return await run_coordinator(cluster, coordinator)
        finally:
            await self._stop_heartbeats(plan, name)

    async def resume(self, run: str) -> RunResult:
        """Resume a run as the product does: the hosts record what is done and which attempt is next."""
        cluster = self.cluster(workers_later=not self.world.resumes_with_workers)
        is_done = VOLUMES_DONE_OPTION in self.answers
        loaded, plan = await self._past_hook(
            lambda overrides: prepare_resume(cluster, run, overrides, volumes_done=is_done)
        )
        self.world.checker.check_resumed_plan(loaded.plan)
        return await self.run_attempt(plan, loaded.state.newest_attempt + 1, loaded.plan, loaded.cluster)

    async def restart_workers(self, overrides: frozenset[str]) -> RunResult:
        plan = await plan_workers(self.cluster(), overrides)
        self.run = plan.run
        self.world.checker.register_plan(plan)
        return await self.run_attempt(plan, 1)

    async def take_over(self, plan: Plan, run: str) -> RunResult:
        """Plan and run a restore as `restore --take-over` does. ``plan`` is the same restore without that option."""
        cluster = self.cluster()
        predecessor = await self._past_hook(lambda overrides: find_predecessor(cluster, run, overrides))
        observation = await cluster.observe()
        await refuse_open_run(cluster, observation, run, plan.snapshot.sha256)
        views = {
            name: with_data_entries(view, self.world.hosts[name]) for name, view in observation.facts_by_host.items()
        }
        plan = take_over_from(predecessor, plan, cluster, views)
        self.run = plan.run
        self.world.checker.register_plan(plan)
        self.world.checker.register_undo(plan, run)
        return await self.run_attempt(plan, 1)

    async def take_back(self, kind: UndoKind, run: str | None, overrides: frozenset[str]) -> RunResult:
        """Plan and run an undo, as `orchestrator abort`, `rollback` and `finish` do after the plan is confirmed."""
        cluster = self.cluster(workers_later=kind == "abort")
        planned = await self._past_hook(lambda further: plan_undo(cluster, kind, run, overrides | further))
        plan = await fence_and_replan(planned)
        self.run = plan.run
        self.world.checker.register_plan(plan)
        self.world.checker.register_undo(plan, plan.undoes)
        return await self.run_attempt(plan, 1, cluster=cluster)

    async def _past_hook[Result](self, command: Callable[[frozenset[str]], Awaitable[Result]]) -> Result:
        """Act as the operator whom a command tells that a hook may still run: wait for it, and say so."""
        try:
            return await command(frozenset())
        except RefusedError as error:
            if not error.message.startswith(Check.HOOK_RUNNING):
                raise
        await self.world.checker.hooks.wait_for_hooks()
        return await command(frozenset({Check.HOOK_RUNNING}))

    def cluster(self, *, workers_later: bool = False) -> Cluster:
        async def log_in(names: Sequence[str], are_needed: bool) -> Connections:
            return Connections({name: self.remotes[name] for name in names})

        absent = {*self.world.lost, *(host.name for host in self.world.workers if workers_later)}
        return Cluster(
            inventory=self.world.inventory.leave_out(self.world.lost),
            distro=OBSERVED,
            scripts=builders.scripts(),
            connections=Connections({name: remote for name, remote in self.remotes.items() if name not in absent}),
            log_in=log_in,
            clock=cast(SystemClock, VirtualClock()),
            reporter=_SilentReporter(self.link),
            late=self.world.late,
        )

    async def _stop_heartbeats(self, plan: Plan, attempt: str) -> None:
        if not self.link.is_disconnected:
            masters = [name for name in plan.masters if name not in self.world.late]
            end = Script(file="claim/end_heartbeat.sh").command(builders.scripts()["claim/end_heartbeat.sh"])
            await asyncio.gather(*(self.remotes[name].run_action("attempt.end", attempt, end) for name in masters))

    async def _confirm_pause(self, pause: Pause) -> bool:
        """Act as the operator in a pause: wait ``pause_s`` seconds, do the work, and confirm."""
        await asyncio.sleep(self.world.pause_s)
        if self.world.during_pause:
            self.world.during_pause(self.world)
        return True

    async def _run_local_hook(self, hook: LocalHook, name: str) -> ActionOutcome:
        """Run a hook on this laptop. The laptop may crash before, during or after the hook."""
        fault = await self.link.start_call("hook", LAPTOP, name, awake=True)
        fault_kind, ledger = fault.kind if fault else None, self.world.checker.hooks
        if fault_kind is FaultKind.LOST:
            await self.link.crash()
        execution = ledger.record_start(hook.argv, hook.env, LAPTOP)
        task = asyncio.create_task(ledger.execute(execution, lambda: asyncio.sleep(HOOK_DURATION_S)))
        self.link.keep_detached(task)
        if fault_kind in (FaultKind.LATE, FaultKind.AFTER_SETTLE, FaultKind.DIED):
            await asyncio.sleep(HOOK_DURATION_S / 2)
            if fault_kind is FaultKind.DIED:
                task.cancel()
            await self.link.crash()
        await asyncio.wait({task})
        code = 1 if fault_kind is FaultKind.FULL else task.result()
        execution.code = code
        if fault_kind is FaultKind.DONE:
            await self.link.crash()
        return ActionOutcome(ActionResult.FAILED if code else ActionResult.DONE, code)

    async def _open_source(self, push: Push) -> PushSource:
        if not push.source_host:
            return BytesSource(SNAPSHOT_FILE)
        remote = self.remotes[push.source_host]
        output = await remote.query(Command(("stat", "-c", "%s", push.source_path)))
        size_bytes = to_int(output.text, -1)
        if output.exit_code != 0 or size_bytes < 0:
            raise HaltedError(f"{push.source_host}: {push.source_path} is gone", suggest_command("resume"))
        return RemoteSource(remote, push.source_path, size_bytes, builders.scripts()["observe/head.sh"])


@dataclass(slots=True)
class _MemoryJournal:
    """Implement ``ports.Journal`` in memory."""

    lines: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    directory: Path = Path("/")

    def write(self, kind: str, **fields: Any) -> None:
        self.lines.append((kind, fields))


@dataclass(frozen=True, slots=True)
class _SilentReporter:
    """Implement ``ports.Reporter`` without output, and record the current phase on the laptop's link."""

    link: LaptopLink

    def begin(self, phases: tuple[str, ...]) -> None: ...

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        self.link.phase = name

    def step(self, host: str, step: str, state: str, detail: str = "") -> None: ...

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None: ...

    def restart_progress(self, done: int, total: int, left_s: float | None) -> None: ...

    def waiting(self, phase: str, reasons: dict[str, str]) -> None: ...

    def note(self, text: str) -> None: ...

    def suspended(self) -> AbstractContextManager[None]:
        return nullcontext()
