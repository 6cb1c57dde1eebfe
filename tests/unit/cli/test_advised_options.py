"""A remedy that names an option leads to a command that takes it. The source has the remedies that no test provokes."""

import ast
import re
from functools import cache

import pytest

from harness.next_steps import all_commands
from orchestrator.adapters.templates import read_templates
from orchestrator.app.session.session import Session
from orchestrator.cli.choices import Choices, foreign_options, options_of
from orchestrator.cli.exit import run_command
from orchestrator.cli.groups import find_command
from orchestrator.core.text import ADVISED_OPTION, name_commands
from orchestrator.errors import RefusedError
from tests.unit.source import modules_with, nodes_of

OPTION = re.compile(r"(?<![\w-])(?<!without )--[a-z][a-z-]*(?![\w=-])")
"""Matches an option that a text advises. `--name=value` belongs to another program."""
COMMAND = "|".join(sorted(all_commands(), key=len, reverse=True))
NAMED = re.compile(rf"(?:`|\b(?=check --|join X --))(?:orchestrator )?({COMMAND})\b([^`;]*)")
"""Matches a command with its options."""
PRINTED_BY = {
    "core/checks/join/": ("join",),
    "core/checks/split.py": (),  # its guards raise errors
    "core/checks/": ("check", "plan", "restore"),
    "core/diagnosis/": ("check", "plan", "restore"),
    "distros/": ("check", "plan", "restore"),
    "app/diagnosis/": ("check", "plan", "restore"),
    "app/check/": ("check",),
    "app/salvage/search.py": ("salvage", "restore", "rollback"),
    "core/leaders/": ("plan", "restore", "rollback"),
    "core/plans/undo/": ("abort", "rollback"),
    "core/report/backups/schedule.py": ("backup schedule",),
    "core/backups/rebuild_status.py": ("backup status",),
    "core/objects/": ("recover",),
    "core/report/changes/": ("changes",),
}
"""The commands whose results have the texts of these modules. An error is completed when it is printed."""
FRAGMENTS = {
    "app/salvage/search.py": "the option that selects other data, to add to the typed command",
    "core/diagnosis/wording.py": "the operator must first find the snapshot",
    "core/report/runs/result.py": "it is the run's `next:` once nothing else is left",
    "core/runs/api_access.py": "an override, which the second failure prints whole",
}
"""The modules that may name a command with a value, and why."""


def spellings(command: str) -> set[str]:
    return {spelling for option in options_of(command).values() for spelling in option.opts}


@cache
def sentences() -> list[tuple[str, str]]:
    """Return each text with an option of ours, and its module. An X stands for what is filled in."""
    ours = set().union(*map(spellings, all_commands()))
    found = []
    for module in modules_with(r"\s--[a-z]"):
        nodes = nodes_of(module)
        skipped = {node.value for node in nodes if isinstance(node, ast.Expr)}  # docstrings
        skipped |= {part for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
        for node in nodes:
            if isinstance(node, ast.Constant | ast.JoinedStr) and node not in skipped:
                parts = getattr(node, "values", [node])
                text = "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in parts)
                if " " in text and ours.intersection(OPTION.findall(text)):
                    found.append((module, text))
    return found


def test_a_named_command_takes_its_options() -> None:
    scripts = [(name, text.replace("\\`", "`")) for name, text in read_templates().items() if name.startswith("host/")]
    named = [(place, match) for place, text in (*sentences(), *scripts) for match in NAMED.finditer(text)]
    assert len(named) > 40
    for place, match in named:
        assert set(OPTION.findall(match[2])) <= spellings(match[1]), f"{place}: {match[0]}"


def test_a_sentence_has_no_command_that_looks_whole_but_lacks_the_inventory() -> None:
    """A value that is filled in invites a paste. Such a command belongs in a `NextStep`, which `cli` completes."""
    filled_in = rf"`({COMMAND}) [^`\n]*{{[^`\n]*`"
    assert set(modules_with(filled_in)) <= FRAGMENTS.keys()


def test_a_result_advises_only_options_of_the_commands_that_print_it() -> None:
    ours = set().union(*map(spellings, all_commands()))
    wrong = []
    for module, text in sentences():
        commands = next((commands for prefix, commands in PRINTED_BY.items() if module.startswith(prefix)), ())
        bare = ours.intersection(OPTION.findall(NAMED.sub("", text)))
        wrong += [(module, command, text) for command in commands if bare - spellings(command)]
    assert wrong == []


@pytest.mark.parametrize("command", ["apply", "backup", "backup schedule", "join", "restart-workers", "rollback"])
def test_a_check_that_refuses_another_command_names_one_with_the_option(command: str) -> None:
    foreign = foreign_options(command)
    for module, text in sentences():
        if module.startswith(("core/checks/", "distros/")) and not module.startswith("core/checks/join/"):
            completed = name_commands(text, foreign)
            advised = {match["option"] for match in ADVISED_OPTION.finditer(NAMED.sub("", completed))}
            assert not advised & foreign.keys(), completed
            assert all(set(OPTION.findall(options)) <= spellings(name) for name, options in NAMED.findall(completed))


def test_a_command_that_may_need_the_masters_keys_takes_the_override_that_it_advises() -> None:
    """`--at before:` needs them to see when a deletion began."""
    commands = {command for command in all_commands() if options_of(command).keys() & {"at", "encryption_config"}}
    assert commands >= {"changes", "plan", "recover", "rehearse", "restore", "snapshot get", "snapshot replay"}
    for command in sorted(commands):
        context = find_command(command).make_context(command, [], resilient_parsing=True)
        context.resilient_parsing = False
        override = options_of(command)["override"]
        assert "sudo-log" in override.process_value(context, ["sudo-log"] if override.multiple else "sudo-log"), command


def test_an_error_is_completed_when_it_is_printed(monkeypatch, capsys) -> None:
    async def refuse(request: None, session: Session) -> None:
        raise RefusedError("no tool: pass --etcdutl FILE; or add --override tool")

    monkeypatch.setattr("orchestrator.cli.exit.typed_choices", lambda: Choices("rollback"))
    with pytest.raises(SystemExit):
        run_command(refuse, None, Session())
    assert "pass `plan --etcdutl FILE`; or add --override tool" in capsys.readouterr().err
