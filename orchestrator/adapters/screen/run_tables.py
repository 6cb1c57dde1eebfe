"""Prints the status and results of runs and backups. The texts come from `core/report`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from rich.console import Console, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from orchestrator.adapters.screen.check_tables import print_down
from orchestrator.adapters.screen.pieces import (
    heading,
    print_columns,
    print_labelled,
    print_pairs,
    print_rows,
    print_text,
)
from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.backups.consistency import SameContent
from orchestrator.core.backups.host_files import Archived
from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored import Restored
from orchestrator.core.proof.evidence import Evidence, StaleKind
from orchestrator.core.proof.served import Served
from orchestrator.core.report import plan as render
from orchestrator.core.report.backups import archive_lines, backup_lines
from orchestrator.core.report.evidence import evidence_lines, member_rows, resource_rows, stale_lines
from orchestrator.core.report.findings import by_words
from orchestrator.core.report.outlook import Outlook, event_line, holder_lines
from orchestrator.core.report.result import result_lines
from orchestrator.core.report.runs import left_lines, run_rows
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.past import RunHistory
from orchestrator.core.runs.result import Result
from orchestrator.core.runs.status import PhaseState, State, phase_states
from orchestrator.core.text import join_names, printable, truncate_list

_STATE_STYLES = {State.DONE: "green", State.RUNNING: "cyan", State.DOUBT: "bold red", State.LEFT: ""}


def print_result(
    console: Console,
    plan: Plan,
    result: Result,
    total_s: float,
    inventory: Path | str,
    served: Served | None = None,
    page: Path | None = None,
    identity: str = "",
) -> None:
    """Print the summary at the end of a run, with the path of its report if there is one."""
    *lines, last = result_lines(plan, result, total_s, str(inventory), served, identity)
    if page:
        lines.append(("report", str(page)))
    print_pairs(console, (*lines, last))


def print_evidence(console: Console, restored: Restored, found: Evidence) -> None:
    """Print the contents of the restored cluster by member and by resource, and the objects that may be stale."""
    heading(console, "What the restored cluster holds")
    tables = [member_rows(found, restored)] if found.members else []
    tables += [resource_rows(found)] if found.resources else []
    for rows in tables:
        console.print(_number_table(rows))
        console.print()
    print_labelled(console, evidence_lines(found))
    for kind in StaleKind:
        for line in stale_lines(found, kind):
            console.print(Text(f"  {line}"), soft_wrap=True)
    console.print()


def _number_table(rows: Iterable[Sequence[str]]) -> RenderableType:
    """Return a table with a dim header, labels in the first column and right-aligned numbers in the others."""
    header, *body = rows
    table = Table.grid(padding=(0, 2, 0, 0))
    for column in range(len(header)):
        table.add_column(justify="right" if column else "left", overflow="fold")
    table.add_row(*header, style="dim")
    for row in body:
        table.add_row(*row)
    return Padding(table, (0, 0, 0, 2))


def print_status(
    console: Console,
    plan: Plan,
    records: Records,
    claims: Mapping[str, Claim],
    inventory: Path | str,
    found: Outlook,
    history: Iterable[Mapping[str, Any]] = (),
    silent: Sequence[str] = (),
) -> None:
    """Print the status of a run.

    The output starts with a one-sentence summary and the commands that continue the run. It then shows who has claimed
    the masters, the state of each phase and host, and the journal entries in ``history``.
    """
    print_text(console, printable(found.sentence), style="bold")
    print_down(console, found.down)
    for number, option in enumerate(found.ways):
        label = "  or: " if number else "next: "
        console.print(Text.assemble((label, "bold"), option.command.line(str(inventory))), soft_wrap=True)
        print_text(console, option.meaning, " " * 6)
    heading(console, f"Run {plan.run}: {plan.kind} of {plan.inventory.cluster}, plan {plan.sha256[:12]}")
    for line in holder_lines(plan.masters, claims, silent):
        print_text(console, line, "  ")
    console.print()
    print_columns(console, _phase_rows(plan, records))
    events = [event_line(event) for event in history]
    if events:
        heading(console, "Journal on this laptop")
        for event in events:
            console.print(Text(f"  {event}"), soft_wrap=True)


def print_runs(
    console: Console,
    first: str,
    history: RunHistory,
    now_s: float,
    inventory: Path | str,
    silent: Sequence[str] = (),
) -> None:
    """Print a title, the runs recorded on the masters, and the commands that can still undo or clean up a run."""
    console.print(Text(first, style="bold"))
    if silent:
        print_text(console, join_names(silent), "unreachable: ")
    if history.runs or history.unreadable:
        console.print()
        print_rows(console, run_rows(history, now_s))
    for reason in history.unreadable.values():
        print_text(console, reason, "unreadable: ")
    for run in (run for run in history.runs if run.can):
        heading(console, f"{run.plan.run} can still be undone or cleaned up")
        print_pairs(console, left_lines(run, str(inventory)))


def _phase_rows(plan: Plan, records: Records) -> Iterator[tuple[str, Text, Text]]:
    """Yield the rows of the phase table.

    Consecutive phases in the same state share one row, unless one of them has details about its hosts.
    """
    for state, group in groupby(phase_states(plan, records), lambda phase_state: phase_state.state):
        phases = [(phase_state.phase, _describe_host_states(plan, phase_state)) for phase_state in group]
        style = _STATE_STYLES[state]
        if any(details for _, details in phases):
            for phase, details in phases:
                yield render.heading(plan, phase), Text(state.value, style=style), details
        else:
            names = dict.fromkeys(phase.name.value for phase, _ in (phases[0], phases[-1]))
            yield " to ".join(names), Text(state.value, style=style), Text()


def _describe_host_states(plan: Plan, phase_state: PhaseState) -> Text:
    """List the hosts by state if their states differ or they are running or in doubt, followed by any reasons."""
    text = Text()
    groups = [(state, hosts) for state, hosts in phase_state.hosts.items() if hosts]
    if len(groups) > 1 or (groups and groups[0][0] in (State.DOUBT, State.RUNNING)):
        text.append("; ".join(f"{state}: {render.hosts_words(plan, hosts)}" for state, hosts in groups))
    for line in truncate_list(
        [
            f"{render.hosts_words(plan, hosts)}: {printable(reason)}"
            for reason, hosts in by_words(phase_state.reasons.items()).items()
        ]
    ):
        text.append(f"\n{line}" if text else line)
    return text


def print_backup(
    console: Console,
    path: str,
    facts: BackupMetadata,
    removed: Sequence[str],
    failed: Mapping[str, str],
    compared: SameContent | None = None,
    secrets: Archived | None = None,
) -> None:
    """Print which backup was saved, which host it came from, and which old backups were deleted."""
    archive = archive_lines(secrets) if secrets else ()
    print_pairs(console, (*backup_lines(path, facts, removed, failed, compared), *archive))
