"""Split a line into words as `shlex.split(line, comments=True)` does, which takes quadratic time for a long word."""

import re

from orchestrator.reasons import InvalidValueError

_PIECE = re.compile(
    r"""
      (?P<space>[ \t]+)
    | (?P<comment>\#.*)
    | (?P<plain>[^ \t\#'"\\]+)
    | \\(?P<escaped>.)
    | '(?P<single_quoted>[^']*)'
    | "(?P<double_quoted>(?:[^"\\]++|\\.)*+)"
    | (?P<unclosed>.)
    """,
    re.VERBOSE,
)
_ESCAPE_IN_QUOTES = re.compile(r'\\(["\\])')


def split_words(line: str) -> list[str]:
    """Return the words of a line without line breaks, unquoted and up to any comment. Raises ValueError."""
    words: list[list[str]] = [[]]  # the pieces of each word, as `a="b c"` has two
    for piece in _PIECE.finditer(line):
        match piece.lastgroup:
            case "unclosed":
                raise InvalidValueError("a quote is not closed")
            case "space" | "comment":
                words.append([])
            case "double_quoted":
                words[-1].append(_ESCAPE_IN_QUOTES.sub(r"\1", piece["double_quoted"]))
            case str(kind):
                words[-1].append(piece[kind])
    return ["".join(pieces) for pieces in words if pieces]
