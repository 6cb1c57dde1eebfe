"""How steps and runs end, as values: a host's failure is not an exception."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Answer, ProbeVerdict
from orchestrator.core.model.plan import Step
from orchestrator.core.model.proof import Proof
from orchestrator.errors import NextStep


@dataclass(frozen=True, slots=True)
class StepEnd:
    """How a step ended. ``outcome`` is its act's, None if the act did not run. ``silent`` are the hosts that did not
    answer: a look of this step may ask others than its own. ``slow`` are those of them that are reachable.
    ``is_repeat``: an earlier attempt has already run the act."""

    step: Step
    ok: bool
    answer: Answer = Answer.YES
    reason: str = ""
    outcome: ActionOutcome | None = None
    silent: tuple[str, ...] = ()
    slow: tuple[str, ...] = ()
    is_repeat: bool = False

    @classmethod
    def refused(cls, step: Step, verdict: ProbeVerdict, outcome: ActionOutcome | None = None) -> StepEnd:
        """The end of a step that a look has refused."""
        reasons = (why if host == step.host else f"{host}: {why}" for host, why in verdict.reasons.items())
        return cls(
            step, False, verdict.answer, "; ".join(dict.fromkeys(reasons)), outcome, verdict.unreachable, verdict.slow
        )

    @classmethod
    def failed(cls, step: Step, outcome: ActionOutcome) -> StepEnd:
        """The end of a step whose act failed or did not finish."""
        answer, silent = (Answer.UNKNOWN, (step.host,)) if outcome.result is ActionResult.LOST else (Answer.NO, ())
        code = f" (exit {outcome.exit_code})" if outcome.exit_code is not None else ""
        return cls(step, False, answer, f"{outcome.result}{code}: {outcome.last_line}", outcome, silent)

    @property
    def act_failed(self) -> bool:
        """Whether the act itself has failed on a host that answers."""
        return self.outcome is not None and self.outcome.result not in (ActionResult.DONE, ActionResult.LOST)

    @property
    def is_unproven(self) -> bool:
        """Whether the look after the act said no, or any look said that waiting will not help."""
        acted = self.outcome is not None and self.outcome.result is ActionResult.DONE
        return not self.ok and self.answer is not Answer.UNKNOWN and (acted or self.answer is Answer.WRONG)

    def __str__(self) -> str:
        return f"{self.step.id}: {self.reason}"


@dataclass(slots=True)
class Result:
    """The result of a finished run. Moments are seconds of the coordinator's clock. ``old_pods`` are pods by host that
    are older than the restored cluster and watch it with old revisions. ``next_step`` goes on after failed workers.
    ``down`` is what is still down, by host."""

    proof: Proof | None = None
    failed_workers: tuple[str, ...] = ()
    old_pods: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    next_step: NextStep | None = None
    down: Mapping[str, Sequence[str]] = field(default_factory=dict)
    stopped_at_s: float | None = None
    up_at_s: float | None = None
    etcd_down_at_s: float | None = None
    etcd_up_at_s: float | None = None
    paused_s: float = 0.0
    dwell_s: float = 0.0

    @property
    def outage_s(self) -> float | None:
        """Seconds from the first stopped service until every API server is ready and the controllers run, or if none
        is asked, every member is proven; without pauses. None if nothing stopped."""
        if self.stopped_at_s is None or self.up_at_s is None:
            return None
        return self.up_at_s - self.stopped_at_s - self.paused_s

    @property
    def etcd_outage_s(self) -> float | None:
        """The part of it from the beginning of phase down until every member is proven, without pauses. None unless one
        attempt has seen both."""
        if self.etcd_down_at_s is None or self.etcd_up_at_s is None:
            return None
        return self.etcd_up_at_s - self.etcd_down_at_s - self.paused_s
