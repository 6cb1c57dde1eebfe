"""Which steps are done, in doubt or left: derived from the markers on the hosts, never stored. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import pairwise

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.hooks import BEGUN, Hook, LocalHook
from orchestrator.core.model.outcome import ActionRecord, ActionResult, ActionState, Answer, ProbeVerdict
from orchestrator.core.model.plan import Order, Phase, Plan, Push, Query, Step
from orchestrator.core.model.step_name import PhaseName, step_name
from orchestrator.core.runs.markers import was_cut_off
from orchestrator.core.runs.result import StepEnd
from orchestrator.core.text import MAX_LISTED, one_per_line, truncate_list, with_advice
from orchestrator.core.timeouts import SLOW_REMEDY, STAGGER_S
from orchestrator.errors import (
    HaltedError,
    LockedError,
    NextStep,
    OrchestratorError,
    UnprovenError,
    UnreachableError,
    suggest_command,
)

CLAIMED_BY_ANOTHER = 11
"""The exit status of templates/host/claim/take.sh if another run holds the host."""


class Before(StrEnum):
    """What the markers say about a step before an attempt begins it."""

    NEVER = "never"
    DONE = "done"
    FAILED = "failed"
    DIED = "died"


def records_of(step: Step, records: Mapping[str, Sequence[ActionRecord]]) -> Sequence[ActionRecord]:
    """The markers that concern a step: those on its host; for a hook on the laptop, those on every host."""
    if isinstance(step.act, LocalHook):
        return [record for host in records.values() for record in host]
    return records.get(step.host, ())


def judge_past(step: Step, records: Sequence[ActionRecord]) -> Before:
    """Judge a step by its markers; the newest attempt decides."""
    if isinstance(step.act, Hook | LocalHook):
        return _judge_hook(step, records)
    mine = sorted((record for record in records if record.step == step.name), key=lambda record: record.attempt)
    begun = [record for record in mine if record.state is not ActionState.WAITING]
    if not begun:
        return Before.NEVER
    last = begun[-1]
    if last.state is ActionState.ENDED:
        return Before.DONE if last.exit_code == 0 else Before.FAILED
    return Before.DIED


def _judge_hook(step: Step, records: Sequence[ActionRecord]) -> Before:
    """Judge a hook. It has failed only if it reported so itself. If it was cut off, its result is unknown: it died."""
    begun = [it for it in records if it.step in (step.name, step.name + BEGUN) and it.state is not ActionState.WAITING]
    newest = max((it.attempt for it in begun), default=0)
    ends = [
        it.exit_code for it in begun if it.attempt == newest and it.step == step.name and it.state is ActionState.ENDED
    ]
    if not ends or ends[0] is None:
        return Before.DIED if begun else Before.NEVER
    if was_cut_off(ends[0]):
        return Before.DIED
    return Before.FAILED if ends[0] else Before.DONE


def refusal(step: Step, past: Before) -> str:
    """Why this step may not run (again), or an empty text."""
    if past in (Before.NEVER, Before.DONE) or step.rerunnable or isinstance(step.act, Push):
        return ""
    if isinstance(step.act, Hook | LocalHook):
        doubt = "it began in an earlier attempt and its result is unknown: check what it has done"
        return doubt if past is Before.DIED else ""
    return f"it {past} in an earlier attempt, and running it again is not safe: check the host, then roll back"


def is_confirmed(step: Step, past: Before, answers: frozenset[str]) -> bool:
    """Whether the operator confirms an unfinished hook's work as done. A hook that never began cannot be skipped."""
    return (
        isinstance(step.act, Hook | LocalHook)
        and past in (Before.FAILED, Before.DIED)
        and step.act.answer_flag in answers
    )


def by_host(steps: Sequence[Step]) -> list[list[Step]]:
    """The steps of each host, in their order."""
    hosts: dict[str, list[Step]] = {}
    for step in steps:
        hosts.setdefault(step.host, []).append(step)
    return list(hosts.values())


def rounds(phase: Phase) -> Iterator[tuple[Sequence[Step], float]]:
    """The steps of a phase that may run side by side, and how many seconds after one another hosts begin at most."""
    if phase.name is PhaseName.STOP:  # a host that cannot be held must not cost the others an outage
        yield [step for step in phase.steps if not starts_outage(step)], 0.0
        yield [step for step in phase.steps if starts_outage(step)], 0.0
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
    yield [step for its in waiting.values() for step in its], STAGGER_S


def travel_together(
    steps: Sequence[Step], records: Mapping[str, Sequence[ActionRecord]], *, time_has_passed: bool
) -> int:
    """How many of the next steps one call can hand over: those of one host with nothing to be seen between them."""
    number = 1
    for before, step in pairwise(steps):
        waits = before.done_if is not None and before.done_if.wait_s > 0
        looks = time_has_passed and (step.done_if is not None or step.requires is not None)
        is_new = judge_past(step, records_of(step, records)) is Before.NEVER and not step.repairs
        if waits or looks or not is_new or before.host != step.host or not (is_plain(before) and is_plain(step)):
            break
        number += 1
    return number


def look_after(step: Step, phase: Phase) -> Query | None:
    """The look that travels with a step, because it is the next one at that host: it waits for the step's effect or,
    after the last step of the host, it is the barrier's."""
    looks: Sequence[Query] = ()
    if step.done_if and step.done_if.wait_s:
        looks = step.done_if.looks
    elif phase.barrier and not phase.barrier.dwell_s and step == [it for it in phase.steps if it.host == step.host][-1]:
        looks = [look for look in phase.barrier.looks if look.host == step.host]
    return looks[0] if len(looks) == 1 and is_plain(step) else None


def is_plain(step: Step) -> bool:
    """Whether a command on its host is all that the step does."""
    return isinstance(step.act, Exec | Script)


def is_optional(step: Step) -> bool:
    """Whether the next steps of its host run even if it fails."""
    name = step_name(step.name)
    return name is not None and name.is_optional


def starts_outage(step: Step) -> bool:
    name = step_name(step.name)
    return name is not None and name.starts_outage


def batches(steps: Sequence[Step], size: int) -> Iterator[Sequence[Step]]:
    """The steps in groups of at most ``size``."""
    for start in range(0, len(steps), size):
        yield steps[start : start + size]


def failure_of(phase: PhaseName, failures: Sequence[StepEnd], run: str) -> OrchestratorError:
    """The error for failed steps: what each host reported, and the exit code that fits."""
    text = one_per_line(phase, truncate_list([str(end) for end in failures]))
    lost = any(end.answer is Answer.UNKNOWN for end in failures)
    if phase is PhaseName.CLAIM:
        if CLAIMED_BY_ANOTHER in {end.outcome.exit_code for end in failures if end.outcome}:
            return LockedError(text, suggest_command("status"))
        return UnreachableError(text, resume(run)) if lost else OrchestratorError(text, resume(run))
    if phase is PhaseName.START and not lost and any(end.is_unproven for end in failures):
        return _unproven(text, run)
    silent = [host for end in failures for host in end.silent]
    slow = [host for end in failures for host in end.slow]
    return _after_hooks(text, failures, run) or _halted(phase, text, run, silent, slow)


def _after_hooks(text: str, failures: Sequence[StepEnd], run: str) -> HaltedError | None:
    """The error if a hook failed; None if no hook did. The next command resumes the run and with it the hook. After a
    hook that was cut off there is no next command: the operator must look first."""
    flag, doubt = "", False
    for end in failures:
        if not isinstance(end.step.act, Hook | LocalHook) or end.answer is Answer.UNKNOWN:
            continue
        flag, outcome = end.step.act.answer_flag, end.outcome
        told = outcome is not None and outcome.result is ActionResult.FAILED and not was_cut_off(outcome.exit_code or 0)
        doubt = doubt or not (told or end.step.rerunnable)
    if doubt:
        return HaltedError(with_advice(text, f"check what it did, and resume with {flag} once its work is done"))
    if flag:
        return HaltedError(with_advice(text, f"`resume` runs it again, and with {flag} skips it as done"), resume(run))
    return None


def barrier_error(phase: PhaseName, verdict: ProbeVerdict, run: str) -> OrchestratorError:
    """The error for a barrier that did not open."""
    text = one_per_line(phase, [f"{host}: {reason}" for host, reason in verdict.reasons.items()])
    if phase is PhaseName.START and verdict.answer is not Answer.UNKNOWN:
        return _unproven(text, run)
    return _halted(phase, text, run, verdict.unreachable, verdict.slow)


def _halted(phase: PhaseName, text: str, run: str, silent: Sequence[str], slow: Sequence[str]) -> HaltedError:
    """The error for a run that can be resumed; for unreachable hosts, with the way on without them."""
    flags = " ".join(f"--without {host}" for host in dict.fromkeys(silent) if host not in slow)
    if slow:
        text = with_advice(text, SLOW_REMEDY)
    if flags and phase is not PhaseName.RELEASE:
        text = with_advice(text, f"`resume` continues when all answer; if one is lost for good, add {flags}")
    return HaltedError(text, resume(run))


def failure_of_workers(failures: Sequence[StepEnd], plan: Plan, *, is_resumed: bool) -> HaltedError:
    """The error for hosts that failed in phase workers. A worker that is unreachable in a second attempt, too, is
    skipped by the next command: `restart-workers` can restart it if it ever comes back."""
    text = one_per_line(PhaseName.WORKERS, truncate_list([str(end) for end in failures]))
    workers = {host.name for host in plan.inventory.workers}
    failed = [end for end in failures if end.step.host in workers]
    if failed:
        flags = " ".join(f"--without {end.step.host}" for end in failed[:MAX_LISTED])
        text = with_advice(text, f"`resume` tries again; to skip a worker that is gone for good, add {flags}")
    skipped = [host.name for host in plan.inventory.skipped]
    skipped += [end.step.host for end in failed if is_resumed and end.answer is Answer.UNKNOWN]
    return HaltedError(text, resume(plan.run, *(word for host in skipped for word in ("--without", host))))


def resume(run: str, *flags: str) -> NextStep:
    """The command that continues a run."""
    return suggest_command("resume", run, *flags)


def _unproven(text: str, run: str) -> UnprovenError:
    return UnprovenError(with_advice(text, "`resume` checks again; `status` shows the other ways"), resume(run))
