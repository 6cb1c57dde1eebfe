"""The progress of a run by phase and host, derived from the markers on its hosts. Pure; nothing is stored."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionState
from orchestrator.core.model.plan import Phase, Plan, Push, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.runs.late import FREEING, can_wait, first_by_quorum, late_masters, missed_phases, next_phase
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import open_phase
from orchestrator.core.runs.progress import Before, by_host, judge_past, records_of
from orchestrator.core.text import join_names


class State(StrEnum):
    """The state of a host, or of all hosts, in a phase."""

    DONE = "done"
    RUNNING = "running"
    DOUBT = "in doubt"  # an act failed or died: only a look at the host shows what it did
    LEFT = "left"


@dataclass(frozen=True, slots=True)
class PhaseState:
    """One phase: the hosts by state, and the reason for each host where something has begun and is not done."""

    phase: Phase
    hosts: Mapping[State, tuple[str, ...]]
    reasons: Mapping[str, str]

    @property
    def state(self) -> State:
        """The state of the whole phase: the one that most needs attention."""
        return next((state for state in (State.DOUBT, State.RUNNING, State.LEFT) if self.hosts[state]), State.DONE)


def is_released(plan: Plan, records: Records) -> bool:
    """Whether the run is complete: its last step has released each master that knows the run.

    A master that was replaced since has no markers. One that does not answer counts neither way: if it still has the
    run's claim, the run is open again when it answers.
    """
    release = plan.phase(PhaseName.RELEASE)
    steps = release.steps if release else ()
    freeing = [step for step in steps if step.name in FREEING and records.get(step.host)]
    return bool(freeing) and all(
        any(record.step == step.name and record.exit_code == 0 for record in records[step.host]) for step in freeing
    )


def blank_masters(plan: Plan, records: Records) -> tuple[str, ...]:
    """The masters that answer and have no trace of the run's claim."""
    asked = [host for host in plan.masters if host in records]
    return tuple(host for host in asked if all(record.step != StepName.CLAIM_TAKE for record in records[host]))


def replaced_masters(plan: Plan, records: Records) -> tuple[str, ...]:
    """The masters without a trace of the run, if most masters say that it has started them all.

    A minority could have made up its markers. A late master was never started, so its data may be the old data.
    """
    blank = blank_masters(plan, records)
    others = [host for host in plan.masters if host in records and host not in blank]
    api = plan.phase(PhaseName.API)
    last = [step for step in (api.steps if api else ()) if step.host in others]
    is_through = bool(last) and all(judge_past(step, records[step.host]) is Before.DONE for step in last)
    if 2 * len(others) <= len(plan.masters) or not (is_through or is_released(plan, records)):
        return ()
    return tuple(host for host in blank if host not in late_masters(plan, records))


def phase_states(plan: Plan, records: Records) -> tuple[PhaseState, ...]:
    """The state of every phase of the plan.

    A phase begins only after the barrier of the previous phase, so all phases before the open one are done, except
    on late masters. A phase without steps counts as left until a later one has begun.
    """
    now = len(plan.phases) if is_released(plan, records) else next_phase(plan, records)
    missed = {phase.name: _present(phase, records) for phase in missed_phases(plan, records)}
    return tuple(
        _past(phase, missed.get(phase.name)) if index < now else _present(phase, records if index == now else {})
        for index, phase in enumerate(plan.phases)
    )


def _past(phase: Phase, late: PhaseState | None) -> PhaseState:
    states = late.hosts if late else dict.fromkeys(State, ())
    behind = {host for state, hosts in states.items() if state is not State.DONE for host in hosts}
    done = tuple(dict.fromkeys(step.host for step in phase.steps if step.host not in behind))
    return PhaseState(phase, {**states, State.DONE: done}, late.reasons if late else {})


def _present(phase: Phase, records: Records) -> PhaseState:
    found: dict[State, list[str]] = {state: [] for state in State}
    reasons: dict[str, str] = {}
    for steps in by_host(phase.steps):
        host = steps[0].host
        state, reason = _host(steps, records)
        found[state].append(host)
        if reason:
            reasons[host] = reason
    if not phase.steps:
        found[State.LEFT].append("the barrier")
    return PhaseState(phase, {state: tuple(hosts) for state, hosts in found.items()}, reasons)


def _host(steps: Sequence[Step], everywhere: Records) -> tuple[State, str]:
    """The state of a host's first step that is not done, and a reason that names the step."""
    for number, step in enumerate(steps):
        records = records_of(step, everywhere)
        match judge_past(step, records):
            case Before.DONE:
                continue
            case Before.FAILED:
                code = max((r for r in records if r.step == step.name), key=lambda r: r.attempt).exit_code
                return State.DOUBT, f"{step.name} failed with exit status {code}"
            case Before.DIED if any(r.step == step.name and r.state is ActionState.RUNNING for r in records):
                return State.RUNNING, f"{step.name} is running"
            case Before.DIED:
                return State.DOUBT, f"{step.name} began but did not end"
            case Before.NEVER:
                return State.LEFT, f"next is {step.name}" if number else ""
    return State.DONE, ""


def forgotten(plan: Plan, records: Records, unasked: Collection[str] = ()) -> dict[str, str]:
    """The markers that are missing, by master.

    A phase begins only after the barrier of the previous phase. If a marker of an earlier phase is missing, the host
    was reinstalled or reset to an older state, or its state folder was removed. Or a host has made up the markers of a
    later phase, so the text names those that have them. A late master has none from its own last phase on. A master
    that was replaced after the restore was proven needs none: the remaining steps do not depend on its data.
    """
    asked = set(plan.masters) - set(unasked) - set(replaced_masters(plan, records))
    late = late_masters(plan, records)
    reached = {host: open_phase(plan, its) for host, its in records.items()}
    first, last = first_by_quorum(plan), max(reached.values(), default=0)
    furthest = join_names([host for host, index in reached.items() if index == last])
    found: dict[str, str] = {}
    for index, phase in enumerate(plan.phases[:last]):
        for step in phase.steps:
            # A push leaves no marker. Nor does a step that a look found done already. A hook on a laptop has many.
            leaves_none = isinstance(step.act, Push | LocalHook) or step.done_if
            is_late = step.host in late and can_wait(step) and index >= max(reached.get(step.host, 0), first)
            if leaves_none or is_late or step.host not in asked or step.host in found:
                continue
            if judge_past(step, records.get(step.host, ())) is not Before.DONE:
                what = f"{step.name} was done, but its marker is missing"
                found[step.host] = (
                    f"{what}: the host was reinstalled or reset, or the markers of {furthest} are made up"
                )
    return found
