"""A script's values stay data in a real shell."""

from __future__ import annotations

import subprocess

import pytest

from orchestrator.core.model.header import assignments


@pytest.mark.parametrize("value", ["a b", "$(id)", "`id`", "it's", 'a"b', "a\nb", "*", "", "~", "-n"])
def test_value_stays_data(value: str) -> None:
    text = assignments({"x": value})
    ended = subprocess.run(["sh", "-c", f'{text}printf %s "$x"'], capture_output=True, text=True, check=True)
    assert ended.stdout == value
