"""The progress of a run by phase and host, derived from the markers on its hosts."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import assert_never

from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Phase, Plan, Push, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.runs.late import (
    RELEASE_STEPS,
    can_wait,
    first_quorum_phase,
    late_masters,
    missed_phases,
    next_phase,
)
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.progress import PriorResult, evaluate_past, group_by_host, records_for_step
from orchestrator.core.text import join_names


class ProgressState(StrEnum):
    """The state of a host, or of all hosts, in a phase."""

    DONE = "done"
    RUNNING = "running"
    DOUBT = "in doubt"  # an action failed or was interrupted, and only a check of the host can show what it did
    LEFT = "left"  # steps remain to be done


@dataclass(frozen=True, slots=True)
class PhaseState:
    """The progress of one phase.

    Attributes:
        reasons: An explanation for each host that has started the phase but not completed it.
    """

    phase: Phase
    hosts: Mapping[ProgressState, tuple[str, ...]]
    reasons: Mapping[str, str]

    @property
    def state(self) -> ProgressState:
        """The state of the whole phase, which is the most urgent state among its hosts."""
        for state in (ProgressState.DOUBT, ProgressState.RUNNING, ProgressState.LEFT):
            if self.hosts[state]:
                return state
        return ProgressState.DONE


def is_released(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether the run is complete, which means that it has released every master that has its markers.

    A master that was replaced after the run has no markers. An unreachable master is ignored. If such a master still
    has the run's lock, the run counts as unfinished again once the master responds.
    """
    successes = []
    for step in plan.steps_in(PhaseName.RELEASE):
        if step.name in RELEASE_STEPS and records.get(step.host):
            tries = _tries(step.name, records[step.host])
            successes.append(any(record.exit_code == 0 for record in tries))
    return bool(successes) and all(successes)


def _tries(step: str, records: Sequence[ActionRecord]) -> list[ActionRecord]:
    return [record for record in records if record.step == step]


def masters_without_markers(plan: Plan, records: RecordsByHost) -> tuple[str, ...]:
    """Return the reachable masters that have no marker of the run's claim step."""
    reachable = [host for host in plan.masters if host in records]
    return tuple(host for host in reachable if not _tries(StepName.CLAIM_TAKE, records[host]))


def replaced_masters(plan: Plan, records: RecordsByHost) -> tuple[str, ...]:
    """Return the masters that were replaced after the run had started all masters.

    Such a master has no markers of the run. A majority of the masters must report that the run has started all masters,
    because a minority could have forged its markers. Late masters are excluded: they were never started, so they may
    still have the old data.
    """
    blank = masters_without_markers(plan, records)
    witnesses = (records.keys() & plan.masters) - set(blank)
    if 2 * len(witnesses) <= len(plan.masters):
        return ()
    api_steps = [step for step in plan.steps_in(PhaseName.API) if step.host in witnesses]
    api_results = {evaluate_past(step, records[step.host]) for step in api_steps}
    if api_results != {PriorResult.DONE} and not is_released(plan, records):
        return ()
    late = late_masters(plan, records)
    return tuple(host for host in blank if host not in late)


def phase_states(plan: Plan, records: RecordsByHost) -> tuple[PhaseState, ...]:
    """Return the state of every phase of the plan.

    A phase starts only after the barrier of the previous phase, so all phases before the current one are done, except
    on late masters. A phase without steps counts as not done until a later phase has started.
    """
    current = len(plan.phases) if is_released(plan, records) else next_phase(plan, records)
    missed = {phase.name: _state_from_markers(phase, records) for phase in missed_phases(plan, records)}
    states = []
    for index, phase in enumerate(plan.phases):
        if index < current:
            states.append(_earlier_phase_state(phase, missed.get(phase.name)))
        elif index == current:
            states.append(_state_from_markers(phase, records))
        else:
            states.append(_state_from_markers(phase, {}))
    return tuple(states)


def _earlier_phase_state(phase: Phase, late: PhaseState | None) -> PhaseState:
    states = late.hosts if late else dict.fromkeys(ProgressState, ())
    behind = {*states[ProgressState.DOUBT], *states[ProgressState.RUNNING], *states[ProgressState.LEFT]}
    done = tuple(dict.fromkeys(step.host for step in phase.steps if step.host not in behind))
    return PhaseState(phase, {**states, ProgressState.DONE: done}, late.reasons if late else {})


def _state_from_markers(phase: Phase, records: RecordsByHost) -> PhaseState:
    hosts_by_state: dict[ProgressState, list[str]] = {state: [] for state in ProgressState}
    reasons: dict[str, str] = {}
    for steps in group_by_host(phase.steps):
        host = steps[0].host
        state, reason = _host_state(steps, records)
        hosts_by_state[state].append(host)
        if reason:
            reasons[host] = reason
    if not phase.steps:
        hosts_by_state[ProgressState.LEFT].append("the barrier")
    return PhaseState(phase, {state: tuple(hosts) for state, hosts in hosts_by_state.items()}, reasons)


def _host_state(steps: Sequence[Step], records_by_host: RecordsByHost) -> tuple[ProgressState, str]:
    """Return the state of the host's first unfinished step, and a reason that names the step."""
    for index, step in enumerate(steps):
        records = records_for_step(step, records_by_host)
        tries = _tries(step.name, records)
        match evaluate_past(step, records):
            case PriorResult.DONE:
                continue
            case PriorResult.FAILED:
                code = max(tries, key=lambda record: record.attempt).exit_code
                return ProgressState.DOUBT, f"failed with exit status {code}: {step.title}"
            case PriorResult.DIED if any(record.state is ActionState.RUNNING for record in tries):
                return ProgressState.RUNNING, f"running: {step.title}"
            case PriorResult.DIED:
                return ProgressState.DOUBT, f"interrupted: {step.title}"
            case PriorResult.NEVER:
                return ProgressState.LEFT, f"pending: {step.title}" if index else ""
            case other:
                assert_never(other)
    return ProgressState.DONE, ""


def missing_markers(plan: Plan, records: RecordsByHost, excluded: Collection[str] = ()) -> dict[str, str]:
    """Return a message for each master that lacks the marker of a step that must have run there.

    A phase starts only after the barrier of the previous phase, so the markers of all earlier phases must exist. If a
    marker is missing, the host was reinstalled or reset, or its state directory was removed. Alternatively, another
    host has forged the markers of a later phase, so the message lists the hosts that are furthest ahead.

    There are three exceptions. The ``excluded`` masters are not checked. A late master needs no markers for the phase
    in which it fell behind, or for later phases. A master that was replaced after the restore was verified needs no
    markers at all, because the remaining steps do not depend on its data.
    """
    checked = set(plan.masters) - set(excluded) - set(replaced_masters(plan, records))
    late = late_masters(plan, records)
    reached = {host: last_started_phase(plan, host_records) for host, host_records in records.items()}
    first = first_quorum_phase(plan)
    last = max(reached.values(), default=0)
    furthest = join_names([host for host, index in reached.items() if index == last])
    messages: dict[str, str] = {}
    for index, phase in enumerate(plan.phases[:last]):
        for step in phase.steps:
            if step.host not in checked or step.host in messages:
                continue
            # Uploads and steps that were skipped as already done leave no marker. A LocalHook's may be on any master.
            may_have_no_marker = isinstance(step.act, Push | LocalHook) or step.done_if
            is_late = step.host in late and can_wait(step) and index >= max(reached.get(step.host, 0), first)
            if may_have_no_marker or is_late:
                continue
            if evaluate_past(step, records.get(step.host, ())) is not PriorResult.DONE:
                problem = f"phase {phase.name} was done, but its marker is missing"
                messages[step.host] = (
                    f"{problem}: the host was reinstalled or reset, or the markers of {furthest} are forged"
                )
    return messages
