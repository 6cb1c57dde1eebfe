"""What a terminal shows after it has executed a program's output."""

from __future__ import annotations

import re

_PIECES = re.compile(r"\x1b\[\??[\d;]*[A-Za-z]|\n|\r|[^\x1b\n\r]+")


def lines_of(output: str) -> list[str]:
    """The lines on the screen, with their colours. Knows what rich writes: cursor up, erase line, return."""
    lines, row = [""], 0
    for piece in _PIECES.findall(output):
        if piece == "\n":
            row += 1
            lines += [""] * (row + 1 - len(lines))
        elif piece.startswith("\x1b") and piece.endswith("A"):
            row -= int(piece[2:-1] or 1)
        elif piece == "\x1b[2K":
            lines[row] = ""
        elif piece != "\r" and (piece.endswith("m") or not piece.startswith("\x1b")):
            lines[row] += piece
    return lines
