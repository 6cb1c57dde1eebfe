"""Prints a plan on a console. The texts come from `core/report`; this module only lays them out."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Console
from rich.padding import Padding
from rich.rule import Rule
from rich.text import Text

from orchestrator.adapters.screen.check_tables import print_finding_rows
from orchestrator.adapters.screen.pieces import (
    WIDEST,
    heading,
    print_columns,
    print_labelled,
    print_next,
)
from orchestrator.core.model.cost import Change, Cost, ResourceCost
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.report import plan as render
from orchestrator.core.report import steps as step_words
from orchestrator.core.report.cost import change_heading, change_rows, cost_lines, every_object
from orchestrator.core.runs.phases import point_of_no_return

WIDEST_RULE = 120
"""The maximum width of the horizontal line that marks the point of no return."""
LEAST_STEP = 40
"""A step's description is printed beside the host and step names only if this many columns remain for it."""
_CHANGE_STYLES = {Change.CREATED: "red", Change.CHANGED: "yellow", Change.DELETED: "green"}


def print_plan(
    console: Console,
    plan: Plan,
    *,
    verbose: int = 0,
    brief: bool = False,
    next_step: str = "",
    rows: Sequence[ResourceCost] = (),
) -> None:
    """Print what the plan would do, most important parts first, and end with ``next_command``, which runs it.

    Args:
        console: The console to print on.
        plan: The plan to print.
        verbose: 1 adds the command of every action and query; 2 also adds the text of the scripts.
        brief: Print one line per phase instead of its steps.
        next_command: The command that runs the plan, if any.
        resource_costs: If given, list every changed object of these resources instead of a summary.
    """
    console.print(Text(f"{render.TITLES[plan.kind]} {plan.inventory.cluster}", style="bold"))
    print_labelled(console, (*render.subject(plan), *render.summary(plan)))
    if plan.findings:
        heading(console, "What the checks found")
        print_finding_rows(console, plan.findings)
    if plan.cost and (rows or not brief):
        _print_cost(console, plan.cost, rows)
    if consequences := render.consequences(plan, brief=brief):
        heading(console, "Before you confirm")
        print_labelled(console, consequences)
    heading(console, "What happens")
    if brief:
        _print_phase_titles(console, plan)
    else:
        _print_phases(console, plan, verbose)
        heading(console, "Run identity and proof")
        print_labelled(console, render.identity(plan))
    if verbose > 1:
        _print_scripts(console, plan)
    console.print()
    console.print(Text(render.footer(plan), style="bold"))
    if next_step:
        print_next(console, next_step)


def _print_phases(console: Console, plan: Plan, verbose: int) -> None:
    no_return = point_of_no_return(plan) if plan.snapshot else None
    for phase in plan.phases:
        if phase is no_return:
            console.print()
            _print_no_return(console)
            console.print(Padding(Text(render.AFTER_NO_RETURN), (0, 0, 0, 2)))
        _print_phase(console, plan, phase, verbose)


def _print_phase_titles(console: Console, plan: Plan) -> None:
    """Print one line for each phase."""
    no_return = point_of_no_return(plan) if plan.snapshot else None
    no_return_index = plan.phases.index(no_return) if no_return else len(plan.phases)
    width = max(len(render.heading(plan, phase)) for phase in plan.phases)
    for phases in (plan.phases[:no_return_index], plan.phases[no_return_index:]):
        if phases and phases[0] is no_return:
            _print_no_return(console)
        print_columns(console, [(render.heading(plan, phase), phase.title) for phase in phases], (width,))


def _print_cost(console: Console, cost: Cost, resource_costs: Sequence[ResourceCost]) -> None:
    """Print the changes since the snapshot like a diff, with one line per object if ``resource_costs`` is given."""
    heading(console, "What it costs")
    print_labelled(console, cost_lines(cost))
    for change in Change:
        if not cost.total(change):
            continue
        console.print(Padding(Text(change_heading(cost, change), style=_CHANGE_STYLES[change]), (0, 0, 0, 2)))
        if resource_costs:
            for line in every_object(resource_costs, change):
                console.print(Text(f"    {line}"), soft_wrap=True)
            continue
        changed = change_rows(cost, change)
        rows = [(Text(number, justify="right"), resource, names) for number, resource, names in changed]
        print_columns(console, rows, indent=6)


def _print_no_return(console: Console) -> None:
    console.print(Rule(Text(render.NO_RETURN, style="bold red"), style="red"), width=min(console.width, WIDEST_RULE))


def _print_phase(console: Console, plan: Plan, phase: Phase, verbose: int) -> None:
    console.print()
    print_columns(console, [(Text(render.heading(plan, phase), "bold"), phase.title)], indent=0)
    widths = _column_widths(plan)
    steps = [(render.hosts_words(plan, row.hosts), row.name, row.what) for row in step_words.rows(plan, phase)]
    if console.width - sum(widths) < LEAST_STEP:
        print_columns(
            console,
            [row for hosts, name, description in steps for row in ((hosts, name), ("", description))],
            widths[:1],
        )
    else:
        print_columns(console, steps, widths)
    conditions = step_words.conditions(plan, phase)
    print_columns(console, [(Text(label, "dim"), Text(text, "dim")) for label, text in conditions], widths[:1])
    if verbose:
        _print_commands(console, plan, phase)


def _column_widths(plan: Plan) -> tuple[int, int]:
    """Return the widths of the host and step columns, so that they align in all phases."""
    rows = [row for phase in plan.phases for row in step_words.rows(plan, phase)]
    hosts_width = max((len(render.hosts_words(plan, row.hosts)) for row in rows), default=0)
    return min(hosts_width, WIDEST), min(max((len(row.name) for row in rows), default=0), WIDEST)


def _print_commands(console: Console, plan: Plan, phase: Phase) -> None:
    """Print each command on one unwrapped line, so that it can be copied."""
    for verb, hosts, command in step_words.commands(plan, phase):
        console.print(Text(f"    {verb:4} {hosts}: {command}", style="dim"), soft_wrap=True)


def _print_scripts(console: Console, plan: Plan) -> None:
    for name, text in plan.files.items():
        heading(console, name)
        console.print(Text(text.rstrip("\n")), soft_wrap=True)
