"""What must hold for every suggested command. The harnesses apply it to the output of each command that they run."""

import json
import re
import shlex
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from itertools import takewhile
from typing import Any

import typer

from harness.command_tree import commands
from orchestrator.cli.choices import Choices, read_choices, render
from orchestrator.errors import Render

_NEXT = re.compile(r"^ *(?:next:|or:|to undo:?|rollback|finish) +(orchestrator .*)$", re.MULTILINE)
_NEXT_IN_JSON = re.compile(r'^ *"next": ("orchestrator .*"),?$', re.MULTILINE)
_JSON_STRING = r'"(?:[^"\\\n]|\\["\\/bfnrtu])*+"'
_IN_JSON = re.compile(rf"^ *(?:{_JSON_STRING}: )?({_JSON_STRING}),?$", re.MULTILINE)
_PROGRAM = re.compile(r"(?<![^\s`])orchestrator (?=[a-z])")
_OPERATORS = ("&&", "||", "|", ";")
_LASTING_CODES = (3, 5, 12, 64)
_PASSING_REFUSALS = re.compile(r"follow the steps above|cannot query (?!http|systemd)|since its plan was shown")
"""The errors with such a code whose cause may pass by itself."""
_INESSENTIAL = ("as_json", "quiet", "verbose", "confirm", "inventory")
_EXCLUSIVE = (("undo", "at"), ("place", "snapshot"), ("scheduler", "identity"))


@dataclass(frozen=True)
class Parsed:
    """A command line. ``given`` has the values that it sets, and ``accepted`` the names of all its parameters."""

    command: str
    given: dict[str, Any]
    accepted: frozenset[str]
    twice: frozenset[str]

    @property
    def essentials(self) -> tuple[str, dict[str, Any]]:
        values = {"snapshot" if name == "place" else name: value for name, value in self.given.items()}
        return self.command, {name: value for name, value in values.items() if name not in _INESSENTIAL}


@cache
def all_commands() -> dict[str, Any]:
    """Load the commands on first use, so that a test can replace an adapter before they import it."""
    return {" ".join(path): command for path, command in commands()}


@cache
def parse(words: tuple[str, ...]) -> Parsed:
    """Parse arguments as the real command line does, without running anything. Raises Typer's errors."""
    count = max((count for count in (1, 2) if " ".join(words[:count]) in all_commands()), default=0)
    assert count, f"there is no command {words}"
    name = " ".join(words[:count])
    command, arguments = all_commands()[name], words[count:]
    context = command.make_context("orchestrator", list(arguments))
    assert not context.args, f"{words} has extra arguments"
    values, _, order = command.make_parser(context).parse_args(list(arguments))
    uses = Counter(option for option in order if option.param_type_name == "option" and not option.count)
    twice = (option.name for option, n in uses.items() if n > (len(set(values[option.name])) if option.multiple else 1))
    given = {option.name: value for option in order if (value := context.params.get(option.name))}
    return Parsed(name, given, frozenset(context.params), frozenset(twice))


def context_of(line: str) -> Any:
    """Return Click's context for a command line without the program's name."""
    words = shlex.split(line)
    name = parse(tuple(words)).command
    command = all_commands()[name]
    return command.make_context(name, words[len(name.split()) :], parent=typer.Context(command))


@cache
def choices_of(line: str) -> Choices:
    return read_choices(context_of(line))


def render_after(line: str = "check -i prod-1.yml") -> Render:
    """Return the function that renders the suggestions of this typed command."""
    return lambda step: render(step, choices_of(line))


def commands_in(text: str) -> list[tuple[str, ...]]:
    """Return the arguments of each orchestrator command on a screen or in JSON, also inside a sentence or a chain.

    A command's bare name only mentions it. So do the comments of the files that a plan shows.
    """
    unquoted = _IN_JSON.sub(lambda match: str(json.loads(match[1])), text)
    found = []
    for line in unquoted.splitlines():
        for match in _PROGRAM.finditer(line.partition("# ")[0]):
            rest = line[match.end() :]
            if line[: match.start()].endswith("`"):
                rest = rest.partition("`")[0].removesuffix("\\")
            is_command = re.split(r"[^a-z-]", rest)[0] in {name.split()[0] for name in all_commands()}
            if is_command and rest not in all_commands():
                found.append(_words_of_first_command(rest))
    return list(dict.fromkeys(found))


def _words_of_first_command(line: str) -> tuple[str, ...]:
    lexer = shlex.shlex(line, posix=True, punctuation_chars="&|;")
    lexer.whitespace_split = True
    lexer.commenters = ""
    return tuple(takewhile(lambda word: word not in _OPERATORS, lexer))


def assert_next_steps(typed: Sequence[object], code: int, out: str, err: str = "") -> None:
    """Assert that each orchestrator command in the output of ``typed`` can run, and is not a hopeless repetition."""
    if "--help" in typed or "-h" in typed or "schema" in typed[:1]:
        return
    text = f"{out}\n{err}"
    next_lines = {*_NEXT.findall(text), *map(json.loads, _NEXT_IN_JSON.findall(text))}
    next_commands = {tuple(shlex.split(line)[1:]) for line in next_lines}
    is_lasting = code in _LASTING_CODES and not _PASSING_REFUSALS.search(text)
    for words in (*next_commands, *commands_in(text)):
        # Before any other command, the operator acts or decides, so it is no mere repetition.
        is_next = words in next_commands and not (words[0] == "check" and "Power on or reconnect" in text)
        try:
            _assert_can_run(words, tuple(map(str, typed)), is_next=is_next, is_lasting=is_lasting)
        except Exception as error:
            line = shlex.join(("orchestrator", *words))
            raise AssertionError(f"{shlex.join(map(str, typed))} suggests `{line}`: {error}\n{err}") from error


def _assert_can_run(words: tuple[str, ...], typed: tuple[str, ...], *, is_next: bool, is_lasting: bool) -> None:
    if words[-1] == "--help":
        assert " ".join(words[:-1]) in ("", "snapshot", *all_commands()), "there is no such command"
        return
    suggested, cause = parse(words), parse(typed)
    assert suggested.twice <= cause.twice, f"it repeats {set(suggested.twice)}"
    for pair in _EXCLUSIVE:
        assert not set(pair) <= suggested.given.keys() or set(pair) <= cause.given.keys(), f"it has both of {pair}"
    needed = {"inventory"} if suggested.command != "apply" else set()
    needed |= {"identity"} if {"snapshot", "file", "planfile"} & suggested.given.keys() else set()
    lacking = (needed & cause.given.keys() & suggested.accepted) - suggested.given.keys()
    assert not lacking, f"it lacks {lacking}"
    confirms = "confirm" in suggested.given.keys() - cause.given.keys()
    if is_next and (is_lasting or cause.command == "check") and not confirms:
        assert suggested.essentials != cause.essentials, "it would end the same way again"
