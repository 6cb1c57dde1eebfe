"""Prints the result of `check`: its findings, the state of the cluster and the verdict."""

from __future__ import annotations

from dataclasses import replace

from rich.console import Console

from orchestrator.adapters.screen.finding_tables import print_finding_rows
from orchestrator.adapters.screen.layout import (
    print_next_command,
    print_rows,
    print_text,
)
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.report.check import CheckResult
from orchestrator.core.report.cluster_state import state_rows
from orchestrator.core.text import printable
from orchestrator.errors import Render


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
