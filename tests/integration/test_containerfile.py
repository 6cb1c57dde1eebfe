"""Checks of the Containerfile that need no container engine."""

import subprocess

import pytest

from tests.support.containerfile import LINES, RUNS
from tools.docs.markdown import ROOT, read


def test_image_runs_as_unprivileged_user() -> None:
    instructions = [instruction for instruction, _ in LINES]
    assert instructions[0] == "FROM"
    assert ("USER", "operator") in LINES
    assert instructions.index("USER") > max(
        number for number, instruction in enumerate(instructions) if instruction in ("RUN", "COPY")
    )
    assert LINES[-1] == ("ENTRYPOINT", '["orchestrator"]')


@pytest.mark.parametrize("command", RUNS)
def test_every_run_instruction_is_valid_shell(command: str) -> None:
    subprocess.run(("sh", "-n"), input=command, text=True, check=True)
    subprocess.run(("shellcheck", "--shell=sh", "-"), input=f"{command}\n", text=True, check=True)


def test_copied_paths_are_in_build_context() -> None:
    copied = [path for instruction, arguments in LINES if instruction == "COPY" for path in arguments.split()[:-1]]
    allowed = [line[1:] for line in read(ROOT / ".dockerignore").splitlines() if line.startswith("!")]
    assert copied == allowed
    assert (ROOT / copied[-1]).exists()
