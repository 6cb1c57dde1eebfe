"""Prints the status of a run, and the list of runs.

The texts come from `core/report`; this module only lays them out.
"""

from collections.abc import Iterator, Sequence
from itertools import groupby

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.check_tables import print_diagnosis
from orchestrator.adapters.screen.errors import print_stopped_components
from orchestrator.adapters.screen.layout import (
    print_columns,
    print_heading,
    print_next_command,
    print_pairs,
    print_rows,
    print_text,
)
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.findings import group_hosts_by_message
from orchestrator.core.report.output import with_placeholder_note
from orchestrator.core.report.plan import overview as render
from orchestrator.core.report.plan.parking import still_parked_lines
from orchestrator.core.report.runs.history import RunList, kept_data_heading, kept_data_lines, run_rows
from orchestrator.core.report.runs.status import RunStatus, event_line, holder_lines
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.open_restore import describe_run_snapshot
from orchestrator.core.runs.result import StillParked
from orchestrator.core.runs.status import PhaseState, ProgressState, phase_states
from orchestrator.core.text import join_names, printable, truncate_list

_STATE_STYLES = {
    ProgressState.DONE: "green",
    ProgressState.RUNNING: "cyan",
    ProgressState.DOUBT: "bold red",
    ProgressState.LEFT: "",
}


def print_status(console: Console, status: RunStatus | RunList) -> None:
    """Print the state of a run and the commands that continue it, or the recent runs if none is open."""
    if isinstance(status, RunList):
        print_runs(console, status)
        return
    plan, outlook = status.plan, status.summary
    print_text(console, printable(outlook.sentence), style="bold")
    print_stopped_components(console, outlook.down)
    for number, option in enumerate(outlook.choices):
        label = "  or: " if number else "next: "
        print_next_command(console, status.render(option.step), label)
        print_text(console, option.meaning, " " * 6)
    print_heading(console, f"Run {plan.run}: {plan.kind} of {plan.inventory.cluster}, plan {plan.sha256[:12]}")
    if snapshot := describe_run_snapshot(plan):
        print_text(console, snapshot, "  snapshot: ")
    for line in holder_lines(plan.masters, status.run_locks, status.unreachable):
        print_text(console, line, "  ")
    console.print()
    print_columns(console, _phase_rows(plan, status.records))
    _print_parked_pods(console, status.parked_pods, status.kubectl)
    events = [event_line(event) for event in status.history if status.shows_history]
    if events:
        print_heading(console, "Journal on this laptop")
        for event in events:
            print_text(console, event, "  ")


def print_runs(console: Console, runs: RunList) -> None:
    """Print the runs, and the commands that can still undo or clean up a run."""
    history = runs.history
    console.print(Text(runs.title, style="bold"))
    if runs.unreachable:
        print_text(console, join_names(runs.unreachable), "unreachable: ")
    if history.runs or history.unreadable:
        console.print()
        print_rows(console, run_rows(history, runs.now_s))
    for reason in history.unreadable.values():
        print_text(console, reason, "unreadable: ")
    for run in (run for run in history.runs if run.commands):
        print_heading(console, kept_data_heading(run))
        print_pairs(console, kept_data_lines(run, runs.render))
    print_stopped_components(console, runs.down)
    _print_parked_pods(console, runs.parked_pods, runs.kubectl)
    if runs.diagnosis:
        print_diagnosis(console, runs.diagnosis, runs.render)
    elif runs.no_diagnosis:
        print_text(console, runs.no_diagnosis)


def _print_parked_pods(console: Console, parked: Sequence[StillParked], kubectl: KubectlCommand) -> None:
    if parked:
        console.print()
        print_pairs(console, with_placeholder_note(still_parked_lines(parked, kubectl)))


def _phase_rows(plan: Plan, records: RecordsByHost) -> Iterator[tuple[str, Text, Text]]:
    """Yield the rows of the phase table.

    Consecutive phases in the same state share one row, unless one of them has details about its hosts.
    """
    for state, group in groupby(phase_states(plan, records), lambda phase_state: phase_state.state):
        phases = [(phase_state.phase, _describe_host_states(plan, phase_state)) for phase_state in group]
        word = Text(_describe_state(state), style=_STATE_STYLES[state])
        first = plan.phases.index(phases[0][0]) + 1
        if len(phases) > 1 and not any(details for _, details in phases):
            yield f"phases {first} to {first + len(phases) - 1}", word, Text()
            continue
        for number, (phase, details) in enumerate(phases, first):
            yield f"phase {number}", word, Text(printable(phase.title))
            for line in details:
                yield "", Text(), Text(line)


def _describe_state(state: ProgressState) -> str:
    # After "left: master-1", a reader would think that the master has left.
    return "to do" if state is ProgressState.LEFT else state.value


def _describe_host_states(plan: Plan, phase_state: PhaseState) -> list[str]:
    """Return the details of a phase's row: its hosts grouped by state, and then any reasons for those states.

    The hosts are listed only if their states differ, or if they are running or in doubt (an action failed or died).
    """
    lines = []
    groups = [(state, hosts) for state, hosts in phase_state.hosts.items() if hosts]
    if len(groups) > 1 or (groups and groups[0][0] in (ProgressState.DOUBT, ProgressState.RUNNING)):
        lines.append(
            "; ".join(f"{_describe_state(state)}: {render.describe_hosts(plan, hosts)}" for state, hosts in groups)
        )
    reasons = [
        f"{render.describe_hosts(plan, hosts)}: {printable(reason)}"
        for reason, hosts in group_hosts_by_message(phase_state.reasons.items()).items()
    ]
    return [*lines, *truncate_list(reasons)]
