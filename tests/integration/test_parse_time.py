"""Every parser of host output takes linear time on long input."""

import time

import pytest

from tests.support.hostile_hosts import (
    HOSTILE_STRINGS,
    PARSERS,
)

CPU_LIMIT_S = 10.0
"""The limit for 50,000 characters. A linear parser needs milliseconds; a quadratic one needs minutes."""


@pytest.mark.full
@pytest.mark.parametrize("name", PARSERS)
def test_long_input_is_parsed_quickly(name: str) -> None:
    for word in HOSTILE_STRINGS:
        start_s = time.process_time()
        PARSERS[name].call(word * (50_000 // max(1, len(word))))
        assert time.process_time() - start_s < CPU_LIMIT_S, word
