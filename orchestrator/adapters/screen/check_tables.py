"""Prints the findings of checks (blockers, warnings and information), and the error of a failed command."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.layout import (
    MAX_COLUMN_WIDTH,
    print_columns,
    print_next_command,
    print_preformatted,
    print_text,
)
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.down import DOWN_LABEL, down_lines
from orchestrator.core.report.findings import CLUSTER_LABEL, CheckResult, findings_footer, format_remedy, group_findings
from orchestrator.core.text import printable, strip_controls
from orchestrator.errors import InterruptedRunError, NotConfirmedError, OrchestratorError, UsageError

MIN_FINDING_TEXT_WIDTH = 70
"""A finding's text is printed beside the host and check names only if this many columns remain for it."""
_SEVERITY_STYLES = {Severity.BLOCK: "bold red", Severity.WARN: "yellow", Severity.INFO: "cyan"}


def print_check(console: Console, result: CheckResult) -> None:
    print_findings(console, result.findings, result.hosts)
    if not (result.error and result.diagnosis in result.error.message):
        print_text(console, result.diagnosis, "diagnosis: ")
    if result.next_step and not result.error:  # the error suggests the command
        print_next_command(console, result.render(result.next_step))


def print_findings(console: Console, findings: Sequence[Finding], hosts: Sequence[str] = ()) -> None:
    """Print the findings of `orchestrator check`, blockers first, and then how many hosts have no problems."""
    if findings:
        print_finding_rows(console, findings)
        console.print()
    console.print(findings_footer(findings, hosts))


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
    """Print an error's message and details, the path of the log, and the command to run next."""
    first_line, *other_lines = strip_controls(error.message).splitlines() or [""]
    print_text(console, first_line, "error: ", "bold red")
    print_preformatted(console, other_lines)
    print_stopped_components(console, error.down or {})
    if error.details:
        console.print(Text(f"details: {error.details}", style="dim"), soft_wrap=True)
    if log:
        console.print(Text(f"log: {log}", style="dim"), soft_wrap=True)
    if next_command or not isinstance(error, UsageError | NotConfirmedError | InterruptedRunError):
        print_next_command(console, next_command)
