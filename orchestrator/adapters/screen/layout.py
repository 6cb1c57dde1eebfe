"""Layout helpers for console output: headings, labelled values, columns and unwrapped lines."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import zip_longest
from textwrap import wrap

from rich.console import Console
from rich.text import Text

from orchestrator.core.report.output import Lines, Summary
from orchestrator.core.text import printable, strip_controls

MAX_COLUMN_WIDTH = 24
"""On a terminal, no column except the last is wider than this many characters."""
MIN_TEXT_WIDTH = 20
"""On a terminal, the last column is at least this many characters wide."""
MAX_TERMINAL_WIDTH = 1_000
"""A wider console is assumed to be a file or a pipe, and its text is not wrapped."""
_UNBREAKABLE = re.compile(
    r"""
      `[^`]+`
    | (?:^|(?<=[:>;]\ )|(?<=see\ )) (?:\w+=\S+\ )?    # a command, up to the end of its clause
      (?:orchestrator|kubectl|etcdctl|systemctl|journalctl|crictl|kubeadm\ certs|ssh(?:-key\w+)?|mv|pipx?)\ [^;]+
    | --(?:override|without|destroyed|gone|late|at|strategy|snapshot)\ \S+
    | '[/~][^']*'
    | /[^\s/,;:]+ (?:\ (?!/)[^\s/,;:]+){1,2} (?=/)    # a directory with spaces in its name
    """,
    re.VERBOSE,
)
_GLUE = "\0"


def print_text(console: Console, text: str, label: str = "", label_style: str = "", style: str = "") -> None:
    """Print a label followed by a text. On a terminal, the text wraps between words and is indented past the label."""
    is_terminal = console.width <= MAX_TERMINAL_WIDTH
    fragments = _wrap_lines(text, max(MIN_TEXT_WIDTH, console.width - len(label))) if is_terminal else [text]
    for number, fragment in enumerate(fragments or [""]):
        prefix = " " * _indent(len(label), fragment, console) if number else label
        console.print(Text.assemble((prefix, label_style), (fragment, style)), soft_wrap=True)


def print_pairs(console: Console, lines: Lines) -> None:
    """Print aligned labels and values, without indentation. A command is never wrapped, so that it can be copied."""
    width = max(len(label) for label, _ in lines)
    for label, value in lines:
        prefix, text = label.ljust(width + 2), printable(value)
        if label == "next":
            print_next_command(console, value)
        elif value.startswith(("orchestrator ", "kubectl ", "ssh ")):
            console.print(Text.assemble((prefix, "dim"), text), soft_wrap=True)
        else:
            print_text(console, text, prefix, "dim")


def print_summary(console: Console, summary: Summary) -> None:
    print_pairs(console, summary.lines())


def print_lines(console: Console, lines: Iterable[str]) -> None:
    """Print each line without wrapping it."""
    for line in lines:
        console.print(Text(printable(line)), soft_wrap=True)


def print_preformatted(console: Console, lines: Iterable[str]) -> None:
    """Print lines with significant whitespace, such as a diff, without wrapping or reformatting them."""
    # Write to the file directly, because rich would take a minute for a large diff.
    console.file.writelines(f"{strip_controls(line)}\n" for line in lines)
    console.file.flush()


def print_next_command(console: Console, command: str, label: str = "next: ") -> None:
    """Print the command that the operator should run next, on one line, or say that there is none."""
    if not command:
        print_text(console, "No command is known that fixes this by itself.")
        return
    console.print(Text.assemble((label, "bold"), printable(command)), soft_wrap=True)


def print_rows(console: Console, rows: Iterable[Sequence[str]]) -> None:
    """Print a table whose first row is a dim header. Nothing is wrapped, so that any value can be copied."""
    table = [[printable(value) for value in row] for row in rows]
    widths = [max(len(row[column]) for row in table) for column in range(len(table[0]))]
    for number, row in enumerate(table):
        line = "  ".join(value.ljust(width) for value, width in zip(row, widths, strict=True)).rstrip()
        console.print(Text(f"  {line}", style="" if number else "dim"), soft_wrap=True)


def table_width(rows: Sequence[Sequence[str]]) -> int:
    """Return the width that ``print_rows`` needs."""
    return sum(2 + max(map(len, column)) for column in zip(*rows, strict=True))


def print_heading(console: Console, text: str) -> None:
    """Print a blank line and a bold heading."""
    console.print()
    console.print(Text(text, style="bold"), soft_wrap=True)


def print_labelled(console: Console, lines: Lines, indent: int = 2) -> None:
    """Print dim labels and their values as two columns."""
    print_columns(console, [(Text(label, style="dim"), value) for label, value in lines], indent=indent)


def print_columns(
    console: Console, rows: Iterable[Sequence[str | Text]], min_widths: Sequence[int] = (), indent: int = 2
) -> None:
    """Print rows as columns that are two spaces apart. ``min_widths`` has the minimum widths of the first columns.

    On a terminal, long texts wrap between words. If a word, such as a path, is too long for its column, no line break
    is inserted into it, so that it can still be copied.
    """
    table = [[cell if isinstance(cell, Text) else Text(cell) for cell in row] for row in rows]
    if not table:
        return
    is_terminal = console.width <= MAX_TERMINAL_WIDTH
    widths = [max(len(row[column]) for row in table) for column in range(len(table[0]) - 1)]
    widths = [min(width, MAX_COLUMN_WIDTH) if is_terminal else width for width in widths]
    widths = [max(pair) for pair in zip_longest(widths, min_widths, fillvalue=0)]
    widths.append(max(MIN_TEXT_WIDTH, console.width - indent - sum(widths) - 2 * len(widths)))
    for row in table:
        cells = [_wrap_lines(cell.plain, width) for cell, width in zip(row, widths, strict=True)]
        for fragments in zip_longest(*cells, fillvalue=""):
            line = Text(" " * indent)
            for cell, fragment, width in zip(row, fragments, [*widths[:-1], 0], strict=True):
                line.append(
                    fragment.rjust(width) if cell.justify == "right" else fragment.ljust(width), style=cell.style
                )
                line.append("  ")
            line.rstrip()
            text = line.plain.lstrip()
            spaces = len(line) - len(text)
            console.print(line[spaces - _indent(spaces, text, console) :], soft_wrap=True)


def _indent(wanted: int, text: str, console: Console) -> int:
    """Return less than the wanted indentation if a long path or command then fits on the line."""
    return min(wanted, console.width - len(text)) if len(text) <= console.width else wanted


def _wrap_lines(text: str, width: int) -> list[str]:
    """Wrap a text into lines of at most ``width`` characters. A word, a path or a command is never split."""
    glued = (_UNBREAKABLE.sub(lambda span: span[0].replace(" ", _GLUE), line) for line in text.splitlines())
    return [
        wrapped_line.replace(_GLUE, " ")
        for line in glued
        for wrapped_line in wrap(line, width, break_long_words=False, break_on_hyphens=False, replace_whitespace=False)
    ]
