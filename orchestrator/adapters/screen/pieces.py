"""What the tables of a report are made of: headings, labels, grids, lines that are never wrapped."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import zip_longest
from textwrap import wrap
from typing import TYPE_CHECKING

from rich.console import Console
from rich.text import Text

from orchestrator.core.text import printable, strip_controls

if TYPE_CHECKING:
    from orchestrator.core.report.plan import Lines

WIDEST = 24
"""The widest column but the last, on a terminal, in characters."""
MIN_TEXT = 20
"""The narrowest last column, on a terminal."""
MOST_COLUMNS = 1_000
"""No terminal is wider. What has more columns is a file or a pipe, where nothing is wrapped."""


def print_text(console: Console, text: str, label: str = "", label_style: str = "", style: str = "") -> None:
    """Print a text behind its label. On a terminal it wraps between words, and all lines begin behind the label."""
    is_terminal = console.width <= MOST_COLUMNS
    pieces = _wrapped(text, max(MIN_TEXT, console.width - len(label))) if is_terminal else [text]
    for number, piece in enumerate(pieces or [""]):
        start = " " * len(label) if number else label
        console.print(Text.assemble((start, label_style), (piece, style)), soft_wrap=True)


def print_pairs(console: Console, lines: Lines) -> None:
    """Print labels and values. A command is on one line, so that it can be copied."""
    width = max(len(label) for label, _ in lines)
    for label, value in lines:
        start, text = label.ljust(width + 2), printable(value)
        if label == "next" or value.startswith("orchestrator "):
            console.print(Text.assemble((start, "dim"), text), soft_wrap=True)
        else:
            print_text(console, text, start, "dim")


def print_lines(console: Console, lines: Iterable[str]) -> None:
    """Print the lines unchanged, one below the other."""
    for line in lines:
        console.print(Text(printable(line)), soft_wrap=True)


def print_indented(console: Console, lines: Iterable[str]) -> None:
    """Print lines whose blanks mean something. Only their author can say where a line ends."""
    console.file.writelines(f"{strip_controls(line)}\n" for line in lines)  # rich would take a minute for a large diff
    console.file.flush()


def print_next(console: Console, command: str) -> None:
    console.print(Text.assemble(("next: ", "bold"), printable(command)), soft_wrap=True)


def print_rows(console: Console, rows: Iterable[Sequence[str]]) -> None:
    """Print a dim heading and the rows below it, in columns. Never wrapped, so that any value can be copied."""
    found = [[printable(value) for value in row] for row in rows]
    widths = [max(len(row[column]) for row in found) for column in range(len(found[0]))]
    for number, row in enumerate(found):
        line = "  ".join(value.ljust(width) for value, width in zip(row, widths, strict=True)).rstrip()
        console.print(Text(f"  {line}", style="" if number else "dim"), soft_wrap=True)


def heading(console: Console, text: str) -> None:
    console.print()
    console.print(Text(text, style="bold"))


def print_labelled(console: Console, lines: Lines, indent: int = 2) -> None:
    """Print labels and values."""
    print_columns(console, [(Text(label, style="dim"), value) for label, value in lines], indent=indent)


def print_columns(
    console: Console, rows: Iterable[Sequence[str | Text]], least: Sequence[int] = (), indent: int = 2
) -> None:
    """Print rows in columns, two blanks apart; the first columns are at least as wide as ``least`` says.

    On a terminal long texts wrap between words. A word that is too long for its column, such as a path, is never cut:
    the terminal wraps it, so that it can be copied.
    """
    found = [[it if isinstance(it, Text) else Text(it) for it in row] for row in rows]
    if not found:
        return
    is_terminal = console.width <= MOST_COLUMNS
    widths = [max(len(row[column]) for row in found) for column in range(len(found[0]) - 1)]
    widths = [min(width, WIDEST) if is_terminal else width for width in widths]
    widths = [max(pair) for pair in zip_longest(widths, least, fillvalue=0)]
    widths.append(max(MIN_TEXT, console.width - indent - sum(widths) - 2 * len(widths)))
    for row in found:
        cells = [_wrapped(cell.plain, width) for cell, width in zip(row, widths, strict=True)]
        for pieces in zip_longest(*cells, fillvalue=""):
            line = Text(" " * indent)
            for cell, piece, width in zip(row, pieces, [*widths[:-1], 0], strict=True):
                line.append(piece.rjust(width) if cell.justify == "right" else piece.ljust(width), style=cell.style)
                line.append("  ")
            line.rstrip()
            console.print(line, soft_wrap=True)


def _wrapped(text: str, width: int) -> list[str]:
    """Lines of at most this width, unless a word is longer."""
    return [
        it
        for line in text.splitlines()
        for it in wrap(line, width, break_long_words=False, break_on_hyphens=False, replace_whitespace=False)
    ]
