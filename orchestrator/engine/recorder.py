"""Record the timing of the outage, and the proof that etcd was restored, while the coordinator runs the phases."""

from __future__ import annotations

from orchestrator.core.model.outcome import ProbeVerdict
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.phases import waits_for_operator
from orchestrator.core.runs.result import RunResult
from orchestrator.ports import Clock


class ResultRecorder:
    """An observer of one attempt's phases, which writes to the attempt's result."""

    def __init__(self, result: RunResult, clock: Clock) -> None:
        self._result, self._clock = result, clock
        self._was_up = False

    def attempt_started(self) -> None:
        """Remember whether an earlier attempt has ended the outage; a late master does not prolong that outage."""
        self._was_up = self._result.up_at_s is not None

    def caught_up(self) -> None:
        """Discard etcd's stop time after late masters have caught up on the phases that they missed.

        That time belongs only to the late masters. On the others, etcd stopped in an earlier attempt.
        """
        self._result.etcd_down_at_s = None

    def steps_ended(self, phase: Phase, started_at_s: float) -> None:
        """Exclude the time spent waiting for the operator from the outage."""
        if waits_for_operator(phase):
            self._result.paused_s += self._clock.monotonic() - started_at_s

    def barrier_passed(self, phase: Phase, verdict: ProbeVerdict, at_s: float) -> None:
        """Record when etcd went down (stop phase), or when it came back together with the proof (start phase)."""
        if phase.name is PhaseName.STOP:
            self._result.etcd_down_at_s = at_s
        if phase.name is PhaseName.START:
            self._result.proof, self._result.etcd_up_at_s = verdict.proof, at_s

    def phase_ended(self, phase: Phase) -> None:
        """Record the end of the outage: first when etcd is proven, and again when the API servers are ready."""
        if phase.name in (PhaseName.START, PhaseName.API) and not self._was_up:
            self._result.up_at_s = self._clock.monotonic()
