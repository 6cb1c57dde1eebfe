"""Prints a plan on a console. The texts come from `core/report`; this module only lays them out."""

from collections.abc import Sequence

from rich.console import Console
from rich.padding import Padding
from rich.rule import Rule
from rich.text import Text

from orchestrator.adapters.screen.finding_tables import print_finding_rows
from orchestrator.adapters.screen.layout import (
    MAX_COLUMN_WIDTH,
    print_columns,
    print_heading,
    print_labelled,
    print_lines,
    print_next_command,
    print_pairs,
    print_text,
)
from orchestrator.core.model.cost import ChangeKind, Cost, ResourceCost
from orchestrator.core.model.plan import Phase, Plan, PlanKind
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.output import Lines
from orchestrator.core.report.plan import overview as render
from orchestrator.core.report.plan import steps as step_words
from orchestrator.core.report.plan.applications import write_lines
from orchestrator.core.report.plan.cost import change_heading, change_rows, cost_lines, object_change_lines
from orchestrator.core.report.plan.settings import differences_by_hosts, settings_heading, settings_lines
from orchestrator.core.report.plan.summary import (
    describe_folded,
    has_usual_phases,
    plan_headline,
    summary_lines,
    warning_lines,
)
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.text import one_line, printable

MAX_RULE_WIDTH = 120
"""The maximum width of the horizontal line that marks the point of no return."""
MIN_STEP_TEXT_WIDTH = 40
"""A step's description is printed beside the host and step names only if this many columns remain for it."""
_LABEL_STYLES = {"blocker": "bold red", "warning": "yellow", "mismatch": "yellow"}
_CHANGE_STYLES = {ChangeKind.CREATED: "red", ChangeKind.CHANGED: "yellow", ChangeKind.DELETED: "green"}


def print_plan(console: Console, preview: render.PlanPreview) -> None:
    """Print what the plan would do. The summary comes last, so that it stays on the screen."""
    plan = preview.plan
    shows_steps = preview.shows_steps or bool(preview.verbose)
    shows_details = shows_steps or preview.shows_phases or not has_usual_phases(plan)
    shows_all = shows_steps or preview.lists_objects
    if shows_details:
        _print_details(console, preview, shows_steps=shows_steps)
    if shows_all:
        _print_changes(console, preview)
    warnings = () if shows_details else warning_lines(plan)  # the details have all findings
    notes = [("wrote", preview.runbook)] if preview.runbook else []
    if shows_details or shows_all:
        console.print()
    else:
        notes.append(("more", describe_folded(plan, len(warnings))))
    lines = summary_lines(plan, shows_all=shows_all, now_utc=preview.now_utc, notes=tuple(notes))
    print_text(console, plan_headline(plan, preview.now_utc), style="bold")
    console.print()
    print_pairs(console, (*warnings, *lines), _LABEL_STYLES)
    _print_commands_to_run(console, preview)


def _print_details(console: Console, preview: render.PlanPreview, *, shows_steps: bool) -> None:
    plan = preview.plan
    snapshot = () if plan.is_edited_rollback else render.snapshot_lines(plan)
    console.print(Text(render.plan_title(plan), style="bold"))
    print_labelled(console, (*render.subject_lines(plan), *_printable(snapshot), *render.consequence_lines(plan)))
    print_heading(console, "What will happen")
    if shows_steps:
        _print_phases(console, plan, preview.verbose)
        print_heading(console, "Run identity and verification")
        print_labelled(console, render.identity_lines(plan))
    else:
        _print_phase_titles(console, plan)
    if preview.verbose > 1:
        _print_scripts(console, plan)
    if plan.settings and not plan.is_undo:  # an undo has the settings of the undone restore
        _print_settings(console, plan, plan.settings)
    if plan.findings:
        print_heading(console, "What the checks found")
        print_finding_rows(console, plan.findings)


def _printable(lines: Lines) -> Lines:
    return tuple((label, printable(text)) for label, text in lines)


def _print_changes(console: Console, preview: render.PlanPreview) -> None:
    plan = preview.plan
    if plan.cost:
        _print_cost(console, plan.cost, preview.rows if preview.lists_objects else ())
    if writes := write_lines(plan):
        print_heading(console, "What will change in the restored data, to protect the applications")
        print_lines(console, (f"  -  {line}" for line in writes))


def _print_commands_to_run(console: Console, preview: render.PlanPreview) -> None:
    next_command = preview.render(preview.next_step) if preview.next_step else ""
    saving_command = preview.render(preview.saving_step) if preview.saving_step else ""
    if preview.settings_step and (command := preview.render(preview.settings_step)):
        print_text(console, "The installed versions will not change. To revert them as well:", "")
        print_next_command(console, command, " " * 6)
    if saving_command and not next_command:  # a prompt follows
        print_next_command(console, saving_command, "to lose less: ")
    elif saving_command:
        print_next_command(console, saving_command)
        print_next_command(console, next_command, "  or: ")
        print_text(console, "restores only the snapshot, as shown above", " " * 6)
    elif next_command:
        print_next_command(console, next_command)


def _print_settings(console: Console, plan: Plan, settings: PlannedSettings) -> None:
    print_heading(console, settings_heading(settings))
    for hosts, differences in differences_by_hosts(settings).items():
        print_text(console, printable(f"on {render.describe_hosts(plan, hosts)}:"), "  ")
        print_columns(console, [("-", printable(text)) for text in differences], indent=2)
    print_labelled(console, _printable(settings_lines(settings)))


def _print_phases(console: Console, plan: Plan, verbose: int) -> None:
    no_return = point_of_no_return(plan) if plan.snapshot and not plan.is_undo else None
    widths = _column_widths(plan)
    for phase in plan.phases:
        if phase is no_return:
            console.print()
            _print_no_return(console)
            console.print(Padding(Text(render.NO_RETURN_NOTE), (0, 0, 0, 2)))
        _print_phase(console, plan, phase, verbose, widths)


def _print_phase_titles(console: Console, plan: Plan) -> None:
    """Print one line for each phase, with the lines that it adds to a hosts file and the files that it deletes."""
    no_return = point_of_no_return(plan) if plan.snapshot and not plan.is_undo else None
    width = max(len(render.phase_heading(plan, phase)) for phase in plan.phases)
    for phase in plan.phases:
        if phase is no_return:
            _print_no_return(console)
        title = phase.title if phase.steps else phase.note or phase.title
        details = [text for _, text in step_words.hosts_diff(plan, phase) if not text.startswith("+ #")]
        if phase.name is PhaseName.VOLUMES and phase.steps and phase.note:  # it says how a hook is undone
            details.append(printable(phase.note))
        rows = [(render.phase_heading(plan, phase), printable(title)), *(("", text) for text in details)]
        print_columns(console, rows, (width,))
        if plan.kind is PlanKind.FINISH and phase is plan.phases[-1]:
            steps = [(render.describe_hosts(plan, row.hosts), row.title) for row in step_words.step_rows(phase)]
            print_columns(console, steps, indent=4)


def _print_cost(console: Console, cost: Cost, resource_costs: Sequence[ResourceCost]) -> None:
    """Print the changes since the snapshot in the style of a diff. With ``resource_costs``, list every object."""
    print_heading(console, "Changes since the snapshot")
    print_labelled(console, cost_lines(cost))
    for change in ChangeKind:
        if not any(change_rows(cost, change)):
            continue
        console.print(Padding(Text(one_line(change_heading(cost, change)), style=_CHANGE_STYLES[change]), (0, 0, 0, 2)))
        if resource_costs:
            print_lines(console, (f"    {line}" for line in object_change_lines(resource_costs, change)))
            continue
        changed = change_rows(cost, change)
        rows = [(Text(number, justify="right"), resource, names) for number, resource, names in changed]
        print_columns(console, rows, indent=6)


def _print_no_return(console: Console) -> None:
    console.print(
        Rule(Text(render.NO_RETURN_LABEL, style="bold red"), style="red"), width=min(console.width, MAX_RULE_WIDTH)
    )


def _print_phase(console: Console, plan: Plan, phase: Phase, verbose: int, widths: tuple[int, int]) -> None:
    console.print()
    print_columns(console, [(Text(render.phase_heading(plan, phase), "bold"), phase.title)], indent=0)
    steps = [(render.describe_hosts(plan, row.hosts), row.name, row.title) for row in step_words.step_rows(phase)]
    if not verbose:
        print_columns(console, [(hosts, description) for hosts, _, description in steps], widths[:1])
    elif console.width - sum(widths) < MIN_STEP_TEXT_WIDTH:
        print_columns(
            console,
            [row for hosts, name, description in steps for row in ((hosts, name), ("", description))],
            widths[:1],
        )
    else:
        print_columns(console, steps, widths)
    conditions = step_words.condition_lines(plan, phase)
    print_columns(console, [(Text(label, "dim"), Text(text, "dim")) for label, text in conditions], widths[:1])
    if verbose:
        _print_commands(console, plan, phase)


def _column_widths(plan: Plan) -> tuple[int, int]:
    """Return the widths of the host and step columns, so that they align in all phases."""
    rows = [*step_words.step_rows(phase) for phase in plan.phases]
    hosts_width = max((len(render.describe_hosts(plan, row.hosts)) for row in rows), default=0)
    return min(hosts_width, MAX_COLUMN_WIDTH), min(max((len(row.name) for row in rows), default=0), MAX_COLUMN_WIDTH)


def _print_commands(console: Console, plan: Plan, phase: Phase) -> None:
    """Print each command on one unwrapped line, so that it can be copied."""
    for verb, hosts, command in step_words.command_rows(plan, phase):
        console.print(Text(one_line(f"    {verb:4} {hosts}: {command}"), style="dim"), soft_wrap=True)


def _print_scripts(console: Console, plan: Plan) -> None:
    for name, text in plan.files.items():
        print_heading(console, name)
        console.print(Text(text.rstrip("\n")), soft_wrap=True)
