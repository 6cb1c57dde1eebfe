"""A real shell does not interpret the values passed to a script."""

import subprocess

import pytest

from orchestrator.core.model.script_header import shell_assignments


@pytest.mark.parametrize("value", ["a b", "$(id)", "`id`", "it's", 'a"b', "a\nb", "*", "", "~", "-n"])
def test_value_is_not_interpreted(value: str) -> None:
    text = shell_assignments({"x": value})
    result = subprocess.run(["sh", "-c", f'{text}printf %s "$x"'], capture_output=True, text=True, check=True)
    assert result.stdout == value
