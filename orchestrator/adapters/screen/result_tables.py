"""Prints the result of a run."""

from rich.console import Console

from orchestrator.adapters.screen.layout import (
    print_heading,
    print_labelled,
    print_numbers,
    print_pairs,
    print_text,
    print_whole,
)
from orchestrator.adapters.screen.plan_tables import print_plan
from orchestrator.core.model.restored_state import RestoredState
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.report.runs.evidence import evidence_lines, member_rows, resource_rows, stale_lines
from orchestrator.core.report.runs.health import NOT_READY_LABEL, UNCONFIRMED_LABEL, WEBHOOK_LABEL
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.verification.evidence import Evidence, StaleKind


def print_result(console: Console, run: CompletedRun | PlanPreview) -> None:
    """Print the result of a run, or its plan after `--dry-run`."""
    if isinstance(run, PlanPreview):
        print_plan(console, run)
        return
    if run.evidence and run.plan.restored and run.is_verbose:
        print_evidence(console, run.plan.restored, run.evidence)
    elif run.evidence:
        _print_stale_objects(console, run.evidence, lists_all=run.is_verbose)
    styles = {}
    if run.health and not run.health.is_healthy:
        styles = {"result": "yellow", UNCONFIRMED_LABEL: "yellow", NOT_READY_LABEL: "red", WEBHOOK_LABEL: "red"}
    print_pairs(console, run.lines(), styles)


def print_evidence(console: Console, restored: RestoredState, evidence: Evidence) -> None:
    """Print what the restored cluster contains, by etcd member and by resource, and which objects may be stale.

    ``restored`` is the state that every member should report, and ``evidence`` is what was read from the cluster.
    """
    print_heading(console, "Contents of the restored cluster")
    tables = [member_rows(evidence, restored)] if evidence.members else []
    tables += [resource_rows(evidence)] if evidence.resources else []
    for rows in tables:
        print_numbers(console, list(rows))
    print_labelled(console, evidence_lines(evidence))
    _print_stale_objects(console, evidence, lists_all=True)
    console.print()


def _print_stale_objects(console: Console, evidence: Evidence, *, lists_all: bool) -> None:
    for kind in StaleKind:
        if lines := list(stale_lines(evidence, kind, lists_all=lists_all)):
            heading, *commands = lines
            print_text(console, heading, "  ")
            for command in commands:
                print_whole(console, command.lstrip(), "    ")
