"""A real shell parses a quoted word back to the original."""

import subprocess

import pytest

from orchestrator.core.text import shell_line


@pytest.mark.parametrize(
    "word",
    ["plain", "two words", "it's", "a\nb\tc", "o'clock\n", "back\\slash\n", "é\n", "\x7f\u202e", "", "$HOME `x`"],
)
def test_quoted_word_round_trips_through_shell(word: str) -> None:
    line = f"printf %s {shell_line((word,))}"
    assert subprocess.run(["bash", "-c", line], capture_output=True, check=True).stdout.decode() == word
    assert shell_line((word,)).isprintable()
