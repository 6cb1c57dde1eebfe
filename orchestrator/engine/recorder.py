"""Record the timing of the outage, and the hashes that prove the restore, while a plan is executed.

An attempt is one process that executes the plan. A late master is one that an earlier attempt skipped, and that a later
attempt restores while the other masters already serve.
"""

from __future__ import annotations

from orchestrator.core.model.outcome import ProbeVerdict
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.phases import waits_for_operator
from orchestrator.core.runs.result import RunResult
from orchestrator.ports import Clock


class ResultRecorder:
    """Writes an attempt's timings and proof to its result. The coordinator calls each method at the matching event."""

    def __init__(self, result: RunResult, clock: Clock) -> None:
        self._result, self._clock = result, clock
        self._was_up = False

    def attempt_started(self) -> None:
        """Remember whether an earlier attempt has ended the outage. Restoring a late master does not prolong it."""
        self._was_up = self._result.up_at_s is not None

    def caught_up(self) -> None:
        """Discard etcd's stop time after late masters have caught up on the phases that they missed.

        That time applies only to the late masters. On the other masters, etcd stopped in an earlier attempt.
        """
        self._result.etcd_down_at_s = None

    def steps_ended(self, phase: Phase, started_at_s: float) -> None:
        """Exclude the time spent waiting for the operator from the outage."""
        if waits_for_operator(phase):
            self._result.paused_s += self._clock.monotonic() - started_at_s

    def barrier_passed(self, phase: Phase, verdict: ProbeVerdict, at_s: float) -> None:
        """Record when etcd went down or came back. The barrier is the check at the end of a phase.

        The stop phase gives the first time. The start phase gives the second time, and also the proof.
        """
        if phase.name is PhaseName.STOP:
            self._result.etcd_down_at_s = at_s
        if phase.name is PhaseName.START:
            self._result.proof, self._result.etcd_up_at_s = verdict.proof, at_s

    def phase_ended(self, phase: Phase) -> None:
        """Record the end of the outage when etcd is verified, and move it later when the API servers are ready."""
        if phase.name in (PhaseName.START, PhaseName.API) and not self._was_up:
            self._result.up_at_s = self._clock.monotonic()
