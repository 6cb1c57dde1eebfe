"""Print the results of `backup list`, `backup schedule`, `put-back` and `fleet`."""

from rich.console import Console

from orchestrator.adapters.screen.finding_tables import print_finding_rows
from orchestrator.adapters.screen.layout import (
    print_lines,
    print_next_command,
    print_pairs,
    print_preformatted,
    print_rows,
    print_text,
    print_whole,
    table_width,
)
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.core.backups.archive_choice import describe_archives
from orchestrator.core.backups.foreign import describe_skipped
from orchestrator.core.report.backups.results import BackupList, ScheduleChange, backup_rows, wal_lines
from orchestrator.core.report.fleet import FleetResult, fleet_footer, fleet_rows
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.put_back import PutBackPlan
from orchestrator.core.text import printable


def print_backups(console: Console, listing: BackupList) -> None:
    nothing = "no readable backup was found" if listing.skipped else "no backups here, and no other files"
    rows = backup_rows((*listing.backups, *listing.other_backups), listing.coverages) or ((nothing,),)
    if table_width(rows) <= console.width or not listing.backups:
        print_rows(console, rows)
    else:  # a name alone takes half of a narrow terminal
        for taken, cluster, kubernetes, revision, keys, size, checked, *wal, name in rows[1:]:
            print_whole(console, printable(name))
            print_text(console, f"{taken}  {cluster}  revision {revision}  keys {keys}  {size}", "  ")
            details = [f"Kubernetes {kubernetes}", f"checked: {checked}"]
            details += [f"WAL: {state}" for state in wal]
            print_text(console, "  ".join(details), "  ")
    for line in describe_skipped(listing.notable_skips):
        print_text(console, line, "skipped ")
    if listing.coverages:
        for line in wal_lines(listing.coverages):
            print_text(console, printable(line))
    if listing.secrets:
        print_text(console, f"secrets: {printable(describe_archives(listing.secrets))}")


def print_schedule_change(console: Console, change: ScheduleChange, verbose: int = 0) -> None:
    """Print the summary last, where it stays on the screen."""
    if change.plan and verbose:
        print_preformatted(console, change.diffs)
        # The plan's commands repeat these files in their arguments, so they are shown only with -vv.
        print_plan(console, PlanPreview(change.plan, verbose=verbose - 1, shows_steps=True))
        console.print()
    print_pairs(console, change.summary)
    if change.diffs and not verbose:
        print_text(console, "Add -v to see the changes to the systemd units and scripts.", style="dim")
    print_lines(console, change.warnings)


def print_put_back(console: Console, planned: PutBackPlan) -> None:
    if rows := list(planned.rows()):
        print_rows(console, rows)
        console.print()
    print_lines(console, planned.sentences())
    if planned.findings:
        print_finding_rows(console, planned.findings)
    if planned.next_step and not planned.error:
        print_next_command(console, planned.render(planned.next_step))


def print_fleet(console: Console, result: FleetResult) -> None:
    print_rows(console, fleet_rows(result.clusters))
    print_lines(console, (fleet_footer(result.clusters),))
