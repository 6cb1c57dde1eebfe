"""Describe failures for the operator. The text of Python's own exceptions is written for programmers."""

import re

from pydantic import ValidationError

CONNECTION_LOST = "the connection was lost"


class InvalidValueError(ValueError):
    """A ValueError whose message is worded for the operator."""


def reason_for(error: BaseException, otherwise: str) -> str:
    """Return our own message, the operating system's or the SSH peer's, and ``otherwise`` for any other error."""
    if type(error).__module__.partition(".")[0] in ("orchestrator", "asyncssh"):
        return re.sub(r"\[Errno -?\d+\] ", "", str(error)) or otherwise
    if isinstance(error, OSError) and error.strerror:
        reason = re.sub(r"^\[\w+(: \w+)?\] | \(_ssl\.c:\d+\)$", "", error.strerror)
        return f"{error.filename}: {reason}" if error.filename else reason
    return "no response in time" if isinstance(error, TimeoutError) else otherwise


def json_fault(error: ValueError) -> str:
    position = re.search(r"line (\d+) column (\d+)", str(error))
    return f"not valid JSON at line {position[1]}, column {position[2]}" if position else "not valid JSON"


def model_fault(error: ValidationError) -> str:
    """Describe the first key whose value fails a model's validation."""
    first = error.errors(include_url=False)[0]
    key = ".".join(str(part) for part in first["loc"])[:100] or "the document"
    return f"{key}: {'missing' if first['type'] == 'missing' else 'invalid value'}"
