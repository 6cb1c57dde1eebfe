"""Prints the results of the commands that read objects from snapshots and the WAL."""

from rich.console import Console

from orchestrator.adapters.screen.layout import (
    print_pairs,
    print_preformatted,
    print_rows,
)
from orchestrator.core.report.changes.action_lines import list_lines
from orchestrator.core.report.changes.writes import ChangesResult, change_rows
from orchestrator.core.report.objects.contents import ObjectCounts, ObjectList, SnapshotDiff, change_lines


def print_listing(console: Console, listing: ObjectCounts | ObjectList) -> None:
    print_rows(console, listing.rows())


def print_diff(console: Console, diff: SnapshotDiff) -> None:
    print_preformatted(console, change_lines(diff.rows, diff.changed))


def print_changes(console: Console, result: ChangesResult) -> None:
    """Print the newest action last, next to the prompt."""
    if result.lists_writes and result.changes.changes:
        print_rows(console, change_rows(result.changes))
        console.print()
    print_pairs(console, result.lines())
    if not result.lists_writes:
        print_preformatted(console, list_lines(result.changes.actions, folds_periodic=result.folds_periodic))
