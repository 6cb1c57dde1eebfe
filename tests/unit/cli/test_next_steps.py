"""Every suggested command runs as printed. The suggestions are collected from the source and parsed by the CLI."""

from __future__ import annotations

import ast
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from orchestrator.cli.undo import HELP_BY_COMMAND
from orchestrator.errors import NextStep, suggest_command, suggest_external, suggest_retry
from tests.unit.cli.typed import commands
from tests.unit.source import SOURCES, calls_of, modules_with, nodes_of

FACTORIES: dict[str, Callable[..., NextStep]] = {
    "suggest_retry": suggest_retry,
    "suggest_command": suggest_command,
    "suggest_external": suggest_external,
}
COMMANDS = {" ".join(path): command for path, command in commands()}
PROGRAMS = {"orchestrator", "${EDITOR:-vi}", "chmod", "kubectl", "ls", "pipx", "ssh", "sftp"}
COMMAND_NAMES = {
    "command": ("abort", "finish", "resume", "rollback"),
    "'abort' if plan.kind.can_roll_back else 'unlock'": ("abort", "unlock"),
    "undo.kind": tuple(HELP_BY_COMMAND),
    "planned.kind": tuple(HELP_BY_COMMAND),
}
"""The possible values of each expression that supplies a command name."""
STARRED_SAMPLES = {
    "request.plan.snapshot.identity_options": ("--identity", "key.txt"),
    "options": ("--snapshot", "backup.db"),
    "ssh_options": ("-t",),
    "flags": ("--without", "m3"),
    "without_flags": ("--without", "m2", "--without", "m3"),
    "without_options(plan)": ("--without", "m3"),
    "plan_options": ("--strategy", "manual"),
    "manual": ("--strategy", "manual"),
    "plan.replay_options": ("--at", "7", "--wal", "wal"),
    "named": ("r1",),
    "what": ("priorityclasses/high", "clusterroles/shop"),
    "self.options": ("-i", "prod.yml", "--snapshot", "backup.db"),
    "identity_flags": ("--identity", "key.txt"),
    "path.split()": ("orchestrator", "plan"),
    "shlex.split(worst.next)": ("orchestrator", "check", "-i", "prod.yml"),
    "arguments": ("describe", "node", "worker-1"),
}
"""A sample value for each expression that is unpacked into arguments."""

RETRIED_COMMANDS = {
    "--take-over": ("restore -i prod.yml --snapshot backup.db", "plan -i prod.yml --snapshot backup.db"),
    "": ("restore -i prod.yml --snapshot backup.db",),
    "--at": ("restore -i prod.yml --snapshot backup.db --wal wal", "snapshot ls backup.db --wal wal"),
    "--from": ("salvage -i prod.yml --to salvaged.db",),
    "--scheduler": ("fleet verify fleet.yml --scheduler tcp://10.0.0.5:8786",),
}
"""The commands to retry, by the first added option. Other options are tried with `restore` and `apply`."""


@dataclass(frozen=True)
class Suggestion:
    """A call that builds a next step, with sample values in place of non-literal arguments."""

    location: str
    factory: str
    words: tuple[str, ...]


def collect_suggestions() -> Iterator[Suggestion]:
    for module, factory, call in calls_of(*FACTORIES):
        for first in _first_words(call):
            rest = [word for argument in call.args[1:] for word in _sample(argument)]
            yield Suggestion(f"{module}:{call.lineno}", factory, (*first, *rest))


def _first_words(call: ast.Call) -> Iterator[tuple[str, ...]]:
    """Yield each possible value of the call's first argument."""
    if not call.args:
        yield ()
    elif (name := ast.unparse(call.args[0])) in COMMAND_NAMES:
        yield from ((choice,) for choice in COMMAND_NAMES[name])
    else:
        yield _sample(call.args[0])


def _sample(argument: ast.expr) -> tuple[str, ...]:
    if isinstance(argument, ast.Starred):
        return STARRED_SAMPLES[ast.unparse(argument.value)]
    if isinstance(argument, ast.Constant):
        return (str(argument.value),)
    if isinstance(argument, ast.JoinedStr):
        return ("".join(str(part.value) if isinstance(part, ast.Constant) else "7" for part in argument.values),)
    return ("plan",) if ast.unparse(argument) == "command" else ("sample",)


SUGGESTIONS = tuple({(found.factory, found.words): found for found in collect_suggestions()}.values())
"""Each distinct suggestion, once."""


def parse_command(line: str) -> None:
    """Parse a command line without running it. Raise Typer's error if the line is invalid."""
    program_name, *words = shlex.split(line)
    assert program_name == "orchestrator"
    count = max((n for n in range(1, len(words) + 1) if " ".join(words[:n]) in COMMANDS), default=0)
    assert count, f"there is no command `{line}`"
    if words[count:] != ["--help"]:
        command: Any = COMMANDS[" ".join(words[:count])]
        command.make_context("orchestrator", list(words[count:]), resilient_parsing=False)


def build_step(suggestion: Suggestion) -> NextStep:
    return FACTORIES[suggestion.factory](*suggestion.words)


@pytest.mark.parametrize(
    "suggestion", SUGGESTIONS, ids=lambda suggestion: f"{suggestion.location} {' '.join(suggestion.words)}"
)
def test_a_next_step_runs_as_printed(suggestion: Suggestion) -> None:
    if suggestion.words[:1] == ("--host-timeout",):
        suggestion = replace(suggestion, words=("--host-timeout", "300"))
    if suggestion.factory == "suggest_retry":
        for command in RETRIED_COMMANDS.get(
            "".join(suggestion.words[:1]), ("restore -i prod.yml --snapshot backup.db", "apply restore.plan")
        ):
            parse_command(build_step(suggestion).to_shell("prod.yml", command.split()))
        return
    line = build_step(suggestion).to_shell("prod.yml")
    if suggestion.factory == "suggest_command" or suggestion.words[0] == "orchestrator":
        parse_command(line)
    else:
        assert suggestion.words[0] in PROGRAMS


def test_suggestions_are_collected() -> None:
    assert len(SUGGESTIONS) >= 50
    assert {suggestion.factory for suggestion in SUGGESTIONS} == set(FACTORIES)


def test_next_steps_are_built_only_by_factories() -> None:
    assert set(modules_with(r"NextStep\(")) <= {"errors.py"}


def test_commands_mentioned_in_messages_exist() -> None:
    named = [words for text in SOURCES.values() for words in re.findall(r"`orchestrator ([a-z][a-z -]*)", text)]
    assert len(named) >= 3
    assert [
        words for words in named if not any(f"{words.strip()} ".startswith(f"{known} ") for known in COMMANDS)
    ] == []


@pytest.mark.parametrize(
    "line", ["orchestrator apply -i prod.yml", "orchestrator resume -i prod.yml (looks once more)"]
)
def test_invalid_command_line_is_rejected(line: str) -> None:
    with pytest.raises(Exception, match=r"Missing|extra|unexpected|syntax|No such"):
        parse_command(line)


def test_values_are_quoted() -> None:
    assert suggest_command("resume", "r1").to_shell("my cluster.yml") == "orchestrator resume -i 'my cluster.yml' r1"
    assert suggest_external("${EDITOR:-vi}", "+3", "a b.yml").to_shell("") == "${EDITOR:-vi} +3 'a b.yml'"
    assert (
        suggest_retry("--confirm", "prod-1").to_shell("", ["apply", "a b"])
        == "orchestrator apply 'a b' --confirm prod-1"
    )


def test_suggestion_is_omitted_without_inventory_path() -> None:
    assert suggest_command("resume", "r1").to_shell("") == ""


def test_no_text_has_a_placeholder_for_the_inventory() -> None:
    texts = [
        node.value
        for module in modules_with("INVENTORY|-i FILE")
        for node in nodes_of(module)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    assert [text for text in texts if re.search(r"(?<!ORCHESTRATOR_)(?<!ANSIBLE_)INVENTORY|-i FILE", text)] == []
