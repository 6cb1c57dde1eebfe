"""Decisions during a run: which steps are done, which steps run together, and which error results from a failure.

Progress is never stored. It is always derived from the markers.
"""

from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import pairwise

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.hooks import BEGUN_SUFFIX, Hook, LocalHook
from orchestrator.core.model.outcome import (
    ActionRecord,
    ActionState,
    ProbeAnswer,
    ProbeVerdict,
)
from orchestrator.core.model.plan import Order, Phase, Plan, Push, Query, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.runs.markers import RecordsByHost, all_records, begun, was_killed
from orchestrator.core.runs.result import StepResult
from orchestrator.core.text import MAX_LISTED, agree, group_reasons, one_per_line, truncate_list, with_advice
from orchestrator.core.timeouts import SLOW_HOST_ADVICE, STAGGER_S
from orchestrator.errors import (
    Change,
    HaltedError,
    LockedError,
    NextStep,
    OrchestratorError,
    Task,
    UnreachableError,
    UnverifiedError,
    suggest_command,
)

LOCKED_BY_ANOTHER = 11
"""The exit status of templates/host/claim/take.sh if another run has already locked the host."""


class PriorResult(StrEnum):
    """The result of a step in earlier attempts, according to its markers."""

    NEVER = "never"  # no attempt has started the step
    DONE = "done"
    FAILED = "failed"
    DIED = "died"  # the step has started, but has recorded no result


def records_for_step(step: Step, records: RecordsByHost) -> Sequence[ActionRecord]:
    """Return the markers that concern a step. These are on the step's host, or on all hosts for a ``LocalHook``."""
    if isinstance(step.act, LocalHook):
        return all_records(records)
    return records.get(step.host, ())


def evaluate_past(step: Step, records: Sequence[ActionRecord]) -> PriorResult:
    """Return the step's result in earlier attempts. The newest attempt that started the step decides."""
    if isinstance(step.act, Hook | LocalHook):
        return _evaluate_hook(step, records)
    tries = begun(record for record in records if record.step == step.name)
    if not tries:
        return PriorResult.NEVER
    last = max(reversed(tries), key=lambda record: record.attempt)
    if last.state is not ActionState.ENDED:
        return PriorResult.DIED
    return PriorResult.DONE if last.exit_code == 0 else PriorResult.FAILED


def _evaluate_hook(step: Step, records: Sequence[ActionRecord]) -> PriorResult:
    """Return a hook's result in earlier attempts.

    A hook counts as failed only if it reported a failure itself. An interrupted hook has an unknown result, and counts
    as having died.
    """
    tries = begun(record for record in records if record.step in (step.name, step.name + BEGUN_SUFFIX))
    if not tries:
        return PriorResult.NEVER
    newest = max(record.attempt for record in tries)
    for record in tries:
        is_result = record.step == step.name and record.state is ActionState.ENDED
        if is_result and record.attempt == newest:
            if record.exit_code is None or was_killed(record.exit_code):
                return PriorResult.DIED
            return PriorResult.DONE if record.exit_code == 0 else PriorResult.FAILED
    return PriorResult.DIED


def rerun_refusal(step: Step, past: PriorResult) -> str:
    """Return the reason why the step must not run again, or an empty string if it may."""
    if past in (PriorResult.NEVER, PriorResult.DONE) or step.rerunnable or isinstance(step.act, Push):
        return ""
    if isinstance(step.act, Hook | LocalHook):
        reason = "it started in an earlier attempt and its result is unknown: check what it has done"
        return reason if past is PriorResult.DIED else ""
    return f"it {past} in an earlier attempt, and running it again is not safe: check the host, then roll back"


def is_confirmed(step: Step, past: PriorResult, answers: frozenset[str]) -> bool:
    """Return whether the operator has confirmed that the work of a failed or interrupted hook is done.

    ``answers`` are the confirmation options on the command line. A hook that never started cannot be skipped.
    """
    return (
        isinstance(step.act, Hook | LocalHook)
        and past in (PriorResult.FAILED, PriorResult.DIED)
        and step.act.answer_flag in answers
    )


def group_by_host(steps: Sequence[Step]) -> list[list[Step]]:
    hosts: dict[str, list[Step]] = {}
    for step in steps:
        hosts.setdefault(step.host, []).append(step)
    return list(hosts.values())


def phase_rounds(phase: Phase) -> Iterator[tuple[Sequence[Step], float]]:
    """Split the phase into consecutive rounds, within which hosts may work in parallel.

    Yield each round's steps, and the maximum number of seconds for which a host waits for the previous host.
    """
    pod_stops = [step for step in phase.steps if step.name == StepName.API_WORKLOADS]
    if phase.name is PhaseName.STOP:  # block restarts on all hosts first, so that a failure to do so causes no outage
        yield [step for step in phase.steps if not starts_outage(step)], 0.0
        yield [step for step in phase.steps if starts_outage(step)], 0.0
    elif pod_stops:  # these end on all masters first, because a kubelet may use the API server of another master
        yield pod_stops, 0.0
        yield [step for step in phase.steps if step not in pod_stops], 0.0
    elif phase.order is Order.STAGGERED:
        yield from _staggered(phase.steps)
    else:
        yield phase.steps, 0.0


def _staggered(steps: Sequence[Step]) -> Iterator[tuple[Sequence[Step], float]]:
    at_once: list[Step] = []
    waiting: dict[str, list[Step]] = {}
    for step in steps:
        if step.in_turn or step.host in waiting:
            waiting.setdefault(step.host, []).append(step)
        else:
            at_once.append(step)
    yield at_once, 0.0
    yield [*host_steps for host_steps in waiting.values()], STAGGER_S


def batchable_step_count(steps: Sequence[Step], records: RecordsByHost, *, time_has_passed: bool) -> int:
    """Return how many of the next steps fit into one SSH call.

    The steps must be plain commands on the same host, with no probe in between. ``time_has_passed`` means that the run
    was resumed or has waited for the operator, so the hosts may have changed since the last barrier. A step's own
    probes must then run before its action, so a step with probes starts a new call.
    """
    count = 1
    for previous, step in pairwise(steps):
        has_probe = step.done_if is not None or step.requires is not None
        if time_has_passed and has_probe:
            break
        was_started = evaluate_past(step, records_for_step(step, records)) is not PriorResult.NEVER
        if was_started or step.repairs or not _can_follow_at_once(previous, step):
            break
        count += 1
    return count


def _can_follow_at_once(previous: Step, step: Step) -> bool:
    awaits_effect = previous.done_if is not None and previous.done_if.wait_s > 0
    if awaits_effect or previous.host != step.host:
        return False
    return is_plain_command(previous) and is_plain_command(step)


def trailing_query(step: Step, phase: Phase) -> Query | None:
    """Return the query to send in the same SSH call as the step, or None unless exactly one query qualifies.

    A query qualifies if it waits for the step's effect. After a host's last step, that host's query in the barrier also
    qualifies.
    """
    queries: Sequence[Query] = ()
    if step.done_if and step.done_if.wait_s:
        queries = step.done_if.looks
    elif phase.barrier and not phase.barrier.dwell_s:
        host_steps = [other for other in phase.steps if other.host == step.host]
        if step == host_steps[-1]:
            queries = [query for query in phase.barrier.looks if query.host == step.host]
    return queries[0] if len(queries) == 1 and is_plain_command(step) else None


def is_plain_command(step: Step) -> bool:
    """Return whether the step's action is an ordinary command or script on its host."""
    return isinstance(step.act, Exec | Script)


def is_optional(step: Step) -> bool:
    """Return whether the host's next steps run even if this step fails."""
    name = step_name(step.name)
    return name is not None and name.is_optional


def stops_pods(step: Step) -> bool:
    name = step_name(step.name)
    return name is not None and name.stops_pods


def starts_outage(step: Step) -> bool:
    name = step_name(step.name)
    return name is not None and name.starts_outage


def step_failure_error(phase: PhaseName, failures: Sequence[StepResult], run: str) -> OrchestratorError:
    """Return the error for failed steps. It lists what each host reported, and its type determines the exit code."""
    text = one_per_line(f"phase {phase}", truncate_list([str(result) for result in failures]))
    has_unreachable = any(result.answer is ProbeAnswer.UNKNOWN for result in failures)
    if phase is PhaseName.CLAIM:
        if LOCKED_BY_ANOTHER in {result.outcome.exit_code for result in failures if result.outcome}:
            return LockedError(text, suggest_command("status"))
        if has_unreachable:
            return UnreachableError(text, suggest_resume(run))
        return OrchestratorError(text, suggest_resume(run))
    has_unverified = any(result.is_unverified for result in failures)
    if phase is PhaseName.START and has_unverified and not has_unreachable:
        return _unverified_error(text, run, has_exited=any(result.has_exited for result in failures))
    unreachable = [*result.unreachable for result in failures]
    slow = [*result.slow for result in failures]
    return _halted_error(phase, text, run, unreachable, slow)


def barrier_error(phase: PhaseName, verdict: ProbeVerdict, run: str) -> OrchestratorError:
    lines = [f"{host}: {reason}" for host, reason in verdict.reasons.items()]
    text = one_per_line(f"phase {phase}", group_reasons(verdict.reasons) if verdict.exits else lines)
    if phase is PhaseName.START and verdict.answer is not ProbeAnswer.UNKNOWN:
        return _unverified_error(text, run, has_exited=bool(verdict.exits))
    return _halted_error(phase, text, run, verdict.unreachable, verdict.slow)


def _halted_error(
    phase: PhaseName, text: str, run: str, unreachable: Sequence[str], slow: Sequence[str]
) -> HaltedError:
    """Return the error for a run that can be resumed, with advice on slow and unreachable hosts."""
    silent = [host for host in dict.fromkeys(unreachable) if host not in slow]
    if slow:
        text = with_advice(text, SLOW_HOST_ADVICE)
    if not silent or phase is PhaseName.RELEASE:
        return HaltedError(text, suggest_resume(run))
    flags = " ".join(f"--without {host}" for host in silent)
    text = with_advice(text, f"`resume` continues when all hosts respond; if one is lost for good, add {flags}")
    error = HaltedError(text, suggest_resume(run))
    error.tasks = _tasks_if_lost(run, silent)
    return error


def _tasks_if_lost(run: str, hosts: Sequence[str], absent: Sequence[str] = ()) -> list[Task]:
    """Return the command that gives up these hosts, as an alternative to `next:`. ``absent`` are given up already."""
    hosts = hosts[:MAX_LISTED]
    if not hosts:
        return []
    condition = f"Only if {', '.join(hosts)} {agree(len(hosts), 'is', 'are all')} lost for good:"
    return [Task(condition, suggest_resume(run, without=[*absent, *hosts]))]


def worker_failure_error(failures: Sequence[StepResult], plan: Plan, *, is_resumed: bool) -> HaltedError:
    """Return the error for hosts that failed in the workers phase.

    If a worker is still unreachable in a resumed run, the suggested command skips that worker. If the worker recovers
    later, the operator can restart it with `restart-workers`.
    """
    text = one_per_line(PhaseName.WORKERS, truncate_list([str(result) for result in failures]))
    workers = {host.name for host in plan.inventory.workers}
    failed = [result for result in failures if result.step.host in workers]
    if any(result.answer is ProbeAnswer.WRONG for result in failed):
        text = with_advice(text, "once you have fixed kubelet's error, `resume` continues with that worker")
    maybe_gone = [result for result in failed if result.answer is not ProbeAnswer.WRONG]
    if maybe_gone:
        flags = " ".join(f"--without {result.step.host}" for result in maybe_gone[:MAX_LISTED])
        text = with_advice(text, f"`resume` retries; to skip a worker that is lost for good, add {flags}")
    skipped = [host.name for host in plan.inventory.skipped]
    if is_resumed:
        skipped += [result.step.host for result in failed if result.answer is ProbeAnswer.UNKNOWN]
    error = HaltedError(text, suggest_resume(plan.run, without=skipped))
    undecided = [result.step.host for result in maybe_gone if result.step.host not in skipped]
    error.tasks = _tasks_if_lost(plan.run, undecided, skipped)
    return error


def suggest_resume(run: str, **options: Change) -> NextStep:
    return suggest_command("resume", run, **options)


def _unverified_error(text: str, run: str, *, has_exited: bool) -> UnverifiedError:
    """Return the error for members that have started but could not be verified to have the expected data."""
    if not has_exited:
        text = with_advice(text, "`resume` checks again; `status` shows the alternatives")
    return UnverifiedError(text, suggest_resume(run))
