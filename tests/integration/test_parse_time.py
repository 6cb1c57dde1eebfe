"""No parser of host output needs more than linear time for long input."""

from __future__ import annotations

import time

import pytest

from tests.support.hostile_hosts import (
    PARSERS,
    WORDS,
)

PROCESSOR_S = 10.0
"""For 50,000 characters. A parser needs some milliseconds for it; one that is quadratic needs minutes."""


@pytest.mark.parametrize("name", PARSERS)
def test_long_words_take_no_long_time(name: str) -> None:
    for word in WORDS:
        began_s = time.process_time()
        PARSERS[name].call(word * (50_000 // max(1, len(word))))
        assert time.process_time() - began_s < PROCESSOR_S, word
