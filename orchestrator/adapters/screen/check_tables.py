"""Prints the findings of checks (blockers, warnings and information), and the error of a failed command."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.layout import (
    MAX_COLUMN_WIDTH,
    print_columns,
    print_next_command,
    print_preformatted,
    print_rows,
    print_text,
)
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.check import CheckResult
from orchestrator.core.report.cluster_state import state_rows
from orchestrator.core.report.down import DOWN_LABEL, down_lines
from orchestrator.core.report.findings import CLUSTER_LABEL, format_remedy, group_findings
from orchestrator.core.text import printable, strip_controls
from orchestrator.errors import InterruptedRunError, NotConfirmedError, OrchestratorError, Render, UsageError

MIN_FINDING_TEXT_WIDTH = 70
"""A finding's text is printed beside the host and check names only if this many columns remain for it."""
_SEVERITY_STYLES = {Severity.BLOCK: "bold red", Severity.WARN: "yellow", Severity.INFO: "cyan"}


def print_check(console: Console, result: CheckResult) -> None:
    """Print what precedes the error, if there is one. `print_verdict` follows that."""
    if findings := result.further_findings:
        print_finding_rows(console, findings)
        console.print()
    if findings or result.diagnosis.verdict.step in (Remedy.NONE, Question.DOES_THE_REST_WORK):
        console.print(result.footer)


def print_verdict(console: Console, result: CheckResult) -> None:
    diagnosis = result.diagnosis
    if result.error and not result.error.is_lasting and diagnosis.next_step is None:
        diagnosis = replace(diagnosis, next_step=result.error.next_step)
    print_diagnosis(console, diagnosis, result.render)


def print_diagnosis(console: Console, diagnosis: Diagnosis, render: Render) -> None:
    console.print()
    print_rows(console, state_rows(diagnosis.state))
    console.print()
    for sentence in diagnosis.sentences:
        print_text(console, printable(sentence))
    for condition, step in diagnosis.choices:
        print_next_command(console, render(step), f"{condition}: ")
    if diagnosis.next_step and (command := render(diagnosis.next_step)):
        print_next_command(console, command)


def print_finding_rows(console: Console, findings: Iterable[Finding]) -> None:
    """Print a row for each finding. On a narrow terminal, the text goes below the host and check names."""
    grouped_findings = tuple(group_findings(findings))
    names_width = max(
        min(len(host_names), MAX_COLUMN_WIDTH) + len(finding.name) for host_names, finding in grouped_findings
    )
    is_narrow = console.width - names_width < MIN_FINDING_TEXT_WIDTH
    rows: list[tuple[str | Text, ...]] = []
    for host_names, finding in grouped_findings:
        severity = Text(finding.severity.value, style=_SEVERITY_STYLES[finding.severity])
        remedy = format_remedy(finding)
        texts = (printable(finding.what), *((f"-> {remedy}",) if remedy else ()))
        if is_narrow:
            host_suffix = "" if host_names == CLUSTER_LABEL else f": {host_names}"
            rows += [(severity, f"{finding.name}{host_suffix}"), *(("", text) for text in texts)]
        else:
            rows += [(severity, host_names, finding.name, texts[0]), *(("", "", "", text) for text in texts[1:])]
    print_columns(console, rows)


def print_stopped_components(console: Console, down: Mapping[str, Sequence[str]]) -> None:
    """Print the components that a restore has stopped and not yet restarted. ``down`` lists them by host."""
    for line in down_lines(down):
        print_text(console, line, f"{DOWN_LABEL}: ", "bold red")


def print_error(console: Console, error: OrchestratorError, next_command: str = "", log: str = "") -> None:
    print_error_text(console, error, log)
    if next_command or not isinstance(error, UsageError | NotConfirmedError | InterruptedRunError):
        print_next_command(console, next_command)


def print_error_text(console: Console, error: OrchestratorError, log: str = "") -> None:
    first_line, *other_lines = strip_controls(error.message).splitlines() or [""]
    print_text(console, first_line, "error: ", "bold red")
    print_preformatted(console, other_lines)
    print_stopped_components(console, error.down or {})
    if error.details:
        console.print(Text(f"details: {error.details}", style="dim"), soft_wrap=True)
    if log:
        console.print(Text(f"log: {log}", style="dim"), soft_wrap=True)
