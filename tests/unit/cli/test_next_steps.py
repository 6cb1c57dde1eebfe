"""How a suggestion becomes a command. `tests/support/next_steps.py` checks those that other tests provoke."""

from __future__ import annotations

import ast
import re

import pytest

from orchestrator import command_line
from orchestrator.errors import (
    HaltedError,
    RefusedError,
    suggest_command,
    suggest_external,
    suggest_point,
    suggest_retry,
)
from tests.support.next_steps import all_commands, assert_next_steps
from tests.unit.cli.typed import takes
from tests.unit.source import SOURCES, calls_of, modules_with, nodes_of

COMMANDS = all_commands()


def having(option):
    return {name for name, command in COMMANDS.items() if takes(command, option)}


def test_facts_about_the_commands_are_true():
    for option, names in command_line.INHERITED_BY.items():
        assert set(names) <= having(option), option
    assert set(command_line.WITH_POINT) == having("--at")
    assert set(command_line.WITHOUT_HOST_TIMEOUT) == having("-i") - having("--host-timeout")
    assert [name for name in COMMANDS if command_line.command_name([*name.split(), "-q"]) != name] == []


def test_suggested_commands_have_their_options():
    """This also reaches the suggestions that no test provokes."""
    calls = [
        [word.value for word in call.args if isinstance(word, ast.Constant)]
        for _, _, call in calls_of("suggest_command")
        if isinstance(call.args[0], ast.Constant)
    ]
    assert len(calls) >= 30
    for name, *words in calls:
        assert all(takes(COMMANDS[name], word) for word in words if word.startswith("-")), (name, words)


@pytest.mark.parametrize(
    ("typed", "step", "expected"),
    [
        ("fleet check f --scheduler=a", suggest_retry("--scheduler", "b"), "fleet check f --scheduler b"),
        ("runs --host-timeout 90 -q", suggest_retry("--host-timeout", "450"), "runs -q --host-timeout 450"),
        ("abort --destroyed a", suggest_retry("--destroyed", "b"), "abort --destroyed a --destroyed b"),
        ("restore -- a.db", suggest_retry("--confirm", "c"), "restore --confirm c -- a.db"),
        ("salvage --to a.db", suggest_point(7), ""),
        ("recover --undo 3-4", suggest_point(7), ""),
        ("plan a.db --wal w --runbook r", suggest_retry("--at", "end"), ""),
        ("snapshot ls m1:/a.db", suggest_retry("--host-timeout", "450"), ""),
        ("check --json a.db -i c.yml", suggest_command("check", "--snapshot", "a.db"), ""),
        ("check", suggest_retry(), ""),
        ("check", suggest_command("check", "--compare-data"), "check -i c.yml --compare-data"),
        ("plan /dev/fd/63", suggest_command("restore", "--snapshot", "/dev/fd/63"), ""),
        (
            "restore a.db --identity=k --without a --without b --gone g",
            suggest_command("resume", "r1", "--without", "b"),
            "resume -i c.yml --identity k --without a r1 --without b",
        ),
        ("recover --undo 3-4 --wal w", suggest_command("changes"), "changes -i c.yml --wal w"),
    ],
)
def test_command_after_a_lasting_error(typed, step, expected):
    line = RefusedError("no", step).next_command("c.yml", typed.split())
    assert line.removeprefix("orchestrator ") == expected
    assert_next_steps(typed.split(), 3, f"next: {line}")


def test_passing_error_suggests_the_same_command():
    for error in (HaltedError("no", suggest_retry()), RefusedError("no", suggest_retry(), is_lasting=False)):
        assert error.next_command("", ["resume", "r1"]) == "orchestrator resume r1"


def test_inventory_is_the_typed_one_or_not_needed():
    assert suggest_command("resume", "r1").to_shell("") == ""
    assert suggest_command("backup list", "d").to_shell("") == "orchestrator backup list d"
    assert suggest_command("runs").to_shell("", ["status", "--inventory=a"]) == "orchestrator runs -i a"


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("status -i c.yml --at 7", "No such option"),
        ("resume -i c.yml r1 (again)", "extra argument"),
        ("check -i c.yml --gone a --gone a", "it repeats"),
        ("plan -i c.yml --identity k a.db --at end --runbook r", "both"),
        ("status", "lacks {'inventory'}"),
        ("check -i c.yml --snapshot a.db", "lacks {'identity'}"),
        ("restore --identity k --snapshot a.db -i c.yml", "same way again"),
    ],
)
def test_bad_suggestion_fails_a_test(line, fault):
    with pytest.raises(AssertionError, match=fault):
        assert_next_steps(["restore", "a.db", "-i", "c.yml", "--identity", "k", "-q"], 3, f"next: orchestrator {line}")


def test_next_steps_are_built_only_by_factories():
    assert set(modules_with(r"NextStep\(")) <= {"errors.py"}


def test_commands_mentioned_in_messages_exist():
    named = [words for text in SOURCES.values() for words in re.findall(r"`orchestrator ([a-z][a-z -]*)", text)]
    assert len(named) >= 3
    assert [
        words for words in named if not any(f"{words.strip()} ".startswith(f"{known} ") for known in COMMANDS)
    ] == []


def test_values_are_quoted():
    assert suggest_command("resume", "r1").to_shell("my cluster.yml") == "orchestrator resume -i 'my cluster.yml' r1"
    assert suggest_external("${EDITOR:-vi}", "+3", "a b.yml").to_shell("") == "${EDITOR:-vi} +3 'a b.yml'"


def test_no_text_has_a_placeholder_for_the_inventory():
    texts = [
        node.value
        for module in modules_with("INVENTORY|-i FILE")
        for node in nodes_of(module)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    assert [text for text in texts if re.search(r"(?<!ORCHESTRATOR_)(?<!ANSIBLE_)INVENTORY|-i FILE", text)] == []
