"""Explain why an etcd member does not respond, using the last fatal line in its log."""

from __future__ import annotations

import re

MAX_REASON_CHARS = 200
"""How many characters of etcd's log message an explanation quotes at most."""
_MAX_LINE_CHARS = 20_000  # matching _JSON_STRING_FIELD takes 250 bytes of memory per character
_JSON_STRING_FIELD = r'"{}":"((?:\\.|[^"\\])*)"'


def explain_no_response(fatal_log_line: str) -> str:
    """Return the reason to show for a member that does not respond.

    ``fatal_log_line`` is the newest fatal line in the member's log. It is empty if there is none.
    """
    message = " ".join(_extract_message(fatal_log_line[:_MAX_LINE_CHARS]).split())
    return f"etcd has exited: {message[:MAX_REASON_CHARS]}" if message else "no response on the peer port yet"


def _extract_message(line: str) -> str:
    """Extract the message and the error from a log line.

    The line may be JSON, JSON inside Docker's JSON log format, or plain text.
    """
    text = re.sub(r"\\(.)", r"\1", line) if '"log":"' in line else line
    parts = [match[1] for name in ("msg", "error") if (match := re.search(_JSON_STRING_FIELD.format(name), text))]
    return ": ".join(parts).replace('\\"', '"') or line
