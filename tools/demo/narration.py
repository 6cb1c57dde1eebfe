"""Print the demo's own text, so that a terminal of 80 columns breaks no word."""

import shlex
import textwrap
from collections.abc import Sequence

COLUMNS = 80
_CONTINUED = " \\"


def wrapped(text: str, label: str = "") -> str:
    """Wrap a text between words, and indent it past its label."""
    return textwrap.fill(
        text,
        COLUMNS,
        initial_indent=label,
        subsequent_indent=" " * len(label),
        break_long_words=False,
        break_on_hyphens=False,
    )


def say(text: str, label: str = "") -> None:
    print(wrapped(text, label), flush=True)


def command_lines(argv: Sequence[str], prompt: str) -> str:
    """Return a command as a shell accepts it. A long command continues on the next line, before an option."""
    parts = [prompt + argv[0]]
    for word in map(shlex.quote, argv[1:]):
        if word.startswith("-"):
            parts.append(word)
        else:
            parts[-1] += f" {word}"
    lines = [parts[0]]
    for part in parts[1:]:
        if len(f"{lines[-1]} {part}{_CONTINUED}") <= COLUMNS:
            lines[-1] += f" {part}"
        else:
            lines.append(f"    {part}")
    return f"{_CONTINUED}\n".join(lines)
