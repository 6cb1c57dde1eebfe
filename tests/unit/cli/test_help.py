"""The help of every command reads well on a terminal of 80 columns."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
import typer
from typer.testing import CliRunner

from orchestrator.cli.groups import MODULES
from orchestrator.cli.main import app, load_all_commands


def help_pages() -> Iterator[tuple[str, str]]:
    """Yield the command line and the help text of every command and command group."""
    todo: list[tuple[tuple[str, ...], Any]] = [((), load_all_commands())]
    while todo:
        words, command = todo.pop()
        result = CliRunner().invoke(app, (*words, "--help"), prog_name="orchestrator", terminal_width=80)
        yield " ".join((*words, "--help")), result.stdout
        todo += [((*words, name), child) for name, child in getattr(command, "commands", {}).items()]


PAGES = dict(help_pages())


def section(page: str, name: str) -> list[str]:
    """Return the lines of the section ``name``, without the options that Typer adds."""
    _, heading, rest = page.partition(f"\n{name}:\n")
    lines = rest.partition("\n\n")[0].splitlines() if heading else []
    return [line for line in lines if "completion" not in line and "customize the installation" not in line]


@pytest.mark.parametrize("page", PAGES)
def test_each_option_fits_on_one_line(page: str) -> None:
    assert [line for line in section(PAGES[page], "Options") if not line.startswith("  -")] == []


@pytest.mark.parametrize("page", PAGES)
def test_each_argument_fits_on_one_line(page: str) -> None:
    assert [line for line in section(PAGES[page], "Arguments") if line.startswith("     ")] == []


@pytest.mark.parametrize("page", PAGES)
def test_no_command_summary_is_truncated(page: str) -> None:
    assert [line for line in PAGES[page].splitlines() if re.search(r"\w\.\.\.$", line)] == []


@pytest.mark.parametrize("page", PAGES)
def test_each_example_can_be_copied_as_one_line(page: str) -> None:
    example = [line for line in PAGES[page].partition("\n  Example: ")[2].partition("\n\n")[0].splitlines() if line]
    assert len(example) < 2 or example[1].lstrip().startswith("orchestrator "), example


def test_every_command_has_a_group() -> None:
    assert "\nOther:\n" not in PAGES["--help"]


def test_every_command_has_a_page() -> None:
    assert {"--help", "backup schedule --help", "snapshot verify --help", "restart-workers --help"} <= set(PAGES)


@pytest.mark.parametrize("module", MODULES)
def test_command_loads_only_the_commands_of_its_module(module: str) -> None:
    root: Any = typer.main.get_command(app)
    assert root.commands == {}
    root.get_command(typer.Context(root), MODULES[module][0])
    assert set(root.commands) == set(MODULES[module])


@pytest.mark.parametrize("words", [["plan"], ["--", "plan"]])
def test_typed_command_is_found(words: list[str]) -> None:
    assert "--runbook" in CliRunner().invoke(app, [*words, "--help"]).stdout


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("orchestrator ", "restore"),
        ("orchestrator pl", "plan"),
        ("orchestrator backup ", "schedule"),
        ("orchestrator snapshot ", "diff"),
        ("orchestrator plan --over", "--override"),
    ],
)
def test_completion_offers_commands_and_options(line: str, offered: str) -> None:
    variables = {"_ORCHESTRATOR_COMPLETE": "complete_bash", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    assert offered in CliRunner().invoke(app, prog_name="orchestrator", env=variables).stdout.split()
