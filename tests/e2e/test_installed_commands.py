"""Every help page and schema, each from a new process. `wheel.sh` runs this with the newest dependencies.

Inside pytest, other tests have imported most modules, which hides a command that depends on an import it does not make.
The expected values come from tracked files, because a newer Typer would change any value that is computed here too.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools.release import CHANGELOG, ROOT, announced_removals, released_surface, schema_lines, surface, upgrade_notes

PROGRAM = Path(sys.executable).with_name("orchestrator")
RELEASED = released_surface()
SURFACE = sorted(RELEASED - announced_removals(RELEASED, surface(), upgrade_notes(CHANGELOG.read_text())))
REFERENCE = (ROOT / "docs/reference/commands.md").read_text()


def promised(*prefixes: str) -> list[str]:
    return [line for line in SURFACE if line.startswith(prefixes)]


COMMANDS = [line.removeprefix("command ") for line in promised("command ")]
SCHEMAS = sorted({line.split()[1] for line in promised("json ", "key ")})


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([PROGRAM, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)


def output_of(*words: str) -> str:
    result = run(*words)
    assert result.stderr == ""
    assert result.returncode == 0
    return result.stdout


def documented_meanings(heading: str) -> list[str]:
    """Return what the reference says about each option and argument, without notes such as "(may be repeated)"."""
    section = REFERENCE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    cells = re.findall(r"^\| `.*` \| (.*?)(?: \([^()]*\))? \|$", section, re.MULTILINE)
    return [cell.replace("\\|", "|") for cell in cells]


@pytest.mark.parametrize("command", COMMANDS)
def test_help_has_the_released_options_and_agrees_with_the_reference(command: str) -> None:
    words = command.split()[1:]
    page = " ".join(output_of(*words, "--help").split())

    released = {line.removeprefix(f"option {command} ").split()[0] for line in promised(f"option {command} -")}
    assert released <= set(re.findall(r"[\w-]+", page))
    for meaning in documented_meanings(" ".join(words)):
        assert meaning in page


def test_reference_is_understood() -> None:
    assert "Run id; default: the unfinished run." in documented_meanings("abort")


@pytest.mark.parametrize("name", SCHEMAS)
def test_schema_has_the_released_keys(name: str) -> None:
    schema = json.loads(output_of("schema", name))
    assert set(promised(f"json {name} ", f"key {name} ")) <= set(schema_lines(name, schema))


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("stauts", "No such command 'stauts'. Did you mean `orchestrator status`?"),
        ("plan --sumary", "No such option: --sumary (Possible options: --summary)"),
        ("unlock --override", "No such option: --override"),
    ],
)
def test_usage_error_from_typer_is_recognized(line: str, message: str) -> None:
    """Typer's usage errors have no public class."""
    result = run(*line.split())
    assert result.returncode == 64
    assert f"error: {message}\n" in result.stderr


def test_suggested_retry_has_the_typed_options() -> None:
    """They are read from Typer's context."""
    result = run("fleet", "verify", "missing.yml", "--require-healthy", "-q")
    assert "next: orchestrator fleet verify missing.yml -q\n" in result.stderr
