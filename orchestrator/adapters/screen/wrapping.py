"""Where lines break, and how wide the columns of a table are.

A terminal breaks a long line in the middle of a word, so we break it first. A word, a path or a command is never split.
If it is wider than the terminal, it stays one line, so that it can still be copied.
"""

import re
from collections.abc import Sequence
from textwrap import wrap

MIN_TEXT_WIDTH = 20
"""No text is wrapped to fewer characters than this."""
GAP = 2
"""The spaces between two columns."""
_UNBREAKABLE = re.compile(
    r"""
      `[^`]+`
    | (?:(?<=,\ run:\ )|(?<=run\ there:\ )|(?<=as\ root:\ )) [^`;]+    # any command that a remedy announces
    | (?:^|(?<=[:>;]\ )|(?<=see\ )) (?:\w+=\S+\ )?    # a command, up to the end of its clause or sentence
      (?:orchestrator|kubectl|etcdctl|systemctl|journalctl|crictl|kubeadm\ certs|ssh(?:-key\w+)?|mv|echo|pipx?)
      \ (?:(?!(?<=\w\.)\ [A-Z])[^;])+
    | --(?:override|without|destroyed|gone|late|at|strategy|snapshot)\ \S+
    | \ +(?=next:)    # at the start of a line, this part of a name would look like a suggested command
    | '[/~][^']*'
    | /[^\s/,;:]+ (?:\ (?!/)[^\s/,;:]+){1,2} (?=/)    # a directory with spaces in its name
    """,
    re.VERBOSE,
)
_GLUE = "\0"


def wrap_lines(text: str, width: int) -> list[str]:
    """Wrap a text into lines of at most ``width`` characters, as far as its words, paths and commands allow."""
    glued = (_UNBREAKABLE.sub(lambda span: span[0].replace(" ", _GLUE), line) for line in text.splitlines())
    return [
        wrapped_line.replace(_GLUE, " ")
        for line in glued
        for wrapped_line in wrap(line, width, break_long_words=False, break_on_hyphens=False, replace_whitespace=False)
    ]


def fitting_indent(wanted: int, text: str, width: int) -> int:
    """Return less than the wanted indentation if a long path or command then fits on the line."""
    return min(wanted, width - len(text)) if len(text) <= width else wanted


def fit_line(line: str, width: int) -> list[str]:
    """Wrap a line that is too long. It keeps its indentation, and its continuations are indented further."""
    if len(line) <= width:
        return [line]
    text = line.lstrip()
    indent = len(line) - len(text)
    lines = []
    for number, fragment in enumerate(wrap_lines(text, max(MIN_TEXT_WIDTH, width - indent - GAP))):
        wanted = indent + GAP if number else indent
        lines.append(" " * fitting_indent(wanted, fragment, width) + fragment)
    return lines


def column_widths(rows: Sequence[Sequence[str]], width: int) -> list[int]:
    """Share ``width`` among the columns of a table whose first row is its header.

    Texts are wrapped first. If that is not enough, the longest names stick out of their columns.
    """
    columns = list(zip(*rows, strict=True))
    room = width - GAP * (len(columns) - 1)
    full_widths = [max(map(len, column)) for column in columns]
    if sum(full_widths) <= room:
        return full_widths

    room_before_last = room - min(full_widths[-1], MIN_TEXT_WIDTH)
    choices = [_useful_widths(column) for column in columns[:-1]]
    while sum(choice[-1] for choice in choices) > room_before_last:
        shrinkable = [choice for choice in choices if len(choice) > 1]
        if not shrinkable:
            break
        max(shrinkable, key=lambda choice: choice[-1]).pop()

    widths = [choice[-1] for choice in choices]
    for number, full_width in enumerate(full_widths[:-1]):
        if sum(widths) - widths[number] + full_width <= room_before_last:
            widths[number] = full_width
    room_for_last = max(room - sum(widths), MIN_TEXT_WIDTH)
    return [*widths, min(full_widths[-1], room_for_last)]


def _useful_widths(column: Sequence[str]) -> list[int]:
    """Return each width at which more of a column's wrapped cells fit, in ascending order. The header always fits."""
    header = column[0]
    return sorted({max(map(len, [header, *wrap_lines(cell, MIN_TEXT_WIDTH)])) for cell in set(column)})
