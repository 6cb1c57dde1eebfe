"""Prints the error of a failed command."""

import re
from collections.abc import Mapping, Sequence

from rich.console import Console

from orchestrator.adapters.screen.layout import (
    print_lines,
    print_next_command,
    print_text,
    print_whole,
)
from orchestrator.core.report.runs.down import DOWN_LABEL, down_lines
from orchestrator.core.text import printable
from orchestrator.errors import OrchestratorError, Render, render_nothing

_OWN_LINE_BREAK = re.compile(r"\n(?=  )(?! *(?:next|then|or):)")
"""Our own continuation lines are indented and are not suggestions. Any other newline comes from untrusted text."""


def print_stopped_components(console: Console, down: Mapping[str, Sequence[str]]) -> None:
    """Print the components that a restore has stopped and not yet restarted. ``down`` lists them by host."""
    for line in down_lines(down):
        print_text(console, line, f"{DOWN_LABEL}: ", "bold red")


def print_error(
    console: Console, error: OrchestratorError, next_command: str = "", log: str = "", render: Render = render_nothing
) -> None:
    print_error_text(console, error, log)
    if error.tasks:
        console.print()
    for task in error.tasks:
        print_text(console, printable(task.text))
        if task.step and (command := render(task.step)):
            print_whole(console, command, "  ")
    print_next_command(console, next_command)


def print_error_text(console: Console, error: OrchestratorError, log: str = "") -> None:
    first_line, *other_lines = _OWN_LINE_BREAK.split(error.message.rstrip())
    print_text(console, first_line, "error: ", "bold red")
    print_lines(console, other_lines)
    print_stopped_components(console, error.down or {})
    if error.details:
        print_whole(console, error.details, "details: ", "dim", "dim")
    if log:
        print_whole(console, log, "log: ", "dim", "dim")
