"""Record the timing of the outage, and the members' HashKVs that verify the restore, while a plan is executed."""

from collections.abc import Collection, Sequence

from orchestrator.core.model.outcome import ProbeVerdict
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.phases import waits_for_operator
from orchestrator.core.runs.result import RunResult, StepResult
from orchestrator.ports import Clock


class ResultRecorder:
    """Writes an attempt's timings and verified hashes to its result.

    The coordinator calls the methods as the plan runs.
    """

    def __init__(self, result: RunResult, clock: Clock) -> None:
        self._result = result
        self._clock = clock
        self._was_up = False
        self._earlier_sleep_s = 0.0

    def attempt_started(self) -> None:
        """Remember whether an earlier attempt has ended the outage.

        If so, this attempt restores only late masters while the others serve, and must not move the outage's end.
        """
        self._was_up = self._result.up_at_s is not None
        self._earlier_sleep_s = self._total_sleep_s()

    def discard_etcd_stop_time(self) -> None:
        """Clear etcd's stop time, so that no downtime is reported instead of one that is too short.

        Call this after the late masters have caught up. The stored time is then theirs, and the others stopped earlier.
        """
        self._result.etcd_down_at_s = None

    def record_operator_wait(self, phase: Phase, started_at_s: float) -> None:
        """Add the duration of the phase's steps to the paused time, if the phase waits for the operator.

        Paused time is excluded from the outage. The coordinator calls this after the steps, before the phase's barrier.
        """
        if waits_for_operator(phase):
            self._result.paused_s += self._clock.steady_time() - started_at_s

    def barrier_passed(self, phase: Phase, verdict: ProbeVerdict) -> None:
        """Record when etcd went down or became healthy. The barrier is the check at the end of a phase.

        etcd counts as down after the barrier of STOP, and as up after that of START, which also supplies the hashes.
        """
        if phase.name is PhaseName.STOP:
            self._result.etcd_down_at_s = self._clock.steady_time()
        if phase.name is PhaseName.START:
            self._result.verified_hash = verdict.verified_hash
            self._result.etcd_up_at_s = self._clock.steady_time()

    def phase_ended(self, phase: Phase) -> None:
        """Record the end of the outage, if this phase can end it and no earlier attempt has.

        The start phase sets the time once etcd is verified. The API phase overwrites it once the API servers are ready.
        """
        if self._result.stopped_at_s is None:
            self._earlier_sleep_s = self._total_sleep_s()
        if phase.name in (PhaseName.START, PhaseName.API) and not self._was_up:
            self._result.up_at_s = self._end_outage()

    def workers_ended(self, restarted: Collection[str], failed: Sequence[StepResult]) -> None:
        """Record the failed workers. A restart lifts a hold, so a worker that is Ready again counts as released."""
        result = self._result
        result.failed_workers = tuple(failure.step.host for failure in failed)
        result.restarted_hosts = frozenset(restarted)
        result.unreleased_hosts = tuple(host for host in result.unreleased_hosts if host not in restarted)

    def controllers_lead(self) -> None:
        """Record the end of the full outage, unless the controllers may have led since an earlier attempt."""
        if not self._was_up:
            self._result.leading_at_s = self._end_outage()

    def _end_outage(self) -> float:
        """Record how long the laptop has slept during the outage, and return the current time."""
        self._result.slept_s = self._total_sleep_s() - self._earlier_sleep_s
        return self._clock.steady_time()

    def _total_sleep_s(self) -> float:
        """Return the laptop's time asleep since an arbitrary starting point."""
        return self._clock.steady_time() - self._clock.monotonic()
