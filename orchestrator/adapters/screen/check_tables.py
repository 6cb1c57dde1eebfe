"""Prints the result of `check`: its findings, the state of the cluster and the verdict."""

import re
from dataclasses import replace

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.finding_tables import print_finding_rows
from orchestrator.adapters.screen.layout import (
    print_next_command,
    print_rows,
    print_text,
)
from orchestrator.core.diagnosis.advice import OTHERWISE, Diagnosis
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.report.check.cluster_state import candidate_rows, state_rows
from orchestrator.core.report.check.result import CheckResult
from orchestrator.core.text import printable, quote_readably, strip_controls
from orchestrator.errors import NextStep, Render

_WORD = re.compile(r"(?:\$\([^)]*\)|\S)+")
_CONTINUATION = " \\"
_INDENT = " " * 8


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
    if diagnosis.candidates:
        print_rows(console, candidate_rows(diagnosis.state))
        console.print()
    for sentence in diagnosis.sentences:
        print_text(console, printable(sentence))
    steps = list(diagnosis.choices)
    if diagnosis.next_step and render(diagnosis.next_step):
        # Waiting for a machine loses nothing, so it comes before the commands that give the machine up.
        is_first = diagnosis.verdict.if_lost or diagnosis.verdict.stale
        steps.insert(0 if is_first else len(steps), ("next", diagnosis.next_step))
    for label, step in sorted(steps, key=lambda choice: choice[0] == OTHERWISE):
        _print_step(console, step, render, f"{label}: ")
    if diagnosis.evidence:
        console.print()
        print_text(console, "Evidence, most relevant first:", style="bold")
    for evidence in diagnosis.evidence:
        print_text(console, printable(evidence.what), "- ")
        if undo := diagnosis.undo(evidence):
            _print_step(console, undo, render, "  to undo: ")


def _print_step(console: Console, step: NextStep, render: Render, label: str) -> None:
    """Print the `ssh` calls as one command, which stops at the first error."""
    if not step.commands:
        print_next_command(console, render(step), label)
        return
    calls = [(part, command) for part in (step, *step.then) for command in part.commands]
    for number, (part, command) in enumerate(calls, 1):
        words = [*map(quote_readably, part.arguments), *_words(command)]
        if number < len(calls):
            text = Text(_fold(label + part.command, [*words, "&&"], console.width) + _CONTINUATION)
        else:
            text = Text(_fold(label + part.command, words, console.width))
        text.stylize("bold", 0, len(label))
        console.print(text, soft_wrap=True)
        label = " " * len(label)


def _words(command: str) -> list[str]:
    has_inner_quotes = re.search(r"""['"\\]""", command[1:-1])  # there, a space may be part of a name
    return [command] if has_inner_quotes else _WORD.findall(command)


def _fold(start: str, words: list[str], width: int) -> str:
    """Continue a long command with backslashes, which the shell of the laptop or of the host removes."""
    lines = [start]
    for word in map(strip_controls, words):
        if len(f"{lines[-1]} {word}{_CONTINUATION}") <= width:
            lines[-1] += f" {word}"
        else:
            lines.append(_INDENT + word)
    return f"{_CONTINUATION}\n".join(lines)
