"""Prints the result of a run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rich.console import Console, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from orchestrator.adapters.screen.layout import print_heading, print_labelled, print_summary
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.core.model.proof import RestoredState
from orchestrator.core.proof.evidence import Evidence, StaleKind
from orchestrator.core.report.evidence import evidence_lines, member_rows, resource_rows, stale_lines
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.report.result import CompletedRun


def print_result(console: Console, run: CompletedRun | PlanPreview) -> None:
    """Print the result of a run, or its plan after `--dry-run`."""
    if isinstance(run, PlanPreview):
        print_plan(console, run)
        return
    if run.evidence and run.plan.restored:
        print_evidence(console, run.plan.restored, run.evidence)
    print_summary(console, run)


def print_evidence(console: Console, restored: RestoredState, evidence: Evidence) -> None:
    """Print what the restored cluster contains, by etcd member and by resource, and which objects may be stale.

    ``restored`` is the state that every member should report, and ``evidence`` is what was read from the cluster.
    """
    print_heading(console, "What the restored cluster holds")
    tables = [member_rows(evidence, restored)] if evidence.members else []
    tables += [resource_rows(evidence)] if evidence.resources else []
    for rows in tables:
        console.print(_number_table(rows))
        console.print()
    print_labelled(console, evidence_lines(evidence))
    for kind in StaleKind:
        for line in stale_lines(evidence, kind):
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
