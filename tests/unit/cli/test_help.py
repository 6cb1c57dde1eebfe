"""The help of every command reads well on a terminal of 80 columns."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
import typer
from typer.testing import CliRunner

from orchestrator.cli.groups import MODULES, SUMMARIES
from orchestrator.cli.main import app, load_all_commands
from tools.docs import commands, share


def help_pages() -> Iterator[tuple[str, str]]:
    """Yield the command line and the help text of every command and command group."""
    todo: list[tuple[tuple[str, ...], Any]] = [((), load_all_commands())]
    while todo:
        words, command = todo.pop()
        # Click leaves the last two columns of a terminal free.
        result = CliRunner().invoke(app, (*words, "--help"), prog_name="orchestrator", terminal_width=78)
        yield " ".join((*words, "--help")), result.stdout
        todo += [((*words, name), child) for name, child in getattr(command, "commands", {}).items()]


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return dict(help_pages())


def test_no_command_summary_is_truncated(pages: dict[str, str]) -> None:
    assert [line for page in pages.values() for line in page.splitlines() if re.search(r"\w\.\.\.$", line)] == []


def test_help_shows_no_python_types(pages: dict[str, str]) -> None:
    assert [name for name, page in pages.items() if re.search(r"<(str|path|int|list)", page)] == []


def test_etcd_option_has_only_the_meaning_of_its_command(pages: dict[str, str]) -> None:
    assert "new member" not in " ".join(pages["restore --help"].split())
    assert "WAL replay" not in " ".join(pages["join --help"].split())


def test_each_example_can_be_copied_as_one_line(pages: dict[str, str]) -> None:
    for page in pages.values():
        example = [line for line in page.partition("\n  Example: ")[2].partition("\n\n")[0].splitlines() if line]
        assert len(example) < 2 or example[1].lstrip().startswith("orchestrator "), example


def test_root_help_lists_every_command_with_its_own_summary() -> None:
    listed = {name: summary for group in SUMMARIES.values() for name, summary in group.items()}
    assert listed == {name: command.get_short_help_str(200) for name, command in load_all_commands().commands.items()}


def listed_options(text: str) -> list[str]:
    rows = re.findall(r"^  (?:-\w, )?(--[a-z-]+(?: / --[a-z-]+)?)(?: \S+)?  ", text, re.MULTILINE)
    return [option for row in rows for option in row.split(" / ")]


def test_restore_lists_the_common_options_first(pages: dict[str, str]) -> None:
    first = next(filter(listed_options, pages["restore --help"].split("\n\n")))
    assert listed_options(first) == ["--inventory", "--snapshot", "--dry-run", "--confirm"]


def test_long_option_lists_are_grouped(pages: dict[str, str]) -> None:
    for name, page in pages.items():
        assert max(len(listed_options(section)) for section in page.split("\n\n")) < 15, name


@pytest.mark.parametrize("name", ["restore", "plan", "resume", "changes", "recover", "backup schedule"])
def test_grouped_help_lists_each_option_once(name: str, pages: dict[str, str]) -> None:
    flags = [flag for flag in commands.flags(commands.all_commands()[name]) if flag.startswith("--")]
    assert sorted(listed_options(pages[f"{name} --help"])) == sorted([*flags, "--help"])


def test_reference_and_manual_page_have_the_headings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(share, "COMPLETIONS", {})  # generating them starts a shell
    assert "| **Lost hosts** |" in commands.page()
    assert ".SS Lost hosts" in share.files(0)["share/man/man1/orchestrator-restore.1"]


def test_every_command_has_a_page(pages: dict[str, str]) -> None:
    assert {"--help", "backup schedule --help", "snapshot verify --help", "restart-workers --help"} <= set(pages)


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


def test_no_word_is_broken_at_a_hyphen(pages: dict[str, str]) -> None:
    assert [line for page in pages.values() for line in page.splitlines() if re.search(r"\w-$", line)] == []
