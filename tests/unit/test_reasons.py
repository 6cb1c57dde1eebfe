"""Messages never quote Python's own exceptions."""

import pytest

from orchestrator.reasons import InvalidValueError, reason_for


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (InvalidValueError("it is too large"), "it is too large"),
        (ValueError("invalid literal for int()"), "it is damaged"),
        (OSError(13, "Permission denied", "/a"), "/a: Permission denied"),
        (OSError(1, "[SSL: BAD] certificate verify failed (_ssl.c:1)"), "certificate verify failed"),
        (TimeoutError(), "no response in time"),
    ],
)
def test_reason(error, reason):
    assert reason_for(error, "it is damaged") == reason
