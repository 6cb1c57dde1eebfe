"""The status of a run as text: a one-sentence summary, the commands to run next, and who has locked the hosts."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Literal, override

from pydantic import Field

from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, KubectlCommand
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.component import StillDown
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName, step_name, step_phase
from orchestrator.core.report.documents import ParkedPodEntry, SuggestedCommand
from orchestrator.core.report.error import down_json
from orchestrator.core.report.output import Suggesting
from orchestrator.core.report.plan.overview import describe_phase
from orchestrator.core.report.plan.parking import parked_entries
from orchestrator.core.report.runs.workers import describe_restarts
from orchestrator.core.runs.choices import restore_overrides
from orchestrator.core.runs.down import DownComponents
from orchestrator.core.runs.hooks import (
    RunningHook,
    are_volumes_in_doubt,
    may_have_changed_volumes,
    suggest_hooks_then_resume,
    unfinished_hooks,
    unrepeatable_hooks,
)
from orchestrator.core.runs.late import late_masters, next_phase
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.open_restore import describe_run_snapshot
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.runs.progress import suggest_resume
from orchestrator.core.runs.result import StillParked
from orchestrator.core.runs.status import PhaseState, ProgressState, is_released, phase_states
from orchestrator.core.runs.timeline import Outage
from orchestrator.core.runs.unresumable import fallback_command, take_over_command
from orchestrator.core.text import format_duration, group_reasons, join_names, pluralize, printable
from orchestrator.errors import NextStep, suggest_command
from orchestrator.frozen import Document, Frozen


@dataclass(frozen=True, slots=True)
class OperatorChoice:
    """A command that the operator can run next, and what it does."""

    step: NextStep
    meaning: str


@dataclass(frozen=True, slots=True)
class StatusSummary:
    """What an operator needs to know first about a run.

    Attributes:
        sentence: The state of the run in one sentence.
        choices: The commands that the operator can run next, the usual one first.
        is_open: Whether the run still has work to do.
        down: The components that the run has left stopped, by host.
    """

    sentence: str
    choices: tuple[OperatorChoice, ...] = ()
    is_open: bool = True
    down: DownComponents = field(default_factory=dict)


def summarize_status(
    plan: Plan,
    records: RecordsByHost,
    run_locks: Mapping[str, RunLock],
    undone_by: str = "",
    outage: Outage | None = None,
    now_s: float = 0,
    down: DownComponents | None = None,
) -> StatusSummary:
    """Summarize the state of a run from its markers (``records``) and locks, both by host.

    ``undone_by`` is the run that has undone this one. ``down`` lists the components that are still stopped, by host.
    """
    down = down or {}
    if undone_by == plan.run:
        choice = OperatorChoice(suggest_command("check"), "shows the state of the cluster")
        return StatusSummary("WITHDRAWN: its plan had become stale, and it changed nothing", (choice,), is_open=False)
    if undone_by:
        choice = OperatorChoice(suggest_command("status", undone_by), "shows the run that has undone this one")
        return StatusSummary(f"UNDONE by run {undone_by}", (choice,), is_open=False)
    if is_released(plan, records):
        choice = OperatorChoice(suggest_command("runs"), "lists all runs, and what can still be undone")
        return StatusSummary(
            f"COMPLETE: {plan.kind} planned at {plan.made_at_utc}", (choice,), is_open=False, down=down
        )
    holder = next((run_lock for run_lock in run_locks.values() if run_lock.is_held), None)
    index = next_phase(plan, records)
    phase, hosts = plan.phases[index], phase_states(plan, records)[index].hosts
    is_phase_done = [state for state, names in hosts.items() if names] == [ProgressState.DONE]
    stopped = "STOPPED after" if is_phase_done else "STOPPED in"
    verb = "RUNNING in" if holder else stopped
    where = f" on {holder.laptop}" if holder else ""
    parts = [f"{verb} {describe_phase(plan, phase)}{where}{_describe_no_return(plan, phase.name)}"]
    parts += [_describe_services(plan, records, phase.name, outage, now_s), _describe_old_data(plan, phase.name)]
    if are_volumes_in_doubt(plan, records):
        parts.append("the persistent volumes may be half restored")
    sentence = "; ".join(part for part in parts if part)
    if holder:
        return StatusSummary(
            sentence, (OperatorChoice(suggest_command("status", watch=True), "follows the run's progress"),), down=down
        )
    return StatusSummary(sentence, _choices(plan, records, phase.name), down=down)


def with_exits(summary: StatusSummary, exits: Mapping[str, str]) -> StatusSummary:
    """Add why members cannot start, by host. `resume` alone cannot fix that, so it comes last."""
    if not exits or not summary.is_open:
        return summary
    choices = summary.choices
    if choices[0].step.command == "resume":
        choices = (*choices[1:], OperatorChoice(choices[0].step, "continues, if you have removed the cause"))
    sentence = "; ".join((summary.sentence, *group_reasons(exits)))
    return replace(summary, sentence=printable(sentence), choices=choices)


def with_awaited_tasks(summary: StatusSummary, run: str) -> StatusSummary:
    """Add that a complete run has ended with exit code 21. The hosts do not record that."""
    choice = OperatorChoice(suggest_command("resume", run), "checks those tasks again, and lists the ones that remain")
    sentence = f"{summary.sentence}; it has left tasks for you (exit code 21)"
    return replace(summary, sentence=sentence, choices=(choice, *summary.choices))


def with_running_hook(summary: StatusSummary, plan: Plan, hook: RunningHook) -> StatusSummary:
    """Replace the commands that would be refused beside a hook."""
    again = suggest_command("status", plan.run)
    sentence = f"{summary.sentence}; {hook.description}"
    if hook.process:
        choice = OperatorChoice(again, "shows how to continue, once the hook has ended")
        return replace(summary, sentence=sentence, choices=(choice,))
    fallback = summary.choices[-1]
    overrides = sorted(restore_overrides(plan)) if fallback.step.command == "restore" else []
    overriding = fallback.step.with_options(override=[*overrides, Check.HOOK_RUNNING])
    elsewhere = OperatorChoice(again, "on that laptop, shows whether the hook still runs")
    choices = (
        OperatorChoice(suggest_resume(plan.run, volumes_done=True), "if the hook has ended, and its work is complete"),
        OperatorChoice(overriding, f"if the hook has ended: {fallback.meaning}"),
    )
    return replace(summary, sentence=sentence, choices=choices if hook.is_unrecorded else (elsewhere, *choices))


def with_unknown_hooks(summary: StatusSummary, plan: Plan, records: RecordsByHost, directory: str) -> StatusSummary:
    """Replace a plain `resume` that would stop at a hook. ``directory`` is the run's on this laptop."""
    if not unrepeatable_hooks(plan, records):
        return summary
    repeat = suggest_hooks_then_resume(plan, unfinished_hooks(plan, records), directory)
    choices = (
        OperatorChoice(repeat, "the hook's result is unknown: if it is safe to repeat, this runs it and continues"),
        OperatorChoice(suggest_resume(plan.run, volumes_done=True), "continues, once you have completed its work"),
        summary.choices[-1],
    )
    return replace(summary, choices=choices)


def _describe_no_return(plan: Plan, name: PhaseName) -> str:
    """Say whether the run is before or past the point of no return. Only a restore has such a point."""
    no_return = point_of_no_return(plan) if plan.snapshot and not plan.is_undo else None
    if no_return is None:
        return ""
    names = [phase.name for phase in plan.phases]
    is_past = names.index(name) >= names.index(no_return.name)
    return f", {'past' if is_past else 'before'} the point of no return"


def _describe_services(plan: Plan, records: RecordsByHost, name: PhaseName, outage: Outage | None, now_s: float) -> str:
    """Say which services are down, on how many masters, and for how long."""
    if plan.kind is PlanKind.WORKERS:
        return describe_restarts(plan, records)
    down = [
        host
        for host, host_records in records.items()
        if host in plan.masters and any(_starts_outage(record.step) for record in host_records)
    ]
    if not down:
        return f"services are as run {plan.undoes} left them" if plan.undoes else "nothing was stopped"
    names = [phase.name for phase in plan.phases]
    is_up = outage is not None and outage.ended_s is not None
    if is_up or (PhaseName.START in names and names.index(name) > names.index(PhaseName.START)):
        late = join_names(sorted(late_masters(plan, records)))
        return f"etcd is running again on every master{f' except {late}' if late else ''}"
    duration = _describe_duration(plan, outage, now_s)
    masters = pluralize(len(down), "master")
    match name:
        case PhaseName.STOP:
            return f"the control plane is down on {masters}{duration}"
        case PhaseName.START:
            text = f"etcd is starting on {masters}, and is not verified yet"
            return f"{text}; control plane outage{duration}" if duration else text
    return f"etcd is down on {masters}{duration}"


def _describe_duration(plan: Plan, outage: Outage | None, now_s: float) -> str:
    """Count the pause for the volumes too, unlike the result: the services are down meanwhile."""
    if outage is None:
        return ""
    duration = format_duration(now_s - outage.began_s)
    if plan.undoes or not plan.had_quorum:  # the services may have been down before this run
        return f" for at least {duration}"
    return f" for {duration}"


def _starts_outage(step: str) -> bool:
    name = step_name(step)
    return name is not None and name.starts_outage


def _describe_old_data(plan: Plan, name: PhaseName) -> str:
    names = [phase.name for phase in plan.phases]
    if plan.kind is not PlanKind.RESTORE or PhaseName.KEEP not in names:
        return ""
    if names.index(name) >= names.index(PhaseName.KEEP):
        return "the data from before the restore is kept"
    return "etcd's data is unchanged"


def _choices(plan: Plan, records: RecordsByHost, name: PhaseName) -> tuple[OperatorChoice, ...]:
    resume = OperatorChoice(suggest_command("resume", plan.run), "continues from here")
    fallback = fallback_command(plan, name)
    is_stopped = any(
        step_phase(record.step) is PhaseName.STOP for host_records in records.values() for record in host_records
    )
    if plan.kind is PlanKind.PUT_BACK:
        abort_meaning = "restores the replaced files, and unlocks the masters"
    elif may_have_changed_volumes(plan, records):
        abort_meaning = "starts the masters on the data from before this run, once the volumes are reverted too"
    elif is_stopped:
        abort_meaning = "starts the masters on the data from before this run; nothing is lost"
    else:
        abort_meaning = "unlocks the masters; nothing is lost"
    meanings = {
        "abort": abort_meaning,
        "rollback": "stops all masters and reverts to the data from before the restore; later writes are lost",
        "restore": "if this run cannot finish: restores the snapshot again in a new run, which takes over",
        "unlock": "abandons the run, and unlocks the masters",
    }
    if plan.is_edited_rollback:
        meanings["rollback"] = "if this run cannot finish: rolls back again, but may not protect disks and primaries"
    choice = OperatorChoice(fallback, meanings[fallback.command])
    if plan.can_run:
        return resume, choice
    if fallback.command == "rollback":
        return OperatorChoice(
            take_over_command(plan, name), "completes the restore in a new run: this one cannot be resumed"
        ), choice
    return (choice,)


def holder_lines(
    hosts: Sequence[str], run_locks: Mapping[str, RunLock], unreachable: Sequence[str] = ()
) -> tuple[str, ...]:
    """Return a line for each attempt that lists the hosts it has locked, and a line for the unreachable hosts."""
    by_holder: dict[tuple[str, str, str] | None, list[str]] = {}
    for host in (host for host in hosts if host not in unreachable):
        run_lock = run_locks.get(host)
        by_holder.setdefault((run_lock.run, run_lock.attempt, run_lock.laptop) if run_lock else None, []).append(host)
    lines = [
        printable(f"{join_names(names)}: {_describe_holder([run_locks[name] for name in names if name in run_locks])}")
        for names in by_holder.values()
    ]
    unreachable_hosts = [host for host in hosts if host in unreachable]
    return (*lines, f"{join_names(unreachable_hosts)}: no response") if unreachable_hosts else tuple(lines)


def _describe_holder(run_locks: Sequence[RunLock]) -> str:
    if not run_locks:
        return "not locked"
    first = run_locks[0]
    holder = f"locked by attempt {first.attempt} on {first.laptop} since {first.taken_at_utc}"
    heartbeat_ages_s = [run_lock.silent_s for run_lock in run_locks if run_lock.silent_s is not None]
    if not heartbeat_ages_s:
        return f"{holder}, which has exited"
    age = format_duration(min(heartbeat_ages_s))
    if any(run_lock.is_held for run_lock in run_locks):
        return f"{holder}, last heartbeat {age} ago"
    return f"{holder}, no heartbeat for {age}"


def event_line(event: Mapping[str, Any]) -> str:
    """Format a journal event as one line: its time, its kind, and every field that is not empty."""
    values = {name: value for name, value in event.items() if name not in ("at_utc", "kind") and value not in ("", {})}
    fields = " ".join(f"{name}={value}" for name, value in values.items())
    return printable(f"{event.get('at_utc', ''):20} {event['kind']} {fields}")


@dataclass(frozen=True)
class RunStatus(Suggesting):
    """The status of one run.

    Attributes:
        history: The events in this laptop's journal. The text has them only with ``shows_history``.
        undone_by: The run that has undone this one.
    """

    plan: Plan
    records: RecordsByHost
    run_locks: Mapping[str, RunLock]
    summary: StatusSummary
    history: Sequence[Mapping[str, Any]] = ()
    undone_by: str = ""
    unreachable: Sequence[str] = ()
    shows_history: bool = False
    parked_pods: Sequence[StillParked] = ()
    kubectl: KubectlCommand = WITHOUT_MASTER

    @override
    def document(self) -> StatusDocument:
        plan, summary = self.plan, self.summary
        return StatusDocument(
            cluster=plan.inventory.cluster,
            run=plan.run,
            plan_sha256=plan.sha256,
            is_open=summary.is_open,
            sentence=summary.sentence,
            snapshot=describe_run_snapshot(plan),
            ways=tuple(
                SuggestedCommand(command=choice.step.command, meaning=choice.meaning) for choice in summary.choices
            ),
            undone_by=self.undone_by,
            silent=tuple(self.unreachable),
            holders=dict(self.run_locks),
            phases=tuple(_phase_status(phase_state) for phase_state in phase_states(plan, self.records)),
            history=tuple(dict(event) for event in self.history),
            parked_pods=parked_entries(self.parked_pods, self.kubectl),
            down=down_json(summary.down),
        )


def _phase_status(phase_state: PhaseState) -> PhaseStatus:
    return PhaseStatus(
        phase=phase_state.phase.name,
        state=phase_state.state,
        stand=phase_state.state,
        done=phase_state.hosts[ProgressState.DONE],
        running=phase_state.hosts[ProgressState.RUNNING],
        in_doubt=phase_state.hosts[ProgressState.DOUBT],
        left=phase_state.hosts[ProgressState.LEFT],
        reasons=dict(phase_state.reasons),
    )


class PhaseStatus(Frozen):
    """The progress of one phase of a run, with the hosts grouped by state.

    Attributes:
        state: The state of the phase as a whole.
        done: The hosts that have completed the phase.
        running: The hosts on which a step of the phase is running.
        in_doubt: The hosts on which a step failed or died, so that its effect is unknown.
        left: The hosts that still have to run steps of the phase.
        reasons: An explanation for each host that has started the phase but not completed it.
    """

    phase: PhaseName
    state: ProgressState
    stand: ProgressState = Field(description="Another name of `state`.")
    done: tuple[str, ...]
    running: tuple[str, ...]
    in_doubt: tuple[str, ...]
    left: tuple[str, ...]
    reasons: dict[str, str]


class StatusDocument(Document):
    """The status of a run.

    Attributes:
        is_open: Whether the run still has work to do.
        sentence: A summary in one sentence.
        snapshot: The location and the date of what a restore restores, in words.
        ways: The commands that the operator can run next, each with an explanation.
        undone_by: The run that has undone this one, if any.
        silent: The unreachable hosts.
        holders: The locks, by host. A lock reserves a host for one run. Its ``silent_s`` is the time since the last
            heartbeat of the process that holds the lock, or null if that process has exited.
        history: The events in this laptop's journal.
        parked_pods: The pods that are parked, or may be if no API server responds.
    """

    kind: Literal["status"] = "status"
    cluster: str
    run: str
    plan_sha256: str
    is_open: bool
    sentence: str
    snapshot: str | None = None
    ways: tuple[SuggestedCommand, ...]
    undone_by: str
    silent: tuple[str, ...]
    holders: dict[str, RunLock]
    phases: tuple[PhaseStatus, ...]
    history: tuple[dict[str, Any], ...]
    parked_pods: tuple[ParkedPodEntry, ...] = ()
    down: StillDown = Field(default_factory=dict)
