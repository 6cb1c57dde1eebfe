"""The Containerfile, as far as it can be checked without a container engine."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from tests.support.containerfile import LINES, RUNS
from tools.docs.markdown import ROOT, read


def test_it_runs_as_an_ordinary_user() -> None:
    words = [word for word, _ in LINES]
    assert words[0] == "FROM"
    assert ("USER", "operator") in LINES
    assert words.index("USER") > max(number for number, word in enumerate(words) if word in ("RUN", "COPY"))
    assert LINES[-1] == ("ENTRYPOINT", '["orchestrator"]')


@pytest.mark.parametrize("command", RUNS)
def test_every_command_is_sound_shell(command: str) -> None:
    subprocess.run(("sh", "-n"), input=command, text=True, check=True)
    if shutil.which("shellcheck"):
        subprocess.run(("shellcheck", "--shell=sh", "-"), input=f"{command}\n", text=True, check=True)


def test_what_is_copied_is_in_the_context() -> None:
    copied = [path for word, rest in LINES if word == "COPY" for path in rest.split()[:-1]]
    allowed = [line[1:] for line in read(ROOT / ".dockerignore").splitlines() if line.startswith("!")]
    assert copied == allowed
    assert (ROOT / copied[-1]).exists()
