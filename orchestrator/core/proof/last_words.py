"""Why a member does not answer: the last words of its etcd, if it has ended. Pure."""

from __future__ import annotations

import re

MOST = 200
"""Characters of a host's log in one reason."""
_LINE_MAX = 20_000  # the pattern takes 250 bytes of memory for each character
_VALUE = r'"{}":"((?:\\.|[^"\\])*)"'


def no_answer(last_words: str) -> str:
    """Say that a member does not answer. ``last_words`` is the newest fatal line of its log; empty if there is none."""
    why = " ".join(_message(last_words[:_LINE_MAX]).split())
    return f"etcd has ended: {why[:MOST]}" if why else "no answer on the peer port yet"


def _message(line: str) -> str:
    """The message and the error of a line as etcd writes it: JSON, which Docker wraps in JSON, or plain text."""
    text = re.sub(r"\\(.)", r"\1", line) if '"log":"' in line else line
    parts = [match[1] for name in ("msg", "error") if (match := re.search(_VALUE.format(name), text))]
    return ": ".join(parts).replace('\\"', '"') or line
