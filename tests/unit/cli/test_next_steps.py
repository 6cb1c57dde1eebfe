"""Every next step in the package is a command that runs as printed: each is collected from the source, and typed."""

from __future__ import annotations

import ast
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from orchestrator.cli.undo import HELP_BY_COMMAND
from orchestrator.errors import NextStep, suggest_command, suggest_external, suggest_retry
from tests.unit.cli.typed import commands

PACKAGE = Path(__file__).parents[3] / "orchestrator"
MAKERS: dict[str, Callable[..., NextStep]] = {
    "suggest_retry": suggest_retry,
    "suggest_command": suggest_command,
    "suggest_external": suggest_external,
}
KNOWN = {" ".join(path): command for path, command in commands()}
PROGRAMS = {"orchestrator", "${EDITOR:-vi}", "chmod", "kubectl", "ls", "pipx", "ssh", "sftp"}
VARIABLE = {
    "following": ("abort", "resume", "rollback"),
    "command": ("abort", "finish", "resume", "rollback"),
    "kind": tuple(HELP_BY_COMMAND),
    "'abort' if plan.kind == 'put-back' else 'unlock'": ("abort", "unlock"),
    "found.kind": ("rollback",),
    "undoing.kind": tuple(HELP_BY_COMMAND),
}
"""What a command's name can be, where it is no literal."""
SPREAD = {
    "options": ("--snapshot", "backup.db"),
    "ssh_options": ("-t",),
    "flags": ("--without", "m3"),
    "gone": ("--without", "m2", "--without", "m3"),
    "without_options(plan)": ("--without", "m3"),
    "plan_options": ("--strategy", "manual"),
    "manual": ("--strategy", "manual"),
    "named": ("r1",),
    "what": ("priorityclasses/high", "clusterroles/shop"),
    "arguments.common_options": ("-i", "prod.yml", "--snapshot", "backup.db"),
    "secret": ("--identity", "key.txt"),
    "extra": (
        "--snapshot",
        "backup.db",
        "--override",
        "clock",
        "--without",
        "m3",
        "--strategy",
        "manual",
        "--etcdutl",
        "etcdutl",
    ),
    "path.split()": ("orchestrator", "plan"),
    "shlex.split(worst.next)": ("orchestrator", "check", "-i", "prod.yml"),
    "shown": ("describe", "node", "worker-1"),
}
"""What an unpacked list can hold."""

OF = {
    "--take-over": ("restore -i prod.yml --snapshot backup.db", "plan -i prod.yml --snapshot backup.db"),
    "": ("restore -i prod.yml --snapshot backup.db",),
    "--scheduler": ("fleet verify fleet.yml --scheduler tcp://10.0.0.5:8786",),
}
"""The commands that are typed again, by the first word that is added; else it can be any that begins a restore."""


@dataclass(frozen=True)
class Found:
    """A call that makes a next step, with sample values for what is not literal."""

    where: str
    maker: str
    words: tuple[str, ...]


def collected() -> Iterator[Found]:
    for path in sorted(PACKAGE.rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in MAKERS:
                for first in _firsts(node):
                    rest = [word for argument in node.args[1:] for word in _sample(argument)]
                    yield Found(f"{path.relative_to(PACKAGE)}:{node.lineno}", ast.unparse(node.func), (*first, *rest))


def _firsts(call: ast.Call) -> Iterator[tuple[str, ...]]:
    """The first word: each that it can be."""
    if not call.args:
        yield ()
    elif (name := ast.unparse(call.args[0])) in VARIABLE:
        yield from ((choice,) for choice in VARIABLE[name])
    else:
        yield _sample(call.args[0])


def _sample(argument: ast.expr) -> tuple[str, ...]:
    if isinstance(argument, ast.Starred):
        return SPREAD[ast.unparse(argument.value)]
    if isinstance(argument, ast.Constant):
        return (str(argument.value),)
    if isinstance(argument, ast.JoinedStr):
        return ("".join(str(it.value) if isinstance(it, ast.Constant) else "7" for it in argument.values),)
    return ("plan",) if ast.unparse(argument) == "command" else ("sample",)


FOUND = tuple(collected())


def typed(line: str) -> None:
    """Raises what Typer raises for a command that it does not know, or not so."""
    program_name, *words = shlex.split(line)
    assert program_name == "orchestrator"
    count = max((n for n in range(1, len(words) + 1) if " ".join(words[:n]) in KNOWN), default=0)
    assert count, f"there is no command `{line}`"
    if words[count:] != ["--help"]:
        command: Any = KNOWN[" ".join(words[:count])]
        command.make_context("orchestrator", list(words[count:]), resilient_parsing=False)


def step(found: Found) -> NextStep:
    return MAKERS[found.maker](*found.words)


@pytest.mark.parametrize("found", FOUND, ids=lambda it: f"{it.where} {' '.join(it.words)}")
def test_a_next_step_runs_as_printed(found: Found) -> None:
    if found.words[:1] == ("--host-timeout",):
        found = replace(found, words=("--host-timeout", "300"))
    if found.maker == "suggest_retry":
        for command in OF.get(
            "".join(found.words[:1]), ("restore -i prod.yml --snapshot backup.db", "apply restore.plan")
        ):
            typed(step(found).to_shell("prod.yml", command.split()))
        return
    line = step(found).to_shell("prod.yml")
    if found.maker == "suggest_command" or found.words[0] == "orchestrator":
        typed(line)
    else:
        assert found.words[0] in PROGRAMS


def test_they_are_found() -> None:
    assert len(FOUND) >= 50
    assert {it.maker for it in FOUND} == set(MAKERS)


def test_there_is_no_other_way_to_make_one() -> None:
    sources = [path for path in PACKAGE.rglob("*.py") if path.name != "errors.py"]
    assert [path for path in sources if "NextStep(" in path.read_text(encoding="utf-8")] == []


def test_a_command_in_a_sentence_exists() -> None:
    named = [
        words
        for path in PACKAGE.rglob("*.py")
        for words in re.findall(r"`orchestrator ([a-z][a-z -]*)", path.read_text(encoding="utf-8"))
    ]
    assert len(named) >= 3
    assert [words for words in named if not any(f"{words.strip()} ".startswith(f"{known} ") for known in KNOWN)] == []


@pytest.mark.parametrize(
    "line", ["orchestrator apply -i prod.yml", "orchestrator resume -i prod.yml (looks once more)"]
)
def test_prose_is_not_typed(line: str) -> None:
    with pytest.raises(Exception, match=r"Missing|extra|unexpected|syntax|No such"):
        typed(line)


def test_values_are_quoted() -> None:
    assert suggest_command("resume", "r1").to_shell("my cluster.yml") == "orchestrator resume -i 'my cluster.yml' r1"
    assert suggest_external("${EDITOR:-vi}", "+3", "a b.yml").to_shell("") == "${EDITOR:-vi} +3 'a b.yml'"
    assert (
        suggest_retry("--confirm", "prod-1").to_shell("", ["apply", "a b"])
        == "orchestrator apply 'a b' --confirm prod-1"
    )


def test_a_command_about_an_unknown_inventory_is_left_out() -> None:
    assert suggest_command("resume", "r1").to_shell("") == ""


def test_no_text_has_a_placeholder_for_the_inventory() -> None:
    texts = [
        node.value
        for path in PACKAGE.rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    assert [text for text in texts if re.search(r"(?<!ORCHESTRATOR_)(?<!ANSIBLE_)INVENTORY|-i FILE", text)] == []
