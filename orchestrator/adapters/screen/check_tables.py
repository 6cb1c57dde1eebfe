"""Draws what the checks found, and the failure of a command, on a console."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.pieces import (
    WIDEST,
    print_columns,
    print_indented,
    print_next,
    print_text,
)
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.core.report.findings import CLUSTER, findings_footer, gathered, remedy_words
from orchestrator.core.text import printable, strip_controls
from orchestrator.errors import OrchestratorError

LEAST_FINDING = 70
"""The narrowest terminal, without the names in a row, that has room for the text of a finding beside them."""
_SEVERITY_STYLES = {Severity.BLOCK: "bold red", Severity.WARN: "yellow", Severity.INFO: "cyan"}


def print_findings(console: Console, findings: Sequence[Finding], hosts: Sequence[str] = ()) -> None:
    """Print what `check` found on these hosts, blockers first, and how many hosts are well."""
    if findings:
        print_finding_rows(console, findings)
        console.print()
    console.print(findings_footer(findings, hosts))


def print_finding_rows(console: Console, findings: Iterable[Finding]) -> None:
    """Print a row for each finding. If its text has no room beside the names, it is below them."""
    found = tuple(gathered(findings))
    names = max(min(len(whose), WIDEST) + len(finding.name) for whose, finding in found)
    is_narrow = console.width - names < LEAST_FINDING
    rows: list[tuple[str | Text, ...]] = []
    for whose, finding in found:
        severity = Text(finding.severity.value, style=_SEVERITY_STYLES[finding.severity])
        remedy = remedy_words(finding)
        texts = (printable(finding.what), *((f"-> {remedy}",) if remedy else ()))
        if is_narrow:
            where = "" if whose == CLUSTER else f": {whose}"
            rows += [(severity, f"{finding.name}{where}"), *(("", text) for text in texts)]
        else:
            rows += [(severity, whose, finding.name, texts[0]), *(("", "", "", text) for text in texts[1:])]
    print_columns(console, rows)


def print_down(console: Console, down: Mapping[str, Sequence[str]]) -> None:
    """Print what runs have stopped and not started again."""
    if down:
        from orchestrator.core.report.down import DOWN_LABEL, down_lines  # loads plans, which `check` does not need

        for line in down_lines(down):
            print_text(console, line, f"{DOWN_LABEL}: ", "bold red")


def print_error(console: Console, error: OrchestratorError, following: str = "", log: str = "") -> None:
    """Print a failure: what, where and why, then the command that continues from here."""
    first, *others = strip_controls(error.message).splitlines() or [""]
    print_text(console, first, "error: ", "bold red")
    print_indented(console, others)
    print_down(console, error.down or {})
    if error.details:
        console.print(Text(f"details: {error.details}", style="dim"), soft_wrap=True)
    if log:
        console.print(Text(f"log: {log}", style="dim"), soft_wrap=True)
    if following:
        print_next(console, following)
