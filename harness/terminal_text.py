"""Compute what a terminal displays for a command's output."""

import re

_TOKENS = re.compile(r"\x1b\[\??[\d;]*[A-Za-z]|\n|\r|[^\x1b\n\r]+")


def lines_of(output: str) -> list[str]:
    """Return the lines on the screen, with their colours. Handles rich's codes: cursor up, erase line, return."""
    lines, row = [""], 0
    for token in _TOKENS.findall(output):
        if token == "\n":
            row += 1
            lines += [""] * (row + 1 - len(lines))
        elif token.startswith("\x1b") and token.endswith("A"):
            row -= int(token[2:-1] or 1)
        elif token == "\x1b[2K":
            lines[row] = ""
        elif token != "\r" and (token.endswith("m") or not token.startswith("\x1b")):
            lines[row] += token
    return lines
