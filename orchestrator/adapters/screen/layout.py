"""Layout helpers for console output: headings, labelled values, tables and lines.

Any text may contain a key, a name or a host's output. So only these functions start a line: they print a text's own
newlines and other control characters as visible characters.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate, zip_longest

from rich.console import Console
from rich.text import Text

from orchestrator.adapters.screen.wrapping import (
    GAP,
    MIN_TEXT_WIDTH,
    column_widths,
    fit_line,
    fitting_indent,
    wrap_lines,
)
from orchestrator.core.report.output import Lines, Summary
from orchestrator.core.text import ShellLine, one_line, printable

MAX_COLUMN_WIDTH = 24
"""On a terminal, no column except the last is wider than this many characters."""
MAX_TERMINAL_WIDTH = 1_000
"""A wider console is assumed to be a file or a pipe, and its text is not wrapped."""
_TABLE_INDENT = 2


def print_text(console: Console, text: str, label: str = "", label_style: str = "", style: str = "") -> None:
    """Print a label followed by a text. On a terminal, the text wraps between words and is indented past the label."""
    text = one_line(text)
    is_terminal = console.width <= MAX_TERMINAL_WIDTH
    fragments = wrap_lines(text, max(MIN_TEXT_WIDTH, console.width - len(label))) if is_terminal else [text]
    for number, fragment in enumerate(fragments or [""]):
        print_whole(console, fragment, " " * len(label) if number else label, label_style, style)


def print_whole(console: Console, text: str, label: str = "", label_style: str = "", style: str = "") -> None:
    """Print a path or a command on one line: beside its label, or below it if it fits only there."""
    text = one_line(text)
    label = one_line(label)
    indent = fitting_indent(len(label), text, console.width)
    if indent < len(label):
        if label.strip():
            console.print(Text(label.rstrip(), label_style))
        label = " " * indent
    console.print(Text.assemble((label, label_style), (text, style)), soft_wrap=True)


def print_pairs(console: Console, lines: Lines, style_by_label: Mapping[str, str] | None = None) -> None:
    """Print aligned labels and values, without indentation. A command is never wrapped, so that it can be copied."""
    width = max(len(label) for label, _ in lines)
    for label, value in lines:
        prefix = label.ljust(width + 2)
        if label == "next":
            print_next_command(console, value)
        elif isinstance(value, ShellLine):
            print_whole(console, value, prefix, "dim")
        else:
            print_text(console, printable(value), prefix, "dim", (style_by_label or {}).get(label, ""))


def print_summary(console: Console, summary: Summary) -> None:
    print_pairs(console, summary.lines())


def print_lines(console: Console, lines: Iterable[str], style: str = "") -> None:
    """Print lines of prose, each with its own indentation."""
    for line in lines:
        for fragment in fit_line(one_line(line), console.width):
            console.print(Text(fragment, style), soft_wrap=True)


def print_warning(console: Console, text: str) -> None:
    print_text(console, printable(text), "warning: ")


def print_preformatted(console: Console, lines: Iterable[str]) -> None:
    """Print lines with significant whitespace, such as a diff, without wrapping or reformatting them."""
    # Write to the file directly, because rich would take a minute for a large diff.
    console.file.writelines(f"{one_line(line)}\n" for line in lines)
    console.file.flush()


def print_next_command(console: Console, command: str, label: str = "next: ") -> None:
    """Print the command that the operator should run next, if there is one, on one line."""
    if command:
        console.print(Text.assemble((label, "bold"), one_line(command)), soft_wrap=True)


def print_rows(console: Console, rows: Iterable[Sequence[str]], *, has_numbers: bool = False) -> None:
    """Print a table whose first row is a dim header. ``has_numbers`` right-aligns all columns but the first."""
    table = [[printable(value) for value in row] for row in rows]
    widths = column_widths(table, console.width - _TABLE_INDENT)
    for number, row in enumerate(table):
        cells = [Text(value, style="" if number else "dim") for value in row]
        if has_numbers:
            for cell in cells[1:]:
                cell.justify = "right"
        _print_row(console, cells, widths, _TABLE_INDENT)


def print_numbers(console: Console, rows: Sequence[Sequence[str]]) -> None:
    """Print a table of numbers and a blank line. Columns that do not fit follow as a table with the same labels."""
    count = len(rows[0])
    while count > 2 and table_width([row[:count] for row in rows]) > console.width:
        count -= 1
    print_rows(console, [row[:count] for row in rows], has_numbers=True)
    console.print()
    if count < len(rows[0]):
        print_numbers(console, [(row[0], *row[count:]) for row in rows])


def table_width(rows: Sequence[Sequence[str]]) -> int:
    """Return the width that ``print_rows`` needs to print each row on one line."""
    return sum(GAP + max(map(len, column)) for column in zip(*rows, strict=True))


def print_heading(console: Console, text: str) -> None:
    """Print a blank line and a bold heading."""
    console.print()
    print_text(console, text, style="bold")


def print_labelled(console: Console, lines: Lines, indent: int = 2) -> None:
    """Print dim labels and their values as two columns."""
    print_columns(console, [(Text(label, style="dim"), value) for label, value in lines], indent=indent)


def print_columns(
    console: Console, rows: Iterable[Sequence[str | Text]], min_widths: Sequence[int] = (), indent: int = 2
) -> None:
    """Print rows without a header as columns. ``min_widths`` has the minimum widths of the first columns."""
    table = [[_cell(cell) for cell in row] for row in rows]
    if not table:
        return
    is_terminal = console.width <= MAX_TERMINAL_WIDTH
    widths = [max(len(row[column]) for row in table) for column in range(len(table[0]) - 1)]
    widths = [min(width, MAX_COLUMN_WIDTH) if is_terminal else width for width in widths]
    widths = [max(pair) for pair in zip_longest(widths, min_widths, fillvalue=0)]
    widths.append(max(MIN_TEXT_WIDTH, console.width - indent - sum(widths) - GAP * len(widths)))
    for row in table:
        _print_row(console, row, widths, indent)


def _cell(content: str | Text) -> Text:
    if isinstance(content, str):
        return Text(one_line(content), no_wrap=isinstance(content, ShellLine))
    return Text(one_line(content.plain), content.style, justify=content.justify)


def _print_row(console: Console, row: Sequence[Text], widths: Sequence[int], indent: int) -> None:
    """Print cells side by side, each wrapped in its column.

    If a name sticks out of its column, the row continues on the next line, as in `df`. If the last cell starts with a
    path that is too long for its column, that cell goes below the others.
    """
    starts = list(accumulate((width + GAP for width in widths[:-1]), initial=indent))
    cells = [_wrap_cell(cell, width) for cell, width in zip(row, widths, strict=True)]
    goes_below = bool(cells[-1]) and widths[-1] < len(cells[-1][0]) <= console.width
    if goes_below:
        cells[-1] = []
    for fragments in zip_longest(*cells, fillvalue=""):
        line = Text()
        for cell, fragment, start, width in zip(row, fragments, starts, widths, strict=True):
            if not fragment:
                continue
            padding = max(0, width - len(fragment)) if cell.justify == "right" else 0
            position = fitting_indent(start + padding, fragment, console.width)
            if line and len(line) + GAP > position:
                console.print(line, soft_wrap=True)
                line = Text()
            line.pad_right(position - len(line))
            line.append(fragment, style=cell.style)
        console.print(line, soft_wrap=True)
    if goes_below:
        print_cell = print_whole if row[-1].no_wrap else print_text
        print_cell(console, row[-1].plain, " " * (indent + GAP), style=str(row[-1].style))


def _wrap_cell(cell: Text, width: int) -> list[str]:
    return [cell.plain] if cell.no_wrap else wrap_lines(cell.plain, max(width, 1))
