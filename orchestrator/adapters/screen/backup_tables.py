"""Prints the results of `backup list`, `backup schedule`, `put-back` and `fleet`."""

from __future__ import annotations

from rich.console import Console

from orchestrator.adapters.screen.layout import (
    print_lines,
    print_rows,
)
from orchestrator.core.backups.host_changes import file_state_rows
from orchestrator.core.report.backups import BackupList, PutBackPlan, ScheduleChange, backup_rows, wal_lines
from orchestrator.core.report.fleet import FleetResult, fleet_footer, fleet_rows


def print_backups(console: Console, listing: BackupList) -> None:
    print_rows(console, backup_rows(listing.backups, listing.coverages) or (("no backups here",),))
    if listing.coverages:
        print_lines(console, wal_lines(listing.coverages))


def print_schedule_change(console: Console, change: ScheduleChange) -> None:
    print_lines(console, change.diffs)
    if not change.plan:
        print_lines(console, ("nothing to change: the schedule is already in place",))


def print_put_back(console: Console, planned: PutBackPlan) -> None:
    print_rows(console, file_state_rows(planned.states, planned.not_in_archive))
    if not planned.plan:
        print_lines(console, ("nothing to write: every path is as in the archive",))


def print_fleet(console: Console, result: FleetResult) -> None:
    print_rows(console, fleet_rows(result.clusters))
    print_lines(console, (fleet_footer(result.clusters),))
