"""The results of a step and of a run.

A failure on a host is a value, not an exception.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import override

from orchestrator.core.model.hooks import Hook, LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, ProbeAnswer, ProbeVerdict
from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.model.plan import Step
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.runs.markers import TIMED_OUT
from orchestrator.core.text import format_duration
from orchestrator.errors import NextStep


@dataclass(frozen=True, slots=True)
class StepResult:
    """The result of a step.

    Attributes:
        answer: YES for a success. For a failure: NO, WRONG if waiting will not help, or UNKNOWN if a host did not
            respond.
        outcome: The outcome of the step's action, or None if the action did not run.
        unreachable: The hosts that did not respond. A step's probes may also query hosts other than the step's own.
        slow: The hosts in ``unreachable`` that accepted a connection but did not respond in time.
        is_repeat: Whether the action had already run before the run was resumed.
        has_exited: Whether the member that the step started has exited with a persistent error.
    """

    step: Step
    ok: bool
    answer: ProbeAnswer = ProbeAnswer.YES
    reason: str = ""
    outcome: ActionOutcome | None = None
    unreachable: tuple[str, ...] = ()
    slow: tuple[str, ...] = ()
    is_repeat: bool = False
    has_exited: bool = False

    @classmethod
    def from_failed_probe(cls, step: Step, verdict: ProbeVerdict, outcome: ActionOutcome | None = None) -> StepResult:
        reasons = (reason if host == step.host else f"{host}: {reason}" for host, reason in verdict.reasons.items())
        return cls(
            step,
            False,
            verdict.answer,
            "; ".join(dict.fromkeys(reasons)),
            outcome,
            verdict.unreachable,
            verdict.slow,
            has_exited=bool(verdict.exits),
        )

    @classmethod
    def from_failed_action(cls, step: Step, outcome: ActionOutcome) -> StepResult:
        code = f" (exit {outcome.exit_code})" if outcome.exit_code is not None else ""
        reason = f"{outcome.result}{code}: {outcome.last_line}"
        # A master cannot tell its timeout from a hook that chooses the same status, but the laptop can.
        is_own_status = isinstance(step.act, LocalHook) and outcome.result is ActionResult.FAILED
        if outcome.exit_code == TIMED_OUT and not is_own_status:
            reason = _describe_timeout(step, outcome)
        if outcome.result is ActionResult.LOST:
            return cls(step, False, ProbeAnswer.UNKNOWN, reason, outcome, unreachable=(step.host,))
        return cls(step, False, ProbeAnswer.NO, reason, outcome)

    @property
    def action_failed(self) -> bool:
        """Whether the action itself failed, on a host that is reachable."""
        return self.outcome is not None and self.outcome.result not in (ActionResult.DONE, ActionResult.LOST)

    @property
    def is_unverified(self) -> bool:
        """Whether the action succeeded but its probe did not pass, or a probe found that waiting will not help."""
        if self.ok or self.answer is ProbeAnswer.UNKNOWN:
            return False
        action_done = self.outcome is not None and self.outcome.result is ActionResult.DONE
        return action_done or self.answer is ProbeAnswer.WRONG

    @override
    def __str__(self) -> str:
        return f"{self.step.host}: {self.step.title}: {self.reason}"


def _describe_timeout(step: Step, outcome: ActionOutcome) -> str:
    if isinstance(step.act, Hook | LocalHook):  # its output is shown separately
        return f"it timed out after {format_duration(step.act.timeout_s)} (`timeout_s`), and was killed"
    return f"it timed out: {outcome.last_line}" if outcome.log.strip() else "it timed out"


@dataclass(frozen=True, slots=True)
class StillParked:
    """A pod that nobody has released, and why."""

    pod: ParkedPod
    reason: str


@dataclass(slots=True)
class RunResult:
    """The result of a finished run.

    Points in time (`_at_s`) are Unix times, because the monotonic clock stops while the laptop sleeps.

    Attributes:
        proof: The hashes that show that the etcd members have the expected data, if the run verified them.
        restarted_hosts: The hosts that the rolling restart has seen Ready.
        unready_pods: After `restart-workers`, why a worker's pods are not confirmed to be ready, by host.
        old_pods: The pods that predate the restored cluster and still watch it with old revisions, by host.
        unstopped_hosts: The hosts on which the newer pods could not be stopped before the API servers started.
        unreleased_hosts: The hosts on which kubelet could not be started, in case it was held.
        are_restarts_withheld: Whether no worker was restarted, because the API servers failed their check.
        has_late_master: Whether the attempt has continued without a master, which the verification therefore does not
            cover.
        next_step: The command to suggest if workers are not restarted, or pods are still parked.
        down: The components that are still down, by host.
        stopped_at_s: When the run began to stop the first service.
        up_at_s: When the outage ended (see ``outage_s``).
        leading_at_s: When the controller-manager and the scheduler were first seen to lead.
        etcd_down_at_s: When the run began to stop etcd.
        etcd_up_at_s: When every member was running again and verified.
        paused_s: The time spent restoring persistent volumes. This pause does not count as outage.
        slept_s: The time that the laptop slept during the outage, which may have ended before it woke.
        dwell_s: The time spent watching the stopped services to make sure that they stay down.
        earlier_s: The time from the start of the first attempt to the start of this one.
    """

    verified_hash: VerifiedHash | None = None
    failed_workers: tuple[str, ...] = ()
    restarted_hosts: frozenset[str] = frozenset()
    unready_pods: Mapping[str, str] = field(default_factory=dict)
    old_pods: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    unstopped_hosts: tuple[str, ...] = ()
    unreleased_hosts: tuple[str, ...] = ()
    parked_pods: tuple[StillParked, ...] = ()
    are_restarts_withheld: bool = False
    has_late_master: bool = False
    next_step: NextStep | None = None
    down: Mapping[str, Sequence[str]] = field(default_factory=dict)
    stopped_at_s: float | None = None
    up_at_s: float | None = None
    leading_at_s: float | None = None
    etcd_down_at_s: float | None = None
    etcd_up_at_s: float | None = None
    paused_s: float = 0.0
    slept_s: float = 0.0
    dwell_s: float = 0.0
    earlier_s: float = 0.0

    @property
    def has_only_leftovers(self) -> bool:
        """Whether a failed attempt has a result: etcd is verified, but workers or parked pods are left.

        With a late master, scripts expect a result if a worker has failed, and otherwise only an error.
        """
        if self.failed_workers and self.verified_hash:
            return True
        if self.has_late_master:
            return False
        return self.are_restarts_withheld or bool(self.parked_pods and self.next_step)

    @property
    def outage_s(self) -> float | None:
        """The seconds of outage, excluding pauses, or None if nothing was stopped.

        The outage starts with the first stopped service. It ends when every API server is ready and the controllers are
        running. If no API server is checked, it ends when every member is verified to be restored.
        """
        if self.stopped_at_s is None or self.up_at_s is None:
            return None
        return max(0.0, self.up_at_s - self.stopped_at_s - self.paused_s)

    @property
    def full_outage_s(self) -> float | None:
        """Like ``outage_s``, but until both controllers lead. It is None if this attempt did not see that happen."""
        if self.stopped_at_s is None or self.leading_at_s is None:
            return None
        return max(0.0, self.leading_at_s - self.stopped_at_s - self.paused_s)

    @property
    def etcd_outage_s(self) -> float | None:
        """The seconds from the start of etcd's shutdown until every member is verified, excluding pauses.

        This is None unless a single attempt covered the whole period.
        """
        if self.etcd_down_at_s is None or self.etcd_up_at_s is None:
            return None
        return max(0.0, self.etcd_up_at_s - self.etcd_down_at_s - self.paused_s)
