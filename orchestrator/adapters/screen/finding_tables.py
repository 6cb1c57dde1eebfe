"""Prints the findings of checks: blockers, warnings and information."""

from collections.abc import Iterable

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.layout import MAX_COLUMN_WIDTH, print_columns
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.findings import CLUSTER_LABEL, format_remedy, group_findings
from orchestrator.core.text import printable

MIN_FINDING_TEXT_WIDTH = 70
"""A finding's text is printed beside the host and check names only if this many columns remain for it."""

_SEVERITY_STYLES = {Severity.BLOCK: "bold red", Severity.WARN: "yellow", Severity.INFO: "cyan"}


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
