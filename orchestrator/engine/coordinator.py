"""The main loop, which executes a plan.

An attempt first settles the hosts: it waits for the actions of older attempts and locks those attempts out. Then it
runs each phase's steps and waits at the phase's barrier.

All decisions are made in `core`:

- `core.runs.progress` works out what is already done from the markers.
- `core.verification.evaluators` interprets the output of probes.
- The plan gives the next step.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.model.outcome import ActionResult, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.placement import CARRIED_FILE
from orchestrator.core.model.plan import Order, Pause, Phase, Plan, Probe, Push, Step
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.model.step_name import PhaseName, step_phase
from orchestrator.core.runs.api_access import no_access_error
from orchestrator.core.runs.hooks import hook_error
from orchestrator.core.runs.late import (
    can_wait,
    missed_phases,
    next_phase,
    probe_without_hosts,
    with_late_advice,
    without_late,
)
from orchestrator.core.runs.markers import RecordsByHost, all_records, has_phase_started
from orchestrator.core.runs.phases import (
    GIVE_BACK,
    first_change,
    give_back_steps,
    has_changed_anything,
    waits_for_operator,
    without_pause_start,
)
from orchestrator.core.runs.progress import (
    barrier_error,
    group_by_host,
    phase_rounds,
    step_failure_error,
    suggest_resume,
    worker_failure_error,
)
from orchestrator.core.runs.restarts import hosts_that_do_not_start, restart_tasks
from orchestrator.core.runs.result import RunResult, StepResult
from orchestrator.core.runs.status import missing_markers
from orchestrator.core.runs.unresumable import barrier_is_stuck, steps_are_stuck, with_fallback, with_way_past_steps
from orchestrator.core.runs.workers import may_have_restarted_workers
from orchestrator.core.text import ShellLine, group_reasons, one_per_line
from orchestrator.core.verification.exits import EXIT_GRACE_S
from orchestrator.engine.actions import ActionRunner
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.engine.fence import Fence
from orchestrator.engine.hooks import HookRunner
from orchestrator.engine.late_masters import LateMasters
from orchestrator.engine.parked_pods import ParkedPods
from orchestrator.engine.pod_steps import PodSteps
from orchestrator.engine.probes import Prober
from orchestrator.engine.recorder import ResultRecorder
from orchestrator.engine.relists import Relists
from orchestrator.engine.rolling import RollingRestart
from orchestrator.engine.steps import StepRunner
from orchestrator.engine.stop import StopState
from orchestrator.engine.sweeps import Sweeps
from orchestrator.engine.transfer import TransferManager
from orchestrator.errors import HaltedError, InterruptedRunError, LockedError, OrchestratorError, Render, render_nothing
from orchestrator.ports import Clock, Journal, PushSource, Recheck, Remote, Reporter, SnapshotHasher, Workers


@dataclass(slots=True)
class Coordinator:
    """One attempt at executing a plan.

    Attributes:
        plan_source: The plan's JSON, exactly as the hosts store it.
        open_source: Opens the file that a push step sends.
        confirm_pause: Asks the operator, if one is present, whether to continue after a pause.
        transfers: Distributes a file from host to host. If it is None, the laptop pushes to each host separately.
        wait_for_leaders: Waits a while for the controllers to lead, and returns whether they do.
        verify_api: Checks the API servers, except those of the late masters, and returns an error if no worker should
            restart.
        recheck: Checks that the plan is still safe, unless the run has already changed something.
        before_outage: Is called before the first service stops.
        after_outage: Is called once the API servers are ready, and the controllers have had the time to lead.
        after_api_stop: Is called while only etcd runs, and raises an error if the plan is no longer safe.
        after_etcd_start: Is called with the late masters once the members are verified.
        late: The masters that the operator has chosen to skip in this attempt. A later attempt restores them.
        overrides: The checks before a worker's restart that the operator has overridden for this attempt.
        stop: A request to start no more steps, set by a signal or a full disk.
        result: The timings and the hashes that verify the members. They are filled in as the run proceeds.
        may_have_restarted_workers: Whether an earlier attempt may have reached the rolling restart.
    """

    plan: Plan
    attempt: str
    remotes: Mapping[str, Remote]
    clock: Clock
    journal: Journal
    reporter: Reporter
    plan_source: PushSource
    open_source: Callable[[Push], Awaitable[PushSource]]
    confirm_pause: Callable[[Pause], Awaitable[bool]]
    hooks: HookRunner
    workers: Workers
    deadline: SharedDeadline = field(default_factory=SharedDeadline)
    carried_source: PushSource | None = None
    transfers: TransferManager | None = None
    hasher: SnapshotHasher | None = None
    wait_for_leaders: Callable[[VerifiedHash | None], Awaitable[bool]] | None = None
    verify_api: Callable[[VerifiedHash | None, frozenset[str]], Awaitable[OrchestratorError | None]] | None = None
    recheck: Recheck | None = None
    before_outage: Callable[[], None] | None = None
    after_outage: Callable[[], None] | None = None
    after_api_stop: Callable[[], Awaitable[None]] | None = None
    after_etcd_start: Callable[[frozenset[str]], Awaitable[None]] | None = None
    late: frozenset[str] = frozenset()
    overrides: frozenset[str] = frozenset()
    stop: StopState = field(default_factory=StopState)
    result: RunResult = field(default_factory=RunResult)
    render: Render = render_nothing
    may_have_restarted_workers: bool = field(default=False, init=False)
    _prober: Prober = field(init=False)
    _fence: Fence = field(init=False)
    _late_masters: LateMasters = field(init=False)
    _actions: ActionRunner = field(init=False)
    _runner: StepRunner = field(init=False)
    _pod_steps: PodSteps = field(init=False)
    _parked: ParkedPods = field(init=False)
    _relists: Relists = field(init=False)
    _sweeps: Sweeps = field(init=False)
    _recorder: ResultRecorder = field(init=False)
    _barrier_passed_at_s: dict[PhaseName, float] = field(default_factory=dict)
    _advised_hosts: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._prober = Prober(self.plan, self.remotes, self.clock, self.stop, self.hasher)
        self._fence = Fence(self.plan, self.attempt, self.remotes, self.deadline)
        self._late_masters = LateMasters(
            self.plan, self.attempt, self.remotes, self.reporter, self.clock, self.late, self.render
        )
        self._actions = ActionRunner(
            plan=self.plan,
            attempt=self.attempt,
            remotes=self.remotes,
            reporter=self.reporter,
            open_source=self.open_source,
            confirm_pause=self.confirm_pause,
            hooks=self.hooks,
            transfers=self.transfers,
        )
        self._runner = StepRunner(
            self._actions, self._prober, self._fence, self.clock, self.result, self._log, self._advise_member_restart
        )
        self._pod_steps = PodSteps(
            self.plan,
            self.remotes,
            self.workers,
            self.deadline,
            self._fence,
            self._runner,
            self.clock,
            self.reporter,
            self.result,
        )
        self._parked = ParkedPods(
            self.plan,
            self.attempt,
            self.remotes,
            self.workers,
            self.late,
            self.clock,
            self.reporter,
            self.stop,
            self.result,
        )
        self._relists = Relists(
            self.plan,
            self._runner,
            self._pod_steps.run_optional,
            self._parked.is_parked,
            self._late_masters,
            self.clock,
            self.reporter,
            self.stop,
        )
        self._sweeps = Sweeps(self._actions, self.clock)
        self._recorder = ResultRecorder(self.result, self.clock)

    async def run(self) -> RunResult:
        """Execute the plan, continuing from the state that the hosts' markers show. Raises OrchestratorError."""
        try:
            return await self._run()
        except LockedError:
            raise
        except OrchestratorError as error:
            self.result.has_late_master = bool(self._late_masters.hosts)
            if not isinstance(error, InterruptedRunError):
                await self._fence.raise_if_fenced()
            await asyncio.gather(self._relists.after_failure(), self._pod_steps.after_failure())
            await self._parked.after_failure()
            raise
        finally:
            self._sweeps.cancel()
            self._relists.cancel()
            self._parked.cancel()
            self._pod_steps.cancel()

    @property
    def records(self) -> RecordsByHost:
        """The steps that each settled host has run: its markers at the time of settling, plus this attempt's steps."""
        return {host: [*markers, *self._runner.progress.get(host, ())] for host, markers in self._fence.records.items()}

    @property
    def has_locked(self) -> bool:
        """Whether the run had no lock before this attempt."""
        return not has_phase_started(self._fence.records, PhaseName.CLAIM)

    @property
    def _has_started(self) -> bool | None:
        """Whether a master has begun the start phase, or None if only the markers of those in ``late`` could tell."""
        if has_phase_started(self.records, PhaseName.START):
            return True
        return None if self.late else False

    async def _run(self) -> RunResult:
        self.stop.is_plan_running = True
        self._recorder.attempt_started()
        self.reporter.begin(tuple(phase.name for phase in self.plan.phases))
        self.reporter.note("waiting until no older step is running on the masters")
        stopped = [host.name for host in self.plan.inventory.hosts_to_stop if host.name not in self.late]
        for error in (await self._fence.settle(stopped)).values():
            raise error
        records = {host: self._fence.records[host] for host in stopped}
        if missing := missing_markers(self.plan, records, self.late):
            raise HaltedError(one_per_line("cannot start", group_reasons(missing)))
        if self.carried_source:  # first, so that whoever finds the plan can resume it
            await self._upload(self.carried_source, CARRIED_FILE)
        await self._upload(self.plan_source, "plan.json")
        for host, markers in records.items():
            if any(step_phase(marker.step) is PhaseName.START for marker in markers):
                self._prober.started_earlier.add(host)
        # An undo starts from the state that another run left, so it must check its preconditions like a resumed run.
        self._runner.must_recheck = bool(any(records.values()) or self.plan.undoes)
        self.may_have_restarted_workers = may_have_restarted_workers(self.plan, records)
        for host in stopped:
            self.remotes[host].warm_up()
        await self._late_masters.write_markers()
        reached = without_pause_start(records)
        for phase in missed_phases(self.plan, reached):
            if without_late(phase, self._late_masters.hosts).steps:
                await self._run_without_late(phase)
        self._recorder.discard_etcd_stop_time()
        recheck = None if has_changed_anything(self.plan, all_records(records)) else self.recheck
        for phase in self.plan.phases[next_phase(self.plan, reached) :]:
            self._raise_if_stop_requested()
            if recheck and phase is first_change(self.plan):
                await recheck.finish()
            if self.before_outage and phase.name is PhaseName.STOP:
                self.before_outage()
            if phase.name is PhaseName.WORKERS:
                await self._run_workers_phase(phase)
                continue
            await self._pod_steps.before(phase)
            await self._parked.before(phase, self._late_masters.hosts)
            self._relists.before(phase)
            await self._run_without_late(phase)
            if recheck and phase.name is PhaseName.CLAIM:
                await recheck.begin()
            if self.after_api_stop and phase.name is PhaseName.STOP:
                await self.after_api_stop()
            if self.after_etcd_start and phase.name is PhaseName.START:
                await self.after_etcd_start(self._late_masters.hosts)
            if self.after_outage and phase.name is PhaseName.API:
                self.after_outage()
        self._late_masters.require_none_late()
        return self.result

    async def _run_workers_phase(self, phase: Phase) -> None:
        """Verify the API, and then restart the workers. Held kubelets and parked pods are released meanwhile."""
        await self._parked.before(phase, self._late_masters.hosts)
        verifying = asyncio.ensure_future(self._verify_api())
        examining = asyncio.ensure_future(self._examine_workers(phase))
        try:
            await self._pod_steps.before(phase)
            unverified = await verifying
            self._raise_if_stop_requested()
            if unverified and phase.steps:
                self.result.are_restarts_withheld = True
                self.result.next_step = unverified.next_step
                raise unverified
            await self._relists.finish()
            plan = await examining
        finally:
            verifying.cancel()
            examining.cancel()
        if plan:
            self._runner = self._runner.for_plan(plan)
            phase = plan.phase(phase.name) or phase
        await self._run_without_late(phase)

    async def _verify_api(self) -> OrchestratorError | None:
        return await self.verify_api(self.result.verified_hash, self._late_masters.hosts) if self.verify_api else None

    async def _examine_workers(self, phase: Phase) -> Plan | None:
        """Plan the restarts of a resumed run again.

        It has not queried the workers, so that the masters need not wait.
        """
        if not (self._is_resumed and phase.steps):
            return None
        return await self.workers.examine([host.name for host in self.plan.inventory.workers])

    async def _upload(self, source: PushSource, name: str) -> None:
        """Push a file to the masters before any master is locked, so that another laptop can continue the run."""
        masters = [host for host in self.plan.inventory.masters if host.name not in self.late]
        sha256 = await source.sha256(source.size_bytes)
        paths = [f"{host.paths.state}/{self.plan.run}/{name}" for host in masters]
        pushes = [
            self.remotes[host.name].push(source, path, sha256, self.attempt)
            for host, path in zip(masters, paths, strict=True)
        ]
        for host, outcome in zip(masters, await asyncio.gather(*pushes), strict=True):
            if outcome.result is not ActionResult.DONE:
                text = f"claim: {host.name}: cannot write the plan: {outcome.detail}"
                raise HaltedError(text, suggest_resume(self.plan.run))

    # --- phases ---------------------------------------------------------------------------------------

    async def _run_without_late(self, phase: Phase) -> None:
        if self._runner.must_recheck:
            await self._late_masters.skip_unreachable_after_pause(phase)
        await self._run_phase(without_late(phase, self._late_masters.hosts))
        # Record the late masters before the next phase starts. A marker of that phase is taken to mean that every
        # master has finished this phase, unless the master is recorded as late.
        await self._late_masters.write_markers()

    async def _run_phase(self, phase: Phase) -> None:
        self._raise_if_stop_requested()
        self._log("phase", phase=phase.name)
        self.reporter.phase(phase.name, phase.title, tuple(dict.fromkeys(step.host for step in phase.steps)))
        if phase.note and phase.all_steps:  # the plan has said why a phase does nothing
            self.reporter.note(phase.note)
        if phase.requires and self._runner.must_recheck:
            verdict = await self._prober.run_once(phase.requires)
            if verdict.answer is not ProbeAnswer.YES:
                reasons = [f"{host}: {reason}" for host, reason in verdict.reasons.items()]
                text = one_per_line(f"phase {phase.name}: the result of earlier phases has changed", reasons)
                error = HaltedError(text, suggest_resume(self.plan.run))
                if verdict.unreachable:
                    raise error
                raise with_fallback(error, self.plan, phase.name, has_started=self._has_started)
        started_at_s = self.clock.steady_time()
        if phase.order is Order.ROLLING:
            await self._run_rolling(phase)
        else:
            await self._run_steps(phase)
        self._pod_steps.after_steps(phase)
        self._recorder.record_operator_wait(phase, started_at_s)
        if waits_for_operator(phase):
            self._runner.must_recheck = True
        self._raise_if_stop_requested()
        if phase.barrier:
            await self._wait_at_barrier(phase, phase.barrier)
        self._recorder.phase_ended(phase)
        if phase.name is PhaseName.API:
            await self._await_leaders()

    async def _await_leaders(self) -> None:
        # With a late master, the attempt ends without a result that could show the time.
        if self.wait_for_leaders is None or self._late_masters.hosts:
            return
        if await self.wait_for_leaders(self.result.verified_hash):
            self._recorder.controllers_lead()

    async def _run_steps(self, phase: Phase) -> None:
        """Run a phase's steps on their hosts, and raise an error if any of them fails."""
        results: list[StepResult] = []
        for steps, stagger_s in phase_rounds(phase):
            chains = [steps] if phase.order is Order.SEQUENCE else group_by_host(steps)
            results_by_chain = await gather_staggered(
                chains, lambda chain: self._run_chain(chain, phase), self.clock, stagger_s
            )
            results += [*chain for chain in results_by_chain]
            if not all(result.ok for result in results):
                break
        self._raise_if_stop_requested()
        failed = [result for result in results if not result.ok]
        if failed:
            await self._release_run_locks(phase, [result.step.host for result in results if result.ok])
            any_succeeded = any(result.ok for result in results)
            late_candidates = [
                result.step.host for result in failed if any_succeeded and result.outcome and can_wait(result.step)
            ]
            if phase.name is PhaseName.VOLUMES and (halt := hook_error(self.plan, failed, str(self.journal.directory))):
                raise halt
            error = self._with_late_advice(
                step_failure_error(phase.name, failed, self.plan.run), phase, late_candidates
            )
            exited = [result.step.host for result in failed if result.has_exited]
            error.tasks = [*error.tasks, *restart_tasks(self.plan, phase, exited)]
            if steps_are_stuck(self.plan, phase, failed):
                late = self._late_masters.hosts
                raise with_way_past_steps(error, self.plan, phase, failed, late, has_started=self._has_started)
            raise error

    async def _run_chain(self, steps: Sequence[Step], phase: Phase) -> Sequence[StepResult]:
        return await self._late_masters.run_or_skip(phase, steps, lambda: self._runner.run_in_order(steps, phase))

    def _with_late_advice(self, error: OrchestratorError, phase: Phase, hosts: Sequence[str]) -> OrchestratorError:
        """Return the error with advice on how to continue without these hosts, if the phase needs only a quorum."""
        if not hosts or not phase.by_quorum:
            return error
        return with_late_advice(error, self.plan, {*hosts, *self._late_masters.hosts}, is_resumed=self._is_resumed)

    @property
    def _is_resumed(self) -> bool:
        return any(self._fence.records.get(host) for host in self.plan.masters)

    async def _run_rolling(self, phase: Phase) -> None:
        """Run the steps in batches. Even a tolerated failure raises an error, so that the run can be resumed."""
        if not phase.steps:
            return
        restart = RollingRestart(
            plan=self.plan,
            phase=phase,
            remotes=self.remotes,
            workers=self.workers,
            deadline=self.deadline,
            fence=self._fence,
            runner=self._runner,
            clock=self.clock,
            reporter=self.reporter,
            raise_if_stop_requested=self._raise_if_stop_requested,
            is_continued=self.may_have_restarted_workers,
            overrides=self.overrides,
        )
        await restart.run()
        failed = restart.failed
        self._recorder.workers_ended(restart.restarted, failed)
        self.result.unready_pods = restart.unready_pods
        if not failed:
            return
        if len(restart.no_access) == len(failed):
            is_local = await restart.do_others_reach_api()
            error = no_access_error(
                restart.no_access, self.plan, do_others_reach_api=is_local, is_resumed=self._is_resumed
            )
        else:
            error = worker_failure_error(failed, self.plan, is_resumed=self._is_resumed)
        self.result.next_step = error.next_step
        raise error

    async def _release_run_locks(self, failed_phase: Phase, hosts: Sequence[str]) -> None:
        """If the claim phase failed on some masters, release ``hosts``, the masters that this attempt did lock."""
        for step in give_back_steps(self.plan, failed_phase, hosts):
            await self.remotes[step.host].run_action(GIVE_BACK, self.attempt, self._actions.command(step))

    async def _wait_at_barrier(self, phase: Phase, barrier: Probe) -> None:
        """Poll the barrier's probe until it succeeds, and raise an error if it does not."""
        success_times_s: list[float] = []
        began_s = self.clock.monotonic()

        def on_poll(interim: ProbeVerdict) -> None:
            if self.clock.monotonic() - began_s >= EXIT_GRACE_S:
                self._advise_restart(phase, interim)
            if interim.answer is ProbeAnswer.YES:
                success_times_s.append(self.clock.monotonic())
            self._sweeps.start(barrier, interim)
            self.reporter.waiting(phase.name, interim.reasons)

        since = self._barrier_passed_at_s.get(barrier.since) if barrier.since else None
        verdict = None
        while verdict is None:
            probe = probe_without_hosts(barrier, self._late_masters.hosts)
            hosts = {query.host for query in probe.looks}
            verdict = await self._late_masters.wait_or_skip_late_masters(
                phase, hosts, self._prober.poll(probe, on_poll, since)
            )
        self._log("barrier", phase=phase.name, answer=verdict.answer, reasons=verdict.reasons)
        now = self._barrier_passed_at_s[phase.name] = self.clock.monotonic()
        self.result.dwell_s += now - min(success_times_s, default=now)
        self._raise_if_stop_requested()
        if verdict.answer is not ProbeAnswer.YES:
            error = self._with_late_advice(
                barrier_error(phase.name, verdict, self.plan.run), phase, verdict.unreachable
            )
            error.tasks = [*error.tasks, *restart_tasks(self.plan, phase, hosts_that_do_not_start(phase, verdict))]
            is_stuck = barrier_is_stuck(self.plan, phase, verdict, self._fence.records)
            raise with_fallback(error, self.plan, phase.name, has_started=self._has_started) if is_stuck else error
        await self._finish_sweeps(phase)
        self._recorder.barrier_passed(phase, verdict)

    async def _finish_sweeps(self, phase: Phase) -> None:
        lost = None
        while lost is None:
            late = self._late_masters.hosts
            lost = await self._late_masters.wait_or_skip_late_masters(
                phase, self._sweeps.hosts() - late, self._sweeps.finish(late)
            )
        self._sweeps.cancel()
        if lost:
            error = step_failure_error(phase.name, lost, self.plan.run)
            raise self._with_late_advice(error, phase, [result.step.host for result in lost])

    def _advise_member_restart(self, verdict: ProbeVerdict) -> None:
        if phase := self.plan.phase(PhaseName.START):
            self._advise_restart(phase, verdict)

    def _advise_restart(self, phase: Phase, verdict: ProbeVerdict) -> None:
        """Say once for each host what ends the wait, if the operator has corrected a manifest before `resume`."""
        if not self._is_resumed:
            return
        hosts = set(hosts_that_do_not_start(phase, verdict)) - self._advised_hosts
        self._advised_hosts |= hosts
        for task in restart_tasks(self.plan, phase, hosts):
            if task.step:
                self.reporter.note(task.text)
                self.reporter.note(ShellLine(self.render(task.step)))

    def _log(self, kind: str, **fields: object) -> None:
        """Write an event to the journal. If that fails, request a stop so that no new step starts."""
        try:
            self.journal.write(kind, **fields)
        except OSError as error:
            self.stop.disk_error = f"cannot write the journal on this laptop: {error.strerror}"

    def _raise_if_stop_requested(self) -> None:
        if self.stop.signal_number:
            raise InterruptedRunError(
                "interrupted", suggest_resume(self.plan.run), signal_number=self.stop.signal_number
            )
        if self.stop.disk_error:
            raise HaltedError(f"{self.stop.disk_error}: free some space", suggest_resume(self.plan.run))


async def gather_staggered[Item, Result](
    items: Iterable[Item], run: Callable[[Item], Awaitable[Result]], clock: Clock, stagger_s: float = 0.0
) -> list[Result]:
    """Call ``run`` for all items concurrently, and return the results in the order of the items.

    With ``stagger_s``, each call starts when the previous one has finished or that many seconds have passed, whichever
    comes first. If the previous call fails during that wait, no more calls start. The first exception is propagated.
    """
    running: list[asyncio.Future[Result]] = []
    for item in items:
        running.append(asyncio.ensure_future(run(item)))
        if stagger_s:
            pause = asyncio.ensure_future(clock.sleep(stagger_s))
            awaited: set[asyncio.Future[Any]] = {running[-1], pause}
            await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
            pause.cancel()
            if running[-1].done() and running[-1].exception():
                break
    return await asyncio.gather(*running)
